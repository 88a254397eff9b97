/** Converts the results of admin calls to the page's rows, and limits their number and length. */
import { printable } from '../base/line-logger.js';
import { quoted } from '../modules/admin/names.js';
import type {
  CallStatus,
  ClusterReport,
  Diagnosis,
  MemberInfo,
  Timeline,
  TimelineEvent,
  Unanswered,
} from '../modules/admin/types.js';
import type { EventRow, Findings, MemberRow, Overview, Rows } from './view.js';

const MEMBERS_MAX = 5000;
/** The limit for leaders, locks, calls, findings and events. */
const ROWS_MAX = 200;
const NAME_CHARS_MAX = 80;
const SENTENCE_CHARS_MAX = 1000;
const METADATA_KEYS_MAX = 16;
/** Above the number of codes with which a call can fail. */
const CODES_MAX = 32;

/** Members that need attention come first. */
const STATE_ORDER: readonly string[] = ['suspect', 'dead', 'alive', 'left'];

const NOTES: Record<Unanswered['reason'], string | undefined> = {
  'no-response': 'no response',
  'wrong-key': 'different key',
  refused: 'refused to report',
  go: 'Go library',
  dead: undefined,
};

const SIGNS: Record<TimelineEvent['type'], string> = {
  joined: 'alive',
  alive: 'alive',
  suspect: 'suspect',
  stalled: 'suspect',
  dead: 'dead',
  left: 'left',
  forgotten: 'left',
  leader: 'leader',
  recovered: 'leader',
};

/** Shortens a string, and replaces characters that could reorder or hide the text around it. */
function text(value: string, charsMax = NAME_CHARS_MAX): string {
  if (value.length <= charsMax) return printable(value);
  // The cut must not leave half of a surrogate pair.
  return printable(`${value.slice(0, charsMax - 1).replace(/[\ud800-\udbff]$/, '')}…`);
}

function first<T, R>(all: readonly T[], max: number, toRow: (one: T) => R): Rows<R> {
  return { rows: all.slice(0, max).map(toRow), total: all.length };
}

function nameOf({ id, address, via, metadata: { name } }: MemberInfo): string {
  return text((typeof name === 'string' && name.trim()) || (!via && address) || id.slice(-8));
}

/** Returns a function that names the member with an id or an address. */
export function namesOf(members: readonly MemberInfo[]): (idOrAddress: string) => string {
  const byId = new Map(members.map((member) => [member.id, member]));
  for (const member of members) if (!member.via && member.state === 'alive') byId.set(member.address, member);
  return (key) => {
    const member = byId.get(key);
    return member ? nameOf(member) : text(key);
  };
}

/** Adds the servers that had died before the member with this list joined. */
export function withEarlierDeaths(members: readonly MemberInfo[], report: ClusterReport | undefined): MemberInfo[] {
  const listed = new Set(members.map(({ id }) => id));
  return [...members, ...(report?.earlierDeaths ?? []).filter(({ id }) => !listed.has(id))];
}

/** Combines the member list with the members' reports, if those have arrived. */
export function toOverview(members: readonly MemberInfo[], report: ClusterReport | undefined): Overview {
  const states: Record<string, number> = {};
  for (const { state, via } of members) if (!via) states[state] = (states[state] ?? 0) + 1;
  const rows = memberRows(members, report);
  if (!report) return { members: rows, states };

  const name = namesOf(members);
  const { quorums, gateways } = report;
  const held = quorums.flatMap((quorum) => quorum.held ?? []);
  return {
    members: rows,
    states,
    connections: gateways.reduce((sum, { connections }) => sum + connections, 0),
    ...totalsOf(report),
    leaders: first(quorums, ROWS_MAX, (quorum) => ({
      kind: quorum.kind,
      name: text(quorum.name),
      leader: quorum.leader === null ? (quorum.backend ? text(quorum.backend) : null) : name(quorum.leader),
      token: quorum.token,
      voters: quorum.voters.map(name),
    })),
    locks: {
      rows: first(held, ROWS_MAX, (lock) => ({ ...lock, name: text(lock.name), holder: name(lock.holder) })).rows,
      total: quorums.reduce((sum, { heldCount }) => sum + heldCount, 0),
    },
    calls: report.calls && callRows(report.calls, name),
  };
}

function callRows(all: readonly CallStatus[], name: (id: string) => string): Overview['calls'] {
  const rows = first(all, ROWS_MAX, ({ request, calls, failures, failingAt }) => ({
    request: text(request),
    calls,
    failures: Object.entries(failures)
      .sort(([, a], [, b]) => b - a)
      .slice(0, CODES_MAX)
      .map(([code, count]) => [text(code), count] as const),
    failingAt: someNames(failingAt, name),
  }));
  return { ...rows, failing: all.filter(({ failingAt }) => failingAt.length > 0).length };
}

function someNames(ids: readonly string[], name: (id: string) => string): string {
  return ids.slice(0, 3).map(name).join(', ') + (ids.length > 3 ? ` and ${ids.length - 3} more` : '');
}

function totalsOf({ members, quorums, stores, gateways }: ClusterReport): Partial<Overview> {
  const backends = members.flatMap(({ backend }) => backend ?? []);
  const gauges = members.map((member) => member.gauges);
  if (gauges.length === 0) return {};
  const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);
  return {
    ...(backends.length > 0 && {
      backend: {
        down: backends.filter(({ down }) => down).length,
        errors: sum(backends.map(({ errors }) => errors)),
        latencyMs: Math.max(...backends.map(({ latencyMs }) => latencyMs)),
      },
    }),
    // Replicas have the same schedules.
    ...(quorums.some(({ kind }) => kind === 'locks') && {
      overdueSchedules: Math.max(...gauges.map((one) => one.overdueSchedules)),
    }),
    ...(stores.length > 0 && { unsavedWrites: sum(gauges.map((one) => one.unsavedWrites)) }),
    ...(gateways.length > 0 && { stateFollowers: sum(gauges.map((one) => one.stateFollowers)) }),
  };
}

