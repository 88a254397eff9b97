/** Collects the facts for a diagnosis: every member's report and journal, each distinct view, and tests of paths. */
import { unixMs } from '../../base/io-clock.js';
import { type LargeTest, type PathTest, type Report, TARGETS_MAX, type Verdict } from './calls.js';
import { byDeaths, earlierDeaths } from './deaths.js';
import type { Examination, Path } from './diagnose.js';
import { largeSender, randomId } from './frames.js';
import { TOTAL_TIMEOUTS } from './large-packets.js';
import { RECENT_MS } from './reported.js';
import type { AdminSession, MemberResponse } from './session.js';
import { groupBy } from './status.js';
import type { MemberInfo, Unanswered } from './types.js';

/** Up to this many members, every path is tested. */
const ALL_PATHS_MAX = 25;
/** In a larger cluster, each member tests this many members on each side of it. */
const NEIGHBORS = 4;
/** The most member tables that are read. */
const VIEWS_MAX = 16;

export async function examine(session: AdminSession): Promise<Examination> {
  const token = randomId();
  const startedMs = unixMs(session.clock);
  const members = new Map<string, MemberInfo>();
  const views: Record<string, string[]> = {};
  const first: MemberResponse<Report>[] = [];
  const unanswered: Unanswered[] = [];
  /** Adds a member table. @returns the members that are new. */
  const add = (table: readonly MemberInfo[]): MemberInfo[] => {
    const fresh = table.filter(({ id }) => !members.has(id));
    // Not every member receives a leave message.
    for (const one of table) if (!members.has(one.id) || one.state === 'left') members.set(one.id, one);
    return fresh;
  };

  const { found, refusing } = await session.entries();
  let fresh = add(await session.members(true));
  for (const { id, address } of found) {
    fresh.push(...add([{ id, address, state: 'alive', version: '', library: 'current', tags: [], metadata: {} }]));
  }
  // The other side of a partition may know members that this side does not.
  while (fresh.length > 0) {
    const round = await session.requestAll(fresh, 'report', () => ({ token }), { triesDead: true });
    first.push(...round.responses);
    unanswered.push(...round.unanswered);
    const responses = [...round.responses].sort((a, b) => byDeaths(a.result, b.result));
    const unread = groupBy(responses, ({ result }) => result.view).filter(([one]) => !views[one.result.view]);
    const tables = unread.slice(0, VIEWS_MAX - Object.keys(views).length).map(async ([{ member, result }]) => {
      const table = await session.membersAt(member).catch(() => undefined);
      if (table) views[result.view] = table.filter(isLive).map(({ id }) => id);
      return table ?? [];
    });
    fresh = (await Promise.all(tables)).flatMap(add);
  }

  const addresses = new Set(Array.from(members.values(), ({ address }) => address));
  unanswered.push(...refusing.filter(({ address }) => !addresses.has(address)));

  const responders = first.map(({ member }) => member);
  const silent = unanswered.filter(({ reason }) => reason === 'no-response');
  const targets = chooseTargets(
    first.map(({ result }) => result),
    silent.map(({ id }) => id),
  );
  const { timeoutMs } = session;
  const probeOf = ({ id }: MemberInfo) => ({ token, targets: targets.get(id) ?? [], timeoutMs });
  const probes = await session.requestAll(responders, 'probe', probeOf, { timeoutMs: 2 * timeoutMs, triesDead: true });
  const large = await probeLarge(session, token, probes.responses);
  const last = await session.requestAll(responders, 'report', () => ({ token, callFaults: true }), { triesDead: true });
  const running = last.responses.map(({ member }) => member);
  const journals = await session.requestAll(running, 'events', () => ({ ageMsMax: RECENT_MS }), { triesDead: true });
  // A member that has stalled during the tests has made them time out, in both directions.
  const stalled = new Set(
    journals.responses
      .filter(({ result: { nowMs, entries }, receivedMs }) =>
        entries.some(
          (one) => one.type === 'stalled' && one.ms > timeoutMs / 3 && nowMs - one.atMs < receivedMs - startedMs,
        ),
      )
      .map(({ member }) => member.id),
  );
  const received = new Map(last.responses.map(({ result }) => [result.id, result.heard]));
  const paths = toPaths(probes.responses, large, received).filter(
    ({ from, to, tcp }) => tcp !== 'failed' || !(stalled.has(from) || stalled.has(to)),
  );
  return {
    startedMs,
    members: [...members.values()],
    reports: last.responses.map(({ result, sentMs, receivedMs }) => ({
      ...result,
      aheadMs: result.nowMs - (sentMs + receivedMs) / 2,
      uncertaintyMs: (receivedMs - sentMs) / 2,
    })),
    unanswered: [...unanswered, ...last.unanswered].filter(({ id }) => members.get(id)?.state !== 'left'),
    views,
    paths,
    journals: journals.responses,
  };
}

