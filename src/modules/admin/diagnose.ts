/** Finds the faults of a cluster. It is a pure function of what the members have reported. */
import { recoverCommand } from '../recover-command.js';
import { unservedRoles } from './call-faults.js';
import type { PathTest, Report, Result, Verdict } from './calls.js';
import { addressesOf, isNamed, type Names, namesByIdOf, namesOf } from './names.js';
import type { MemberResponse } from './session.js';
import { groupBy, quorumLabel, quorumsOf } from './status.js';
import type { Finding, MemberInfo, Unanswered } from './types.js';

/** A test of the path from one member to another, in that direction only. */
export interface Path {
  readonly from: string;
  readonly to: string;
  readonly tcp: PathTest['tcp'] | 'untested';
  readonly udp: Verdict;
  /** Large packets are tested only where small ones pass. */
  readonly largeTcp: Verdict;
  readonly largeUdp: Verdict;
}

/** The input of a diagnosis. */
export interface Examination {
  /** Unix milliseconds, by the caller's clock. */
  readonly startedMs: number;
  /** All full members that any member knows. Their tags and metadata are empty until `withNames` has added them. */
  readonly members: readonly MemberInfo[];
  /** `aheadMs` compares the member's clock with the caller's, and may be wrong by `uncertaintyMs`. */
  readonly reports: readonly (Report & { readonly aheadMs: number; readonly uncertaintyMs: number })[];
  readonly unanswered: readonly Unanswered[];
  /** The ids of the live members in each view, by its hash. */
  readonly views: Readonly<Record<string, readonly string[]>>;
  readonly paths: readonly Path[];
  readonly journals: readonly MemberResponse<Result<'events'>>[];
}

/** Source: guess; hosts with NTP are well within a second of each other. */
const TOLERATED_SKEW_MS = 2000;

export function diagnose(facts: Examination): Finding[] {
  const names = namesOf(facts.members, facts.reports);
  const large = lostLargePackets(facts, names);
  const shared = sharedAddresses(facts);
  const unreachable = [...shared, ...unreachableAddresses(facts, idsOf(shared))];
  const causes = [...unreachable, ...keys(facts, names)];
  const lonely = notJoined(facts, idsOf(causes), names);
  return [
    ...causes,
    ...blockedPaths('tcp', facts, idsOf(unreachable), names),
    ...blockedPaths('udp', facts, idsOf(unreachable), names),
    ...large,
    ...clocks(facts, names),
    ...lonely,
    ...views(facts, idsOf([...causes, ...lonely]), names),
    ...quorums(facts, names).filter(({ members }) => !members.some((id) => idsOf(shared).has(id))),
    ...absent(facts, idsOf(large), names),
    ...unservedRoles(facts.reports, names),
    ...versions(facts, names),
    ...gateways(facts, names),
  ];
}

/**
 * Keeps the findings that an earlier diagnosis had too, to ignore elections and lost packets.
 * A death is always kept, because the failure detector has already confirmed it.
 */
export function confirmed(earlier: readonly Finding[], later: readonly Finding[]): Finding[] {
  const seen = new Set(earlier.flatMap(({ code, members }) => members.map((id) => `${code} ${id}`)));
  return later.filter(({ code, members }) => code === 'member-dead' || members.some((id) => seen.has(`${code} ${id}`)));
}

function idsOf(findings: readonly Finding[]): Set<string> {
  return new Set(findings.flatMap(({ members }) => members));
}

const ids = (members: readonly { readonly id: string }[]): string[] => members.map(({ id }) => id);
const works = ({ tcp, udp }: Path): boolean => tcp !== 'failed' || udp === 'ok';

function sharedAddresses({ members, reports }: Examination): Finding[] {
  const groups = groupBy(reports, ({ address }) => address).filter((group) => group.length > 1);
  return groups.map((group) => {
    const hasNames = members.some((member) => ids(group).includes(member.id) && isNamed(member));
    const which = hasNames ? `: ${namesByIdOf(members)(ids(group))}` : '';
    return {
      code: 'address-unreachable',
      members: ids(group),
      message: `${group.length} members advertise the same address, ${group[0].address}${which}`,
      fix: 'set advertise (ISOGOSSIP_ADVERTISE) to an address of each member alone, or leave it unset',
    };
  });
}

