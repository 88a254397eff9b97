/** Reads a member's outgoing calls for its report. They take only room that the rest of the report leaves. */
import { shorten } from '../../base/errors.js';
import type { ModuleHost } from '../../cluster/module-host.js';
import { isActive } from '../../protocol/membership/row.js';
import type { Arguments, AvoidedMember, CallFaults, CallReport, Report } from './calls.js';
import { NAME_CHARS_MAX } from './names.js';
import { groupBy } from './status.js';

/** Source: 101 requests with names of 255 bytes, and ten error codes each. */
const BYTES_MAX = 64 * 1024;
/** Left free in a frame for its header, the cipher, and the fields beside the lists. */
const SPARE_BYTES = 1024;
/** The most entries of each list of faults. Source: guess, what a person reads. */
const LISTED_MAX = 30;

type Shell = ModuleHost['cluster']['shell'];
/** Returns the first entries of a list that fit into the remaining room. */
type Take = <T>(list: readonly T[]) => T[];

/** Adds the parts about calls that were asked for. */
export function withCalls(host: ModuleHost, report: Report, args: Arguments<'report'>): Report {
  const { shell } = host.cluster;
  if (!args.calls && !args.callFaults) return report;
  let room = Math.min(BYTES_MAX, shell.options.limits.frameBytesMax - bytesOf(report) - SPARE_BYTES);
  const take: Take = (list) =>
    list.filter((entry) => {
      room -= bytesOf(entry) + 1;
      return room >= 0;
    });
  if (room < 0) return report;
  return {
    ...report,
    callFaults: args.callFaults ? faultsOf(shell, avoidedOf(host), take) : undefined,
    calls: args.calls ? take(totalsOf(shell)) : undefined,
  };
}

function bytesOf(value: unknown): number {
  return new TextEncoder().encode(JSON.stringify(value)).length;
}

/** Failing requests come first, so that they are the last to be left out. */
function totalsOf({ server, options }: Shell): CallReport[] {
  if (!server) return [];
  const { counter } = server.calls;
  const nowMs = options.clock.now();
  const failing = new Set([...counter.unserved(nowMs), ...counter.failing(nowMs).map(({ request }) => request)]);
  const rows = counter.list().map((row) => ({ ...row, isFailing: failing.has(row.request) }));
  return rows.sort((a, b) => Number(b.isFailing) - Number(a.isFailing));
}

/** Each group learns separately, so several may avoid the same member. */
function avoidedOf(host: ModuleHost): AvoidedMember[] {
  const all = host
    .operables()
    .flatMap((one) => (one.kind === 'group' ? (one.describe().avoided as AvoidedMember[]) : []));
  return groupBy(all, ({ member, tag = '' }) => `${member} ${tag}`).map(([one]) => one);
}

function faultsOf({ server, core, options }: Shell, avoided: AvoidedMember[], take: Take): CallFaults | undefined {
  const nowMs = options.clock.now();
  const counter = server?.calls.counter;
  const [missing, failing] = [counter?.missing(nowMs) ?? [], counter?.failing(nowMs) ?? []];
  if (missing.length + failing.length + avoided.length === 0) return undefined;
  const short = (text: string) => shorten(text, NAME_CHARS_MAX);
  const first = <T>(list: readonly T[], shortened: (entry: T) => T) => take(list.slice(0, LISTED_MAX).map(shortened));
  // Visitors may choose the tags of leaves, and could displace those of the servers.
  const servers = [...core.members.all()].filter((row) => isActive(row) && !row.via);
  // The tag that was meant probably starts as the missing one does, and must not be left out.
  const start = (tag = '') => tag.slice(0, 3).toLowerCase();
  const starts = new Set(missing.map(({ tag }) => start(tag)));
  const isSimilar = (tag: string) => Number(starts.has(start(tag)));
  const tags = [...new Set(servers.flatMap((row) => row.tags))].sort().sort((a, b) => isSimilar(b) - isSimilar(a));
  return {
    missing: first(missing, (one) => ({ ...one, tag: one.tag && short(one.tag), request: short(one.request) })),
    tags: first(tags, short),
    tagCount: tags.length,
    failing: first(failing, (one) => ({ ...one, request: short(one.request) })),
    avoided: first(avoided, (one) => ({ ...one, tag: one.tag && short(one.tag), request: short(one.request) })),
  };
}
