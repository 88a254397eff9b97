/**
 * Decides which way a broadcast takes. In *one hop*, the member where it enters sends it to every server, and nobody
 * relays it. Neighbors still announce it to each other, so the tree repairs a lost copy.
 *
 * A broadcast takes one hop unless a row of this table applies:
 *
 * | the tree is used if | limit | because |
 * |---|---|---|
 * | the cluster is large | over 64 servers, or over a quarter of `connectionsMax` | a sender connects to each one |
 * | the message is large | over 1 KiB, or over 16 KiB for all copies | relays share the work |
 * | it may be a reaction to a message in the tree | see `causes.ts` | it would overtake that one |
 * | the cluster is busy | over 16 KiB a second from all senders, and 2 to 60 s more | relays batch, and have backpressure |
 * | broadcasts are rare | none entered here for 2 minutes | it is not worth the connections |
 * | this member is new | 5 s | a relay can introduce it to those that do not know it |
 * | a Go peer sent it | | it enters at several members |
 * | a server is behind a database | | each copy is a query |
 * | a path is slow or broken | see {@link OneHop.#isTroubled} | the tree finds a way around it |
 * | too much is unconfirmed | 128 KiB for all copies | our own link may be slow |
 *
 * The copies of its possible causes (`causes.ts`) count toward these limits.
 *
 * Neighbors get their copies through their feeds, and confirm them with receipts. The other servers confirm theirs in a
 * *round*: each is pinged on the connection that carried them.
 */
import { fnv1a, mix } from '../../base/hash.js';
import type { MemberId } from '../../base/member-id.js';
import { isBehindDatabase } from '../addresses.js';
import type { MemberRow } from '../membership/row.js';
import type { Feeds } from './feeds.js';
import { type Held, note } from './message-cache.js';
import type { ReceiptContext } from './receipts.js';

/** Source: simulation; up to here, 20 broadcasts a second take fewer packets than in the tree. */
const SERVERS_MAX = 64;
/** Source: guess. It is below the size from which a feed sends pieces. */
const PAYLOAD_BYTES_MAX = 1024;
/** What a copy costs beside its payload. Source: the headers of TCP/IP, the frame and the packet. */
const OVERHEAD_BYTES = 128;
/** Source: an eighth of a second at 1 Mbit/s. */
const COPIES_BYTES_MAX = 16 * 1024;
/** Source: what a link of 128 kbit/s carries. No window covers all senders, so this protects a slow receiver. */
const BYTES_PER_SECOND_MAX = 16 * 1024;
/**
 * A second's load keeps the cluster busy for as long as it takes at that rate, within these bounds. Otherwise a small
 * broadcast overtakes a large one in the tree, and every member that waits asks the sender for its own copy.
 * Source: guess, and the age limit of the cache.
 */
const BUSY_MIN_MS = 2000;
const BUSY_MAX_MS = 60_000;
/** Source: as the keep-alives of neighbors. A NAT may have dropped a connection that was idle for longer. */
const RARE_MS = 120_000;
/** Source: as in `unknown-senders.ts`. */
const NEW_MS = 5000;
/** Half of it starts a round. Source: a second at 1 Mbit/s. */
const UNCONFIRMED_BYTES_MAX = 128 * 1024;
/** A round starts at most this long after a broadcast. Source: guess, long enough for several to share it. */
const ROUND_MS = 15_000;
/** How long a late ack or a failed send counts against a server. Source: guess. */
const AVOID_MS = 60_000;

interface OneHopContext extends ReceiptContext {
  readonly broadcasts: { readonly begunMs: number };
  readonly paths: { isDoubted(id: MemberId): boolean };
  readonly tree: { readonly feeds: Pick<Feeds, 'all' | 'get' | 'push'> };
}

export class OneHop {
  /** The bytes of all broadcasts in the current second. */
  #load = { bytes: 0, sinceMs: Number.NEGATIVE_INFINITY };
  #busyUntilMs = Number.NEGATIVE_INFINITY;
  /** When a broadcast last entered here. */
  #enteredMs = Number.NEGATIVE_INFINITY;
  readonly #avoidedUntilMs = new WeakMap<MemberRow, number>();
  /** The bytes of all copies that no round has confirmed. */
  #unconfirmedBytes = 0;
  #roundTimer: object | undefined;
  #isInRound = false;
  #audience: number | undefined;

  constructor(private readonly context: OneHopContext) {}

  /**
   * A hash of the ids of all alive servers, never 0. A receiver whose hash differs from the sender's may know a server
   * that got no copy.
   */
  get audience(): number {
    const { self } = this.context;
    this.#audience ??= [self, ...this.#servers()].reduce((sum, { id }) => (sum + mix(fnv1a(id))) >>> 0, 0) || 1;
    return this.#audience;
  }

  /** A server has been added or removed, or has changed its state. */
  changed(): void {
    this.#audience = undefined;
  }

  /** Keeps broadcasts in the tree for a while, or until this server is gone. */
  avoid(row: MemberRow): void {
    this.#avoidedUntilMs.set(row, this.context.nowMs + AVOID_MS);
  }