function unreachableAddresses({ members, reports, paths }: Examination, explained: Set<string>): Finding[] {
  const others = paths.filter(({ from, to }) => from !== to);
  const tested = new Set(others.map(({ to }) => to));
  const reached = new Set(others.filter(works).map(({ to }) => to));
  const reaching = new Set(others.filter(works).map(({ from }) => from));
  const missesItself = new Set(paths.filter((path) => path.from === path.to && !works(path)).map(({ to }) => to));
  const running = reports.filter(({ id, health }) =>
    tested.has(id)
      ? // If nothing passes in either direction and the address works locally, the path is at fault.
        !reached.has(id) && (reaching.has(id) || missesItself.has(id))
      : missesItself.has(id) && health.status === 'connecting',
  );
  const joiners = reports.flatMap((one) => one.unreachableJoiners).filter(({ id }) => !reached.has(id));
  const all = [...running, ...joiners].filter(({ id }) => !explained.has(id));
  return groupBy(all, ({ address }) => address).map(([{ id, address }]) => ({
    code: 'address-unreachable',
    members: [id],
    message: `member ${namesByIdOf(members)([id])} advertises ${address}, but other members cannot reach it there`,
    fix: 'set advertise (ISOGOSSIP_ADVERTISE) to an address that the others can reach, or open that port',
  }));
}

function blockedPaths(protocol: 'tcp' | 'udp', facts: Examination, explained: Set<string>, names: Names): Finding[] {
  // A member that is alive and does not respond is reached by UDP only.
  const running = new Set([...ids(facts.reports), ...ids(facts.members.filter(({ state }) => state === 'alive'))]);
  const tested = facts.paths.filter(
    (path) => path.from !== path.to && running.has(path.to) && !explained.has(path.to) && path[protocol] !== 'untested',
  );
  const failed = tested.filter((path) => path[protocol] === 'failed');
  const sendersOf = (paths: readonly Path[]) => [...new Set(paths.map(({ from }) => from))].sort();
  const isEverywhere = failed.length === tested.length;
  // Receivers that miss the same senders share a finding.
  const groups = groupBy(
    groupBy(failed, ({ to }) => to),
    (paths) => (isEverywhere ? '' : sendersOf(paths).join()),
  );
  return groups.map((receivers) => {
    const members = receivers.map(([{ to }]) => to);
    const from = sendersOf(receivers.flat());
    const path = (list: Names) =>
      isEverywhere && members.length > 1 ? 'between all members' : `from ${list(from)} to ${list(members)}`;
    // A firewall knows only addresses.
    const [where, rule] = [path(names), path(addressesOf([...facts.members, ...facts.reports]))];
    const [code, message, fix] =
      protocol === 'tcp'
        ? (['tcp-blocked', `TCP connections ${where} fail`, `allow TCP ${rule}`] as const)
        : (['udp-blocked', `UDP packets ${where} are lost`, `allow UDP ${rule}, or set tcpOnly`] as const);
    return { code, members, from, message, fix };
  });
}

/** Blames the fewest members that explain the losses, because a wrong MTU usually affects both directions. */
function lostLargePackets({ paths }: Examination, names: Names): Finding[] {
  const unique = (all: readonly string[]) => [...new Set(all)].sort();
  const finding = (members: string[], lost: readonly Path[], where: string): Finding => {
    const [tcp, udp] = [
      lost.some(({ largeTcp }) => largeTcp === 'failed'),
      lost.some(({ largeUdp }) => largeUdp === 'failed'),
    ];
    const fixes = [
      tcp && 'allow ICMP or set a smaller MTU on that path',
      udp && 'lower limits.datagramBytesMax on all members',
    ];
    return {
      code: 'large-packets-lost',
      members,
      from: unique(lost.map(({ from }) => from)),
      message: `large ${[tcp && 'TCP', udp && 'UDP'].filter(Boolean).join(' and ')} packets ${where} are lost, while small ones arrive`,
      fix: fixes.filter(Boolean).join(', and '),
    };
  };
  const isLost = ({ largeTcp, largeUdp }: Path) => largeTcp === 'failed' || largeUdp === 'failed';
  let rest = paths.filter(isLost);
  const receivers = unique(rest.map(({ to }) => to));
  const isEverywhere = paths.every((path) => isLost(path) || path.largeTcp !== 'ok');
  if (isEverywhere && receivers.length > 2) return [finding(receivers, rest, 'between all members')];

  const blamed: { id: string; lost: Path[]; senders: string[]; receivers: string[] }[] = [];
  while (rest.length > 0) {
    // Of two members with equally many losses, the receiver comes first.
    const [[id]] = groupBy([...rest.map(({ to }) => to), ...rest.map(({ from }) => from)], String) as [[string]];
    const lost = rest.filter(({ from, to }) => from === id || to === id);
    rest = rest.filter(({ from, to }) => from !== id && to !== id);
    const others = (end: 'from' | 'to') => unique(lost.map((path) => path[end])).filter((other) => other !== id);
    blamed.push({ id, lost, senders: others('from'), receivers: others('to') });
  }
  return groupBy(blamed, ({ senders, receivers }) => `${senders} ${receivers}`).map((group) => {
    const [{ senders, receivers }] = group;
    const members = ids(group);
    const directions = [
      senders.length > 0 && `from ${names(senders)} to ${names(members)}`,
      receivers.length > 0 && `from ${names(members)} to ${names(receivers)}`,
    ];
    return finding(
      members,
      group.flatMap(({ lost }) => lost),
      directions.filter(Boolean).join(' and '),
    );
  });
}