/**
 * Adds the tags and metadata of the members. They make a table large, so the examination must not depend on them:
 * where large packets are lost, the members keep their addresses as names.
 */
export async function withNames(session: AdminSession, facts: Examination): Promise<Examination> {
  const known = new Map((await session.namedMembersAt()).map((member) => [member.id, member]));
  if (known.size === 0) return facts;
  for (const member of await earlierDeaths(session, [...known.values()], facts.reports)) known.set(member.id, member);
  const strangers = facts.reports.filter(({ id }) => !known.has(id));
  const views = groupBy(strangers, ({ view }) => view).slice(0, VIEWS_MAX);
  for (const member of (await Promise.all(views.map(([one]) => session.namedMembersAt(one)))).flat())
    if (!known.has(member.id)) known.set(member.id, member);
  const members = facts.members.map((member) => {
    const { tags, metadata } = known.get(member.id) ?? member;
    return { ...member, tags, metadata };
  });
  return { ...facts, members };
}

/** Repeats the tests that have passed with large packets. @returns the outcomes by the id of the member that tested. */
async function probeLarge(
  session: AdminSession,
  token: string,
  probes: readonly MemberResponse<PathTest[]>[],
): Promise<Map<string, LargeTest[]>> {
  const { timeoutMs } = session;
  const reached = new Map(
    probes.map(({ member: { id }, result }) => [
      id,
      result.flatMap(({ to, tcp }) => (tcp === 'ok' && to !== id ? to : [])),
    ]),
  );
  const { responses } = await session.requestAll(
    probes.map(({ member }) => member),
    'probeLarge',
    ({ id }) => ({ token, targets: reached.get(id) ?? [], timeoutMs }),
    { timeoutMs: (TOTAL_TIMEOUTS + 1) * timeoutMs, triesDead: true },
  );
  return new Map(responses.map(({ member, result }) => [member.id, result]));
}

/** @param received - the senders whose datagrams each member has received. */
function toPaths(
  probes: readonly MemberResponse<PathTest[]>[],
  large: ReadonlyMap<string, readonly LargeTest[]>,
  received: ReadonlyMap<string, Report['heard']>,
): Path[] {
  const testOf = (from: string, to: string) => large.get(from)?.find((test) => test.to === to);
  const arrival = (isTested: boolean | undefined, sender: string, to: string): Verdict => {
    const senders = isTested && received.get(to);
    if (!senders) return 'untested';
    return senders.includes(sender) ? 'ok' : 'failed';
  };
  const paths = probes.flatMap(({ member: { id: from }, result }) =>
    result.map(({ to, tcp, sentUdp }): Path => {
      const udp = arrival(sentUdp && tcp !== 'wrong-key', from, to);
      const { upload = 'untested', sentUdp: sentLarge } = testOf(from, to) ?? {};
      // An upload without a verdict suggests a full queue, which drops large datagrams first.
      const largeUdp = arrival(sentLarge && udp === 'ok' && upload !== 'untested', largeSender(from), to);
      return { from, to, tcp, udp, largeTcp: upload, largeUdp };
    }),
  );
  // A download tests the opposite direction, even from a member whose own results were too large to arrive.
  for (const [to, tests] of large) {
    for (const { to: from, download } of tests) {
      if (download === 'failed')
        paths.push({ from, to, tcp: 'untested', udp: 'untested', largeTcp: download, largeUdp: 'untested' });
    }
  }
  return paths;
}

function isLive({ state }: MemberInfo): boolean {
  return state === 'alive' || state === 'suspect';
}

/**
 * Chooses the members that each one tests. Paths that a failure detector doubts are tested in both
 * directions. Each member also tests its own advertised address.
 */
export function chooseTargets(
  reports: readonly Pick<Report, 'id' | 'doubts'>[],
  silent: readonly string[],
): Map<string, string[]> {
  const ids = [...reports.map(({ id }) => id), ...silent];
  const targets = new Map(reports.map(({ id, doubts }) => [id, new Set([id, ...doubts])]));
  for (const { id, doubts } of reports) for (const other of doubts) targets.get(other)?.add(id);
  const reach = ids.length <= ALL_PATHS_MAX ? ids.length : NEIGHBORS;
  reports.forEach(({ id }, at) => {
    for (let step = -reach; step <= reach; step++) targets.get(id)?.add(ids.at((at + step) % ids.length) as string);
  });
  return new Map(Array.from(targets, ([id, chosen]) => [id, [...chosen].slice(0, TARGETS_MAX)]));
}
