/** Reads a member's state for admin calls: its member table, and its report. */
import { fnv1a } from '../../base/hash.js';
import type { Journal } from '../../cluster/journal.js';
import { type ModuleHost, perMember } from '../../cluster/module-host.js';
import { isActive, type KnownMember } from '../../protocol/membership/row.js';
import type { Arguments, QuorumReport, Report, Result, StoreReport } from './calls.js';
import { toJson } from './json.js';
import type { MemberInfo } from './types.js';

/** A page of members ends after this many characters. */
const PAGE_CHARS = 256 * 1024;
/** The most entries of each array in a report. */
const LISTED_MAX = 100;
const HELD_MAX = 1000;

export function libraryOf({ dialect }: KnownMember): MemberInfo['library'] {
  return dialect === 'v1' ? 'go' : 'current';
}

export function describeMembers(
  { cluster: { shell } }: ModuleHost,
  journal: Journal,
  { after, brief, serversOnly = brief }: Arguments<'members'>,
): Result<'members'> {
  const rows = [...shell.core.members.all()].filter(({ id, via }) => id > after && !(serversOnly && via));
  const members: MemberInfo[] = [];
  // A character takes up to three bytes, and the last member may exceed the page.
  let room = Math.min(PAGE_CHARS, shell.options.limits.frameBytesMax / 8);
  for (const row of rows.sort((a, b) => (a.id < b.id ? -1 : 1))) {
    if (room <= 0) break;
    const member: MemberInfo = {
      id: row.id,
      address: row.address,
      state: row.state === 'leaving' || journal.hasLeft(row) ? 'left' : row.state,
      version: row.applicationVersion,
      library: libraryOf(row),
      ...(row.via && { via: row.via }),
      tags: brief ? [] : [...row.tags],
      metadata: brief ? {} : (toJson(row.metadata ?? {}) as MemberInfo['metadata']),
    };
    members.push(member);
    room -= JSON.stringify(member).length;
  }
  return { members, more: members.length < rows.length };
}

export async function describeSelf(
  host: ModuleHost,
  journal: Journal,
  listsHeld: boolean,
): Promise<Omit<Report, 'heard'>> {
  const { shell } = host.cluster;
  const { core, options } = shell;
  const keys = (await options.cipher?.keyring.fingerprints?.()) ?? [];
  const stats = shell.stats() as Record<string, number>;
  const stat = (name: string) => stats[name] ?? 0;
  const { status, ready, reasons } = shell.health();
  const withKinds = shell.status.reasons(shell.notReady());
  // Advice must not displace a problem.
  withKinds.sort((a, b) => Number(a.kind === 'advice') - Number(b.kind === 'advice'));
  const servers = [...core.members.all()].filter(({ via }) => !via);
  const active = servers.filter(isActive);
  // A backend gives its member the records for locks.
  const hasBackend = perMember<unknown>(host.cluster, 'records', () => undefined) !== undefined;
  const modules = host.operables();
  const describe = (kinds: readonly string[]) =>
    modules
      .filter(({ kind }) => kinds.includes(kind))
      .slice(0, LISTED_MAX)
      .map(({ kind, name, describe }) => ({ ...describe(), kind, name }));
  return {
    id: core.self.id,
    address: core.self.address,
    version: core.self.applicationVersion,
    nowMs: options.clock.now() + options.clock.epochMs,
    health: { status, ready, reasons: reasons.slice(0, LISTED_MAX) },
    reasons: withKinds.slice(0, LISTED_MAX),
    counters: {
      broadcastsSent: stat('broadcastsSent'),
      broadcastsReceived: stat('broadcastsReceived'),
      messagesSent: stat('messagesSent'),
      requestsSent: stat('requestsSent'),
      requestsReceived: stat('requestsReceived'),
      framesSent: stat('framesSent'),
      framesReceived: stat('framesReceived'),
    },
    view: `${active.length}:${active.reduce((sum, { id }) => sum + (fnv1a(id) >>> 0), 0)}`,
    dead: servers.filter((row) => row.state === 'dead' && !journal.hasLeft(row)).length,
    keys,
    allowsChanges: allowsChanges(host),
    hasBackend,
    ...(hasBackend && {
      backend: {
        down: stat('backend.down') > 0,
        errors: stat('backend.errors'),
        latencyMs: Math.ceil(stat('backend.latencyMs')),
      },
    }),
    gauges: {
      overdueSchedules: stat('schedule.overdue'),
      unsavedWrites: stat('store.unsaved'),
      stateFollowers: stat('gateway.stateFollowers'),
    },
    gateway: stat('gateway.running')
      ? {
          connections: stat('gateway.connections'),
          leaves: stat('gateway.leaves'),
          clients: stat('gateway.clients'),
          exposeSet: stat('gateway.exposeSet') > 0,
        }
      : null,
    quorums: (describe(['election', 'locks', 'quorum']) as QuorumReport[]).map((one) => ({
      ...one,
      held: listsHeld && one.held ? one.held.slice(0, HELD_MAX) : null,
      heldCount: one.held?.length ?? 0,
    })),
    stores: describe(['store']) as unknown as StoreReport[],
    doubts: core.incidents.open.flatMap(({ member }) => member ?? []).slice(0, LISTED_MAX),
    unreachableJoiners: journal.unreachableJoiners(),
  };
}

/** Whether a member accepts calls that change something. */
export function allowsChanges({ cluster: { shell } }: ModuleHost): boolean {
  return shell.options.cipher !== undefined || shell.options.allowAdminWithoutKey === true;
}