function clocks({ reports }: Examination, names: Names): Finding[] {
  // Of the two middle clocks, the one that is closer to the caller's counts as right.
  const sorted = [...reports].sort((a, b) => a.aheadMs - b.aheadMs);
  const [low, high] = [sorted[(sorted.length - 1) >> 1], sorted[sorted.length >> 1]];
  if (!low || !high) return [];
  const middle = Math.abs(low.aheadMs) <= Math.abs(high.aheadMs) ? low : high;
  return reports.flatMap(({ id, aheadMs, uncertaintyMs }): Finding[] => {
    const skewMs = aheadMs - middle.aheadMs;
    if (Math.abs(skewMs) <= TOLERATED_SKEW_MS + uncertaintyMs + middle.uncertaintyMs) return [];
    const how = `${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs > 0 ? 'ahead of' : 'behind'}`;
    const message = `the clock of ${names([id])} is ${how} the other members' clocks`;
    return [{ code: 'clock-skew', members: [id], message, fix: 'synchronize its host with NTP' }];
  });
}

function keys({ reports, unanswered }: Examination, names: Names): Finding[] {
  const fix = 'give all members the same keys; "isogossip keys" shows who has which';
  const known = reports.filter((report) => report.keys.length > 0);
  const [usual, ...unusual] = groupBy(known, ({ keys: [used, ...rest] }) => [used, ...rest.sort()].join());
  const findings = unusual.map((group): Finding => {
    const [ours, theirs] = [group[0].keys, usual?.[0].keys ?? []];
    const canTalk = ours.includes(theirs[0] as string) && theirs.includes(ours[0] as string);
    const effect = canTalk ? 'a key rotation is unfinished' : 'they cannot communicate';
    const message = `the keys of ${names(ids(group))} differ from those of ${names(ids(usual ?? []))}: ${effect}`;
    return { code: 'keys-differ', members: ids(group), message, fix };
  });
  const members = ids(unanswered.filter(({ reason }) => reason === 'wrong-key'));
  const message = `the key of ${names(members)} differs from the key of the other members`;
  return members.length > 0 ? [{ code: 'keys-differ', members, message, fix }, ...findings] : findings;
}

function notJoined({ reports }: Examination, explained: Set<string>, names: Names): Finding[] {
  return reports
    .filter(({ id, health }) => health.status === 'connecting' && !explained.has(id))
    .map(({ id, health }) => ({
      code: 'not-joined',
      members: [id],
      message: `${names([id])} has not joined the cluster: ${health.reasons[0]}`,
      fix: 'check its join addresses, key and cluster name',
    }));
}

function views({ reports, views: known }: Examination, explained: Set<string>, names: Names): Finding[] {
  const running = reports.filter(({ id }) => !explained.has(id));
  const named = new Set<string>();
  const [largest, ...others] = groupBy(running, ({ view }) => view);
  return [...others, ...(largest ? [largest] : [])].flatMap((group): Finding[] => {
    const live = new Set(known[group[0].view] ?? ids(running));
    const missing = ids(running).filter((id) => !live.has(id));
    // The largest side of a split counts as the cluster, so the members outside it are at fault.
    const members = group === largest ? missing.filter((id) => !named.has(id)) : ids(group);
    if (missing.length === 0 || members.length === 0) return [];
    for (const id of members) named.add(id);
    const message = `the member list of ${names(ids(group))} lacks the running members ${names(missing)}`;
    const fix = 'repair any blocked path; if there is none, give all members the same join addresses and cluster name';
    return [{ code: 'views-differ', members, message, fix }];
  });
}