function memberRows(members: readonly MemberInfo[], report: ClusterReport | undefined): Rows<MemberRow> {
  const gateways = new Set([...members.map(({ via }) => via), ...(report?.gateways ?? []).map(({ id }) => id)]);
  const leaders = new Set(report?.quorums.map(({ leader }) => leader));
  const notes = new Map(report?.unanswered.map(({ id, reason }) => [id, NOTES[reason]]));
  for (const { id, health, backend } of report?.members ?? []) {
    if (!health.ready) notes.set(id, 'not ready');
    else if (backend?.down) notes.set(id, 'backend down');
  }

  const { compare } = new Intl.Collator('en', { numeric: true });
  const rank = ({ via, state }: MemberInfo) => (via ? STATE_ORDER.length : 0) + STATE_ORDER.indexOf(state);
  const sorted = members
    .map((member) => ({ member, name: nameOf(member) }))
    .sort((a, b) => rank(a.member) - rank(b.member) || compare(a.name, b.name) || compare(a.member.id, b.member.id));
  return first(sorted, MEMBERS_MAX, ({ member: { id, address, state, via, version, tags, metadata }, name }) => ({
    id,
    name,
    address: via ? '' : text(address),
    state,
    role: via ? 'leaf' : gateways.has(id) ? 'gateway' : 'member',
    via,
    version: text(version),
    leader: state === 'alive' && (leaders.has(id) || (!via && leaders.has(address))),
    note: state === 'alive' ? notes.get(id) : undefined,
    tags: tags.map((tag) => text(tag)),
    metadata: metadataPairs(metadata, name),
  }));
}

function metadataPairs(metadata: MemberInfo['metadata'], name: string): MemberRow['metadata'] {
  const entries = Object.entries(metadata).filter(([key, value]) => key !== 'name' || value !== name);
  const pairs = entries
    .slice(0, METADATA_KEYS_MAX)
    .map(([key, value]) => [text(key), text(typeof value === 'string' ? value : JSON.stringify(value))] as const);
  return entries.length > pairs.length ? [...pairs, ['…', `${entries.length - pairs.length} more keys`]] : pairs;
}

/**
 * Adds notes for the faults that the totals count, but the doctor does not mention. It ignores a dead server that was
 * replaced, and can miss a request that fails about half of the time.
 */
export function withUnexplained(
  diagnosis: Diagnosis,
  members: readonly MemberInfo[],
  report: ClusterReport | undefined,
): Diagnosis {
  const name = namesOf(members);
  const notes = [...(diagnosis.notes ?? [])];
  const said = [...diagnosis.findings.map(({ message }) => message), ...notes].join();
  for (const { request, failingAt } of report?.calls ?? []) {
    if (failingAt.length > 0 && !said.includes(quoted(request)))
      notes.push(`request ${quoted(request)} is failing at ${someNames(failingAt, name)}`);
  }
  const found = new Set(diagnosis.findings.flatMap((finding) => finding.members));
  const dead = members.flatMap(({ id, via, state }) => (!via && state === 'dead' && !found.has(id) ? id : []));
  // The lack of a finding does not prove that the server needs no repair.
  const why = 'the doctor omits restarted servers, and those of a cluster with a backend';
  if (dead.length > 0) notes.push(`listed as dead, without a finding (${why}): ${someNames(dead, name)}`);
  return { ...diagnosis, notes };
}

/** Converts the doctor's findings and notes. */
export function toFindings(
  { findings, notes = [] }: Diagnosis,
  name: (id: string) => string,
  outdated: boolean,
): Findings {
  const rows = first(findings, ROWS_MAX, ({ code, members, message, fix, details = [] }) => ({
    code,
    members: someNames(members, name),
    cause: text(message, SENTENCE_CHARS_MAX),
    details: details.map((detail) => text(detail, SENTENCE_CHARS_MAX)),
    fix: text(fix, SENTENCE_CHARS_MAX),
  }));
  return { ...rows, notes: first(notes, ROWS_MAX, (note) => text(note, SENTENCE_CHARS_MAX)), outdated };
}

/** Returns the latest events, the newest first. */
export function toEvents({ events }: Timeline, members: readonly MemberInfo[]): EventRow[] {
  const name = namesOf(members);
  const byId = new Map(members.map((member) => [member.id, member]));
  // Only the event's own members are named, since another member may have one of their addresses by now.
  const withNames = ({ message, member, by }: TimelineEvent) => {
    const named = [member, by].flatMap((id) => byId.get(id ?? '') ?? []);
    return message.replace(/[^\s,;]*[^\s,;:]/g, (word) => {
      const one = named.find(({ id, address }) => word === address || word === id);
      return one ? nameOf(one) : word === member ? name(word) : word;
    });
  };
  return events
    .slice(-ROWS_MAX)
    .reverse()
    .map((event) => ({
      atMs: event.atMs,
      sign: event.type === 'leader' && event.member === null ? 'suspect' : SIGNS[event.type],
      member: event.member === null ? '' : name(event.member),
      text: text(withNames(event), SENTENCE_CHARS_MAX),
    }));
}
