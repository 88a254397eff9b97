/**
 * Finds members that use the name of a quorum with other fixed voters. Such groups may never
 * contact each other, so every voter asks all full members in turn.
 */
import { isActive } from '../../cluster/module-host.js';
import type { Cluster, Member } from '../../index.js';
import { QUORUM_REQUEST, type QuorumHost } from './host.js';
import { plainName } from './names.js';
import { isVoterResponse, type VoterResponse } from './requests.js';

/** The quorum at this member. */
interface Owner {
  readonly cluster: Cluster;
  readonly host: QuorumHost;
  readonly name: string;
  /** This voter's own response; `undefined` if this member is no voter. */
  own(): VoterResponse | undefined;
}

/** In leases: the pause between two rounds. A difference must last that long. Source: above a change of voters. */
const ROUND = 3;
/** The members that one round asks for the first time, and the differences that are kept. Source: guess. */
const BATCH = 16;

export class OtherLists {
  /** By member: the difference in its latest response, and whether the one before had it too. */
  readonly #differing = new Map<string, { text: string; lasts: boolean }>();
  #requested = new Set<string>();
  #turn = 0;

  constructor(
    private readonly owner: Owner,
    private readonly leaseMs: number,
  ) {}

  get problems(): string[] {
    return [...this.#differing.values()].flatMap(({ text, lasts }) => (lasts ? text : [])).slice(0, 1);
  }

  start(signal: AbortSignal): void {
    const { host } = this.owner;
    const again = (): (() => void) =>
      host.clock.schedule(ROUND * this.leaseMs, () => {
        cancel = again();
        if (this.owner.own()) for (const member of this.#due()) void this.#check(member, signal);
      });
    let cancel = again();
    host.onDetach(() => cancel());
  }

  /** Members that differed, new ones, and one other, which may have opened the quorum since. */
  #due(): Set<Member> {
    const { cluster } = this.owner;
    const others = cluster
      .members()
      .filter((one) => isActive(one) && !one.via && one.protocol === 'native' && one.id !== cluster.id);
    const ids = new Set<string>(others.map(({ id }) => id));
    for (const id of this.#differing.keys()) if (!ids.has(id)) this.#differing.delete(id);
    const fresh = others.filter(({ id }) => !this.#requested.has(id)).slice(0, BATCH);
    this.#requested = new Set([...[...this.#requested].filter((id) => ids.has(id)), ...fresh.map(({ id }) => id)]);
    const at = this.#turn++ % others.length;
    return new Set([...others.filter(({ id }) => this.#differing.has(id)), ...fresh, ...others.slice(at, at + 1)]);
  }

  async #check(member: Member, signal: AbortSignal): Promise<void> {
    const { cluster, host, name } = this.owner;
    const data = { q: name, m: { do: 'watch', token: -1 } };
    const response = await cluster
      .request(member, QUORUM_REQUEST, data, { timeoutMs: this.leaseMs, signal })
      .catch(() => undefined);
    const ours = this.owner.own();
    const difference = ours && isVoterResponse(response) ? differenceOf(ours, response) : undefined;
    const before = this.#differing.get(member.id);
    if (!difference) this.#differing.delete(member.id);
    if (!difference || (!before && this.#differing.size >= BATCH)) return;
    const text =
      `the member at ${member.address} uses this name with ${difference}, so there may be several leaders or none. ` +
      'Pass the same voters on every member, or voters: { tag, expect } for replicas without fixed names';
    const isFirst = before !== undefined && this.problems.length === 0;
    this.#differing.set(member.id, { text, lasts: before !== undefined });
    if (!isFirst) return;
    host.count('votersDiffer');
    host.log('error', text);
  }
}

function differenceOf(ours: VoterResponse, theirs: VoterResponse): string | undefined {
  const listOf = (names: readonly string[]) => names.map(plainName).sort().join(', ');
  const differ = (a: readonly string[], b: readonly string[]) =>
    listOf(a) === listOf(b) ? undefined : `the voters [${listOf(b)}] and this one with [${listOf(a)}]`;
  if (theirs.listed?.length === 0) return 'automatic voters and this one with a fixed list';
  // The option may be outdated after `changeVoters`, which does no harm under one leader.
  const isShared = ours.leader !== undefined && ours.leader === theirs.leader && ours.token === theirs.token;
  const isWaiting = ours.standing === 'new' || theirs.standing === 'new';
  if (isShared && !isWaiting) return undefined;
  const listed = ours.listed && theirs.listed && differ(ours.listed, theirs.listed);
  const votes = ({ standing }: VoterResponse) => standing !== 'none' && standing !== 'ends';
  if (!votes(ours) || !votes(theirs)) return undefined;
  return listed ?? differ(ours.voters, theirs.voters);
}
