/**
 * A model of a Go peer's leader election with default timing, from the library's documented rules and what live peers do. It shares no
 * code with our own election. It leaves out `MetadataCriteria`, the remembered cluster size, and how a leader counts members that join.
 */
import type { MemberId } from '../../src/base/member-id.js';
import type { GoMessage, GoPeer } from './peer.js';
import { Typed } from './values.js';

const HEARTBEAT = 65;
const VOTE = 67;
const [POLL, ELECT, RELEASE] = [0, 1, 2];
// Source: DefaultConfig of the library's package `leader`.
const CHECK_MS = 1000;
const TIMEOUT_MS = 3000;
const TICK_MS = 250;

/** The fields of heartbeats, requests and replies. Go leaves out those of them that are zero and optional. */
type Fields = Partial<Record<'term' | 'i' | 'k' | 't' | 'p' | 'l', number> & Record<'e' | 'g', boolean>>;

const u64 = (value: number | bigint) => new Typed('uint64', value);

export class GoLikeElection {
  term = 0;
  #leader: { id: MemberId; untilMs: number } | undefined;
  #promised = 0;
  #vote = { process: '', untilMs: 0 };
  readonly #readyMs: number;
  #nextMs = 0;

  /** @param incarnation - `undefined` up to v0.31, whose election has no votes. */
  constructor(
    private readonly peer: GoPeer,
    private readonly incarnation: bigint | undefined,
    private readonly minClusterSize: number,
    private readonly wallMs: () => number,
    after: (ms: number, run: () => void) => void,
  ) {
    this.#readyMs = peer.nowMs + TIMEOUT_MS;
    const tick = () => {
      after(incarnation ? TICK_MS : CHECK_MS, tick);
      if (incarnation) this.#stand();
      else this.#takeLowestId();
    };
    tick();
  }

  get leader(): MemberId | undefined {
    const { id, untilMs = 0 } = this.#leader ?? {};
    const isAlive = id === this.peer.id || (id && this.peer.table.get(id)?.state === 'alive');
    return isAlive && this.peer.nowMs < untilMs ? id : undefined;
  }

  /** @returns `undefined` if it has no handler for the type. */
  receive({ type, from, data }: GoMessage): { reply?: unknown } | undefined {
    const fields = data as Fields;
    // Neither election checks whether the sender of a heartbeat has any votes.
    if (type === HEARTBEAT) this.#follow(from.id, Number(fields.term));
    else if (type !== VOTE || !this.incarnation) return undefined;
    else if (fields.k !== RELEASE) return { reply: this.#answer(from.id, fields) };
    else if (this.#vote.process === `${from.id} ${fields.i}`) {
      this.#vote.untilMs = 0;
      if (this.#leader?.id === from.id) this.#leader = undefined;
    }
    return {};
  }

  get #alive(): MemberId[] {
    return [this.peer.id, ...this.peer.table.in('alive').map(({ id }) => id)].sort();
  }

  get #quorum(): number {
    return Math.max(this.minClusterSize, Math.floor(this.#alive.length / 2) + 1);
  }

  #follow(id: MemberId, term: number, untilMs = this.peer.nowMs + TIMEOUT_MS): void {
    if (term < this.term) return;
    this.term = term;
    this.#promised = Math.max(this.#promised, term);
    this.#leader = { id, untilMs };
  }

  /** A peer that waits for another member sends nothing. */
  #takeLowestId(): void {
    const { peer } = this;
    if (this.#alive.length < this.#quorum) this.#leader = undefined;
    else if (!this.leader) this.#follow(this.#alive[0] as MemberId, this.term + 1);
    if (this.leader !== peer.id) return;
    this.#follow(peer.id, this.term);
    peer.broadcast({ ts: new Date(this.wallMs()), term: u64(this.term) }, { type: HEARTBEAT });
  }

  #answer(id: MemberId, { k, t = 0, i, e }: Fields): Fields & { q: number; n?: true } {
    const { nowMs } = this.peer;
    const process = `${id} ${i}`;
    const refusal = { g: false, p: this.#promised, q: this.#quorum };
    if (nowMs < this.#readyMs) return { ...refusal, n: true };
    const isHolder = this.#vote.process === process;
    if ((!isHolder && nowMs < this.#vote.untilMs) || (!e && (this.leader ?? id) !== id)) return refusal;
    if (k === ELECT) {
      if (t < this.#promised || (t === this.#promised && !isHolder && t !== this.term)) return refusal;
      this.#promised = t;
      this.#vote = { process, untilMs: nowMs + TIMEOUT_MS };
      if (e && id !== this.peer.id) this.#follow(id, t);
    }
    return { ...refusal, g: true, p: this.#promised, l: TIMEOUT_MS * 1e6 };
  }

  #stand(): void {
    const { peer, leader } = this;
    const { nowMs } = peer;
    // Lower ids stand first.
    const turnMs = (this.#alive.indexOf(peer.id) + 2) * TICK_MS;
    if (leader ? leader !== peer.id : nowMs < this.#readyMs) this.#nextMs = nowMs + turnMs;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + (leader ? CHECK_MS : turnMs);
    const vote = (term: number) => {
      const untilMs = peer.nowMs + 0.9 * TIMEOUT_MS;
      this.#ask({ k: ELECT, t: term, e: leader !== undefined && term === this.term }, () => {
        this.#follow(peer.id, term, untilMs);
        const heartbeat = { ts: new Date(this.wallMs()), term: u64(term), i: u64(this.incarnation as bigint) };
        peer.broadcast(heartbeat, { type: HEARTBEAT });
      });
    };
    const newTerm = () => Math.max(this.#promised + 1, Math.floor(this.wallMs()));
    if (leader) vote(this.#promised > this.term ? newTerm() : this.term);
    else this.#ask({ k: POLL, t: 0 }, () => vote(newTerm()));
  }

  #ask(fields: Fields, won: () => void): void {
    const { peer } = this;
    const incarnation = this.incarnation as bigint;
    let missing = this.#quorum;
    const count = (answer: unknown) => {
      const { g, p = 0 } = (answer ?? {}) as Fields;
      if (!g) this.#promised = Math.max(this.#promised, p);
      else if (--missing === 0) won();
    };
    count(this.#answer(peer.id, fields));
    const request = { ...fields, t: u64(fields.t ?? 0), ts: new Date(this.wallMs()), i: u64(incarnation) };
    for (const node of peer.table.in('alive', 'suspect')) peer.ask(node, request, count, VOTE);
  }
}
