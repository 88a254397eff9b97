/** Collects the facts for a diagnosis: every member's report, each distinct view, and tests of paths. */
import { type Report, TARGETS_MAX } from './calls.js';
import type { Examination, Path } from './diagnose.js';
import { randomId } from './frames.js';
import type { Answer, Session } from './session.js';
import { groupBy } from './status.js';
import type { MemberInfo, Unanswered } from './types.js';

/** Up to this many members, every path is tested. */
const ALL_PATHS_MAX = 25;
/** In a larger cluster, each member tests this many members on each side of it. */
const NEIGHBORS = 4;
/** The most member tables that are read. */
const VIEWS_MAX = 16;

export async function examine(session: Session): Promise<Examination> {
  const token = randomId();
  const members = new Map<string, MemberInfo>();
  const views: Record<string, string[]> = {};
  const first: Answer<Report>[] = [];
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
    const round = await session.askAll(fresh, 'report', () => ({ token }), { triesDead: true });
    first.push(...round.answers);
    unanswered.push(...round.unanswered);
    const unread = groupBy(round.answers, ({ result }) => result.view).filter(([one]) => !views[one.result.view]);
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
  const probes = await session.askAll(responders, 'probe', probeOf, { timeoutMs: 2 * timeoutMs, triesDead: true });
  const last = await session.askAll(responders, 'report', () => ({ token }), { triesDead: true });
  const heard = new Map(last.answers.map(({ result }) => [result.id, result.heard]));
  const paths = probes.answers.flatMap(({ member: { id: from }, result }) =>
    result.map(({ to, tcp, sentUdp }): Path => {
      const senders = sentUdp && tcp !== 'wrong-key' ? heard.get(to) : undefined;
      return { from, to, tcp, udp: senders ? (senders.includes(from) ? 'ok' : 'failed') : 'untested' };
    }),
  );
  return {
    members: [...members.values()],
    reports: last.answers.map(({ result, sentMs, receivedMs }) => ({
      ...result,
      aheadMs: result.nowMs - (sentMs + receivedMs) / 2,
      uncertaintyMs: (receivedMs - sentMs) / 2,
    })),
    unanswered: [...unanswered, ...last.unanswered].filter(({ id }) => members.get(id)?.state !== 'left'),
    views,
    paths,
  };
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