function quorums({ reports, unanswered }: Examination, names: Names): Finding[] {
  const away = new Set(
    unanswered.filter(({ reason }) => reason === 'dead').flatMap(({ id, address }) => [id, address]),
  );
  return quorumsOf(reports).flatMap((all): Finding[] => {
    const [{ kind, name, automatic }] = all;
    // Its problems are reported with the members' health.
    if (all.every(({ backend }) => backend)) return [];
    const label = `the ${quorumLabel(kind, name)}`;
    const troubled = all.filter(({ problems }) => problems.length > 0);
    const problem = troubled[0]?.problems[0];
    const hasLeader = all.some(({ leads, leader }) => leads || (leader !== null && !away.has(leader)));
    const voters = [...new Set(all.flatMap((one) => one.voters))];
    const open = all.map(({ member }) => member);
    if (!hasLeader && (voters.length > 0 || !automatic)) {
      const running = new Set(open.flatMap(({ id, address }) => [id, address]));
      const lost = voters.filter((voter) => !running.has(voter));
      if (2 * lost.length >= voters.length) {
        const repair = automatic ? `run "${recoverCommand(name)}"` : 'call recoverQuorum() with a new voter list';
        const fix = `bring them back; if they are stopped for good, ${repair}`;
        const members = lost.map((voter) => unanswered.find(({ address }) => address === voter)?.id ?? voter);
        const message = `${label} has lost its majority; missing voters: ${names(members)}`;
        return [{ code: 'quorum-lost', quorum: name, members, message, fix }];
      }
    }
    if (hasLeader && !problem) return [];
    return [
      {
        code: 'quorum-problem',
        quorum: name,
        members: ids(problem ? troubled.map(({ member }) => member) : open),
        message: `${label} ${problem ? `reports: ${problem}` : 'has no leader'}`,
        fix:
          automatic && voters.length === 0
            ? 'run at least voters.expect members that have the tag and open it, and list every voter in join; locks and jobs can use a backend instead'
            : 'start all voters with the same voters option, and repair any blocked path between them',
      },
    ];
  });
}

/** With a backend, a crashed replica is replaced at a new address. `health()` names a dead member that still runs. */
const replacesDead = ({ reports }: Examination): boolean =>
  reports.length > 0 && reports.every((one) => one.hasBackend);

function absent(facts: Examination, explained: Set<string>, names: Names): Finding[] {
  const { reports, unanswered, members, paths } = facts;
  const taken = new Set(reports.map(({ address }) => address));
  const alive = new Set(ids(members.filter(({ state }) => state === 'alive')));
  const blocked = new Set(paths.filter(({ to, tcp }) => tcp === 'failed' && alive.has(to)).map(({ to }) => to));
  return unanswered.flatMap(({ id, address, reason, message }): Finding[] => {
    if (reason === 'dead' && !replacesDead(facts) && !taken.has(address)) {
      const fix = `restart it or repair its network; if it is stopped for good, run "isogossip forget ${id}"`;
      return [{ code: 'member-dead', members: [id], message: `${names([id])} is dead`, fix }];
    }
    if ((reason !== 'no-response' && reason !== 'refused') || blocked.has(id) || explained.has(id)) return [];
    const fix = 'check that its process runs, and that its event loop is not stalled';
    return [{ code: 'no-response', members: [id], message: `${names([id])} does not respond: ${message}`, fix }];
  });
}

function versions({ members, reports }: Examination, names: Names): Finding[] {
  const running = new Set(ids(reports));
  const reported = new Map(reports.map(({ id, version }) => [id, version]));
  const all = members.map(({ id, version }) => ({ id, version: reported.get(id) ?? version }));
  const [usual, ...unusual] = groupBy(
    all.filter(({ id, version }) => running.has(id) && version !== ''),
    ({ version }) => version,
  );
  return unusual.map((group): Finding => {
    const [ours, theirs] = [group[0].version, usual?.[0].version];
    const message = `application version ${ours} runs on ${names(ids(group))}, and ${theirs} on ${names(ids(usual ?? []))}`;
    return { code: 'versions-differ', members: ids(group), message, fix: 'finish the rollout, or roll it back' };
  });
}

function gateways({ reports }: Examination, names: Names): Finding[] {
  const members = ids(reports.filter(({ gateway }) => gateway && !gateway.exposeSet));
  if (members.length === 0) return [];
  const message =
    `the gateway at ${names(members)} exposes everything, so its leaves can use all messages and stores, ` +
    'and can vote and end locks if voters are listed by id';
  return [
    {
      code: 'gateway-open',
      members,
      message,
      fix: "list what browsers may use, in place of expose: '*' or --expose-all",
    },
  ];
}
