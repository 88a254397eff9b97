/** The operations that only the CLI has: forgetting a member, recovering a quorum, and listing keys. */
import { GossipError } from '../../base/errors.js';
import { type Report, TIMEOUT_MS_MAX } from './calls.js';
import { earlierDeaths } from './deaths.js';
import { type AdminSession, withoutRestarted } from './session.js';
import { quorumLabel, quorumsOf } from './status.js';
import type { MemberRef, Unanswered } from './types.js';

/** The members that have forgotten a member, and those that may still count it. */
export interface Forgotten {
  readonly id: string;
  readonly forgottenBy: readonly MemberRef[];
  readonly unanswered: readonly Unanswered[];
}

/**
 * Removes a dead member from every member's table.
 * @throws GossipError `ERR_REFUSED` or `ERR_UNKNOWN_MEMBER`. Nothing was changed.
 */
export async function forgetMember(session: AdminSession, id: string): Promise<Forgotten> {
  const members = await session.members(true);
  const listed = members.find((member) => member.id === id);
  const there = members.filter(({ address }) => address === id).map((one) => `${one.id} is ${one.state}`);
  if (!listed && there.length > 0) {
    throw new GossipError('ERR_UNKNOWN_MEMBER', `${id} is an address; pass the id: ${there.join(', ')}`);
  }
  const isAlive = (why: string) =>
    new GossipError('ERR_REFUSED', `${id} ${why}; only a member whose process is stopped can be forgotten`);
  if (listed?.state === 'alive' || listed?.state === 'suspect') throw isAlive(`is ${listed.state}`);
  const others = members.filter((member) => member !== listed);
  const { responses } = await session.requestAll(others, 'report', () => ({}));
  const reports = responses.map(({ result }) => result);
  const target = listed ?? (await earlierDeaths(session, members, reports)).find((member) => member.id === id);
  // It may run behind a partition, or with another key.
  const responds =
    target?.library === 'current' &&
    (await session.findRoute(target).then(
      () => true,
      ({ code }: GossipError) => code === 'ERR_KEY',
    ));
  if (responds) throw isAlive(`still responds at ${target?.address}`);
  if (target?.library === 'current' && target.state !== 'left' && !(await session.mayDial(target.address))) {
    const fix = "run this on the cluster's network, and pass a member's listed address to --join";
    throw new GossipError('ERR_REFUSED', `cannot check that ${id} has stopped without exposing the token; ${fix}`);
  }
  checkAllowed(reports);
  let isKnown = target !== undefined;
  for (const report of new Map(reports.map((one) => [one.view, one])).values()) {
    const seen = (await session.membersAt(report)).find((member) => member.id === id);
    if (seen?.state === 'alive' || seen?.state === 'suspect') throw isAlive(`is ${seen.state} for ${report.address}`);
    isKnown ||= seen !== undefined;
  }
  if (!isKnown) {
    throw new GossipError('ERR_UNKNOWN_MEMBER', `no full member has the id ${id}; "isogossip members" lists the ids`);
  }
  const done = await session.requestAll(others, 'forget', () => ({ id }));
  return {
    id,
    forgottenBy: done.responses.map(({ member }) => ({ id: member.id, address: member.address })),
    unanswered: done.unanswered.filter(({ reason }) => reason !== 'dead' && reason !== 'go'),
  };
}

/** A recovery that waits for the operator's consent. */
export interface Recovery {
  readonly kind: string;
  readonly name: string;
  /** The voters that must be stopped for good. */
  readonly missing: readonly MemberRef[];
  /** Before the first quorum: what the replicas wait for. */
  readonly waitsFor: string | undefined;
  /** Resolves when the quorum works again, or with `false` if its majority had returned. */
  run(): Promise<boolean>;
}

/**
 * Finds a quorum that has lost its majority, and a member that can recover it. It changes nothing.
 * @throws GossipError `ERR_REFUSED`, `ERR_OPTION`
 */
export async function planRecovery(session: AdminSession, name: string, wantedKind?: string): Promise<Recovery> {
  const members = await session.members(true);
  const { responses } = await session.requestAll(members, 'report', () => ({}));
  const all = quorumsOf(responses.map(({ result }) => result));
  const [views, other] = all.filter(([one]) => one.name === name && (wantedKind ?? one.kind) === one.kind);
  if (!views) {
    const open = all.map(([one]) => `${one.kind} "${one.name}"`).join(', ') || 'none';
    throw new GossipError('ERR_REFUSED', `no member has a quorum named "${name}" open; open ones: ${open}`);
  }
  const [{ kind, automatic, backend }] = views;
  if (other) throw new GossipError('ERR_OPTION', `pass --kind ${kind} or --kind ${other[0].kind}: both have this name`);
  const label = `the ${quorumLabel(kind, name)}`;
  if (backend) throw new GossipError('ERR_REFUSED', `${label} needs no recovery: the backend ${backend} keeps it`);
  if (!automatic) throw new GossipError('ERR_REFUSED', `${label} has a fixed voter list; use recoverQuorum() for it`);
  const leader = views.find(({ leads }) => leads)?.member;
  if (leader) throw new GossipError('ERR_REFUSED', `${label} needs no recovery: ${leader.address} leads it`);
  const { member, voters, problems } = views.find((one) => one.voters.includes(one.member.id)) ?? views[0];
  checkAllowed([member]);
  const missing = voters
    .filter((id) => !views.some((one) => one.member.id === id))
    .map((id) => ({ id, address: members.find((one) => one.id === id)?.address ?? 'an unknown address' }));
  const run = async () => {
    const route = await session.findRoute(member);
    return (await route({ op: 'recover', args: { kind, name } }, TIMEOUT_MS_MAX)) === true;
  };
  return { kind, name, missing, waitsFor: voters.length === 0 ? problems[0] : undefined, run };
}

/** The ids of the members that have a key, and of those that encrypt with it. */
export interface KeyUse {
  readonly fingerprint: string;
  readonly heldBy: readonly string[];
  readonly usedBy: readonly string[];
}

/** Lists the keys of all members. Dead members are tried too, because another key makes a member look dead. */
export async function listKeys(
  session: AdminSession,
): Promise<{ keys: KeyUse[]; members: MemberRef[]; unanswered: Unanswered[] }> {
  const members = await session.members(true);
  const { responses, unanswered } = await session.requestAll(members, 'report', () => ({}), { triesDead: true });
  const reports = responses.map(({ result }) => result);
  const keys = [...new Set(reports.flatMap((report) => report.keys))].map((fingerprint) => ({
    fingerprint,
    heldBy: reports.filter((report) => report.keys.includes(fingerprint)).map(({ id }) => id),
    usedBy: reports.filter((report) => report.keys[0] === fingerprint).map(({ id }) => id),
  }));
  return {
    keys,
    members: reports.map(({ id, address }) => ({ id, address })),
    unanswered: withoutRestarted(unanswered, reports),
  };
}

function checkAllowed(reports: readonly Report[]): void {
  const refusing = reports.find(({ allowsChanges }) => !allowsChanges);
  if (!refusing) return;
  const fix = 'give the cluster a key, or start its members with allowAdminWithoutKey: true';
  throw new GossipError('ERR_REFUSED', `${refusing.address} has no key, so it refuses changes; ${fix}`);
}