  /** Counts a new broadcast of any origin, or a further copy of one that took one hop. */
  count({ payload }: Held): void {
    const { nowMs } = this.context;
    if (nowMs - this.#load.sinceMs >= 1000) this.#load = { bytes: 0, sinceMs: nowMs };
    this.#load.bytes += OVERHEAD_BYTES + payload.length;
    if (this.#load.bytes <= BYTES_PER_SECOND_MAX) return;
    const drainMs = (1000 * this.#load.bytes) / BYTES_PER_SECOND_MAX;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs + Math.min(Math.max(drainMs, BUSY_MIN_MS), BUSY_MAX_MS));
  }

  /**
   * Whether a broadcast that enters here takes one hop. If so, the caller must pass it and its causes to {@link send}.
   * @param followsTree - another cause may be in the tree.
   */
  takes({ origin, payload }: Held, causes: readonly Held[], followsTree: boolean): boolean {
    const { limits, members, nowMs } = this.context;
    const isWarm = this.isWarm();
    this.#enteredMs = nowMs;
    if (!isWarm || followsTree || nowMs < this.#busyUntilMs || payload.length > PAYLOAD_BYTES_MAX) return false;
    const serversMax = Math.min(SERVERS_MAX, limits.connectionsMax / 4);
    if (members.natives().length + 1 > serversMax || members.get(origin)?.dialect !== 'native') return false;
    const servers = this.#servers();
    const causeBytes = causes.reduce((sum, cause) => sum + OVERHEAD_BYTES + cause.payload.length, 0);
    const bytes = (causeBytes + OVERHEAD_BYTES + payload.length) * servers.length;
    // Between two servers, the tree is one hop.
    if (servers.length < 2 || bytes > COPIES_BYTES_MAX) return false;
    if (this.#unconfirmedBytes + bytes > UNCONFIRMED_BYTES_MAX) return false;
    const isUnfit = (row: MemberRow) => isBehindDatabase(row.address);
    if (isUnfit(this.context.self) || servers.some((row) => isUnfit(row) || this.#isTroubled(row))) return false;
    this.#unconfirmedBytes += bytes;
    return true;
  }

  /** Whether this member is not new, and its broadcasts are not rare. */
  isWarm(): boolean {
    const { broadcasts, nowMs } = this.context;
    return nowMs - broadcasts.begunMs >= NEW_MS && nowMs - this.#enteredMs < RARE_MS;
  }

  /** Whether a server was late in a round, its path is being tested, or its feed has failed or has a queue. */
  #isTroubled(row: MemberRow): boolean {
    const { nowMs, paths, tree } = this.context;
    const feed = tree.feeds.get(row.id);
    if (feed && (feed.queuedBytes > 0 || feed.receipts.hasFailed)) return true;
    return nowMs < (this.#avoidedUntilMs.get(row) ?? nowMs) || paths.isDoubted(row.id);
  }

  /** Sends broadcasts that {@link takes} has accepted to every server, behind copies of their causes. */
  send(messages: readonly Held[], causes: readonly Held[]): void {
    const { context } = this;
    context.count('broadcastsInOneHop', messages.length);
    const { feeds } = context.tree;
    const to = [...feeds.all()];
    for (const cause of causes) {
      this.count(cause);
      for (const { id } of to) note(cause, id);
    }
    feeds.push(to, [...causes, ...messages], { others: this.#others(), audience: this.audience });
    this.#confirmSoon();
  }

  #confirmSoon(): void {
    if (this.#isInRound || this.#unconfirmedBytes === 0) return;
    if (this.#unconfirmedBytes >= UNCONFIRMED_BYTES_MAX / 2) this.#confirm();
    else this.#roundTimer ??= this.context.schedule(ROUND_MS, () => this.#confirm());
  }

  /** Runs a round. An ack that takes over a gossip interval is late, as it is after one retransmission of TCP. */
  #confirm(): void {
    const { context } = this;
    context.timers.cancel(this.#roundTimer);
    this.#roundTimer = undefined;
    const waiting = new Set(this.#others());
    const bytes = this.#unconfirmedBytes;
    this.#isInRound = waiting.size > 0;
    if (!this.#isInRound) this.#unconfirmedBytes = 0;
    for (const row of [...waiting]) {
      const done = (isPrompt: boolean) => {
        // If this process was paused, the ack may be waiting to be read.
        if (!isPrompt && context.nowMs >= context.pausedUntilMs) this.avoid(row);
        waiting.delete(row);
        if (waiting.size > 0) return;
        this.#isInRound = false;
        this.#unconfirmedBytes -= bytes;
        this.#confirmSoon();
      };
      context.pings.verify(row, done, ['reliable'], context.timing.gossipIntervalMs);
    }
  }

  /** The other alive servers. A suspect has no links either, and catches up when it has refuted. */
  #servers(): MemberRow[] {
    const { members } = this.context;
    // In a simulation, only `get` returns a row that other members do not share.
    return members.natives().flatMap(({ id, state }) => (state === 'alive' && members.get(id)) || []);
  }

  /** The servers that are not our neighbors. */
  #others(): MemberRow[] {
    return this.#servers().filter(({ id }) => !this.context.tree.feeds.get(id));
  }
}
