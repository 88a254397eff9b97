/**
 * Adds what the members already know to a diagnosis: every reason in their `health()`, and the faults
 * in their journals. A new warning needs no code here. Each note either supports a finding that
 * explains it, or shares a new finding with the other notes about the same thing.
 */
import type { CounterName } from '../../base/core-metrics.js';
import type { HealthReason } from '../../base/health-reason.js';
import type { Examination } from './diagnose.js';
import { type Names, namesOf } from './names.js';
import { type Group, groupBy } from './status.js';
import { mergeJournals, seconds } from './timeline.js';
import type { Finding, TimelineEvent } from './types.js';

/** A fault in a journal is reported for this long. Source: guess, half of the time for warnings in `health()`. */
export const RECENT_MS = 300_000;
/** Fewer suspicions are the failure detector's normal response to lost packets. Source: guess. */
const SUSPICIONS_MIN = 3;
const DETAILS_MAX = 10;

/** The fix for each kind of note. The order is that of cause and effect. */
const FIXES = {
  'event-loop-stalled': 'fix the code that blocks the event loop, or give the process more CPU',
  'member-flapping': 'run "isogossip events" for the evidence, and check for crashes, packet loss and overload',
  'health-warning': "fix the cause that it names, and see the member's log; a past warning expires after 10 minutes",
} as const;

/** Dropped input that only members or a bug can cause. */
const INTERNAL_DROPS: readonly string[] = [
  'assertionsFailed',
  'broadcastGaps',
  'effectsFailed',
  'idConflicts',
  'joinsRejected',
  'packetsFailed',
  'seedAddressesOverLimit',
] satisfies CounterName[];
/** Input that arrived intact, and that the application could not use. No outage of its sender causes that. */
const CONTENT_DROPS: readonly (string | undefined)[] = [
  'messagesInvalid',
  'messagesWithoutHandler',
  'payloadsNotDecoded',
  'requestsInvalid',
  'requestsWithoutHandler',
] satisfies CounterName[];
/** The prefixes of the counters for what arrives at the transport. A port for UDP and TCP is private. */
const PORT_DROPS = ['transport.', 'frames', 'packetsNotDecoded', 'v1FramesRefused'];

/** One fact that members report. */
interface Note {
  readonly code: keyof typeof FIXES;
  /** The members that it concerns. */
  readonly members: readonly string[];
  /** Whether these members are its only source. */
  readonly isOwn: boolean;
  /** Notes with the same topic share a finding. */
  readonly topic: string;
  readonly text: string;
  /** Absent for a note from a journal. */
  readonly reason?: HealthReason;
  /** It never becomes a finding of its own. */
  readonly isHarmless?: boolean;
}

/** Findings that explain whatever other members have noticed about their members. */
const OUTAGES: readonly Finding['code'][] = [
  'member-dead',
  'no-response',
  'address-unreachable',
  'keys-differ',
  'not-joined',
  'tcp-blocked',
  'udp-blocked',
  'large-packets-lost',
  'views-differ',
  'event-loop-stalled',
];

/** Findings that explain the reasons of these kinds or counters, which need not name a member. */
const SYMPTOMS: { readonly [Code in Finding['code']]?: readonly (HealthReason['kind'] | CounterName)[] } = {
  'clock-skew': ['clockDrift'],
  'keys-differ': ['key', 'framesNotOpened', 'adminRequestsRefused'],
  'not-joined': ['seed', 'key'],
  'address-unreachable': ['joinersUnreachable'],
};

/**
 * @param examinations - the oldest first. A member that stalls may have missed one of them.
 * @param nowMs - Unix milliseconds.
 */
export function addReported(found: readonly Finding[], examinations: Group<Examination>, nowMs: number): Finding[] {
  const names = namesOf(
    examinations.flatMap(({ members }) => members),
    examinations.flatMap(({ reports }) => reports),
  );
  const notes = [...journalNotes(examinations, nowMs, names), ...healthNotes(examinations, names)];
  const findings = [...found];
  const details = new Map<Finding, string[]>();
  for (const [code, fix] of Object.entries(FIXES) as [Note['code'], string][]) {
    const unexplained: Note[] = [];
    for (const note of notes.filter((one) => one.code === code)) {
      const cause = findings.find((finding) => explains(finding, note));
      if (cause) details.set(cause, [...(details.get(cause) ?? []), note.text]);
      else if (!note.isHarmless) unexplained.push(note);
    }
    for (const group of groupBy(unexplained, ({ topic }) => topic)) {
      const [message, ...others] = group.sort((a, b) => rank(b) - rank(a)).map(({ text }) => text) as Group<string>;
      const finding = { code, members: [...new Set(group.flatMap((note) => note.members))], message, fix };
      findings.push(finding);
      if (others.length > 0) details.set(finding, others);
    }
  }
  return findings.map((finding) => {
    const all = details.get(finding);
    if (!all) return finding;
    const rest = all.length > DETAILS_MAX ? [`and ${all.length - DETAILS_MAX} more`] : [];
    return { ...finding, details: [...all.slice(0, DETAILS_MAX), ...rest] };
  });
}

/** What {@link addReported} leaves out of its findings: advice, and warnings that a visitor may have caused. */
export function harmlessNotes(facts: Examination, findings: readonly Finding[]): string[] {
  const notes = healthNotes([facts], namesOf(facts.members, facts.reports)).filter(({ isHarmless }) => isHarmless);
  return notes.filter((note) => !findings.some((finding) => explains(finding, note))).map(({ text }) => text);
}

/**
 * Whether it is advice, or a visitor may have caused it. No visitor should be able to fail a diagnosis.
 * @param address - of the member that reports it. A URL may be on the application's public port.
 */
function isHarmless({ kind, name = '' }: HealthReason, address: string): boolean {
  if (kind !== 'dropped') return kind === 'advice' || kind === 'callback';
  if (INTERNAL_DROPS.includes(name)) return false;
  return address.includes('://') || !PORT_DROPS.some((prefix) => name.startsWith(prefix));
}

function explains({ code, members, from = [], quorum }: Finding, note: Note): boolean {
  if (note.reason) {
    const { kind, name } = note.reason;
    if (kind === 'advice' || kind === 'callback' || (kind === 'dropped' && CONTENT_DROPS.includes(name))) return false;
    if (SYMPTOMS[code]?.some((symptom) => symptom === (kind === 'dropped' ? name : kind))) return true;
    // Members that share an address cannot meet, which causes their other warnings.
    if (code === 'address-unreachable' && members.length > 1) return note.members.every((id) => members.includes(id));
    if (quorum !== undefined) return kind === 'module' && name === quorum;
  }
  return !note.isOwn && OUTAGES.includes(code) && note.members.some((id) => members.includes(id) || from.includes(id));
}

/** Ranks a member's own report first, and counts of dropped input last. */
function rank({ isOwn, reason }: Note): number {
  return Number(isOwn) + (reason?.kind === 'dropped' ? 0 : 2);
}

/** What the copies of a reason have in common: its kind, and its text without ids, addresses and numbers. */
function patternOf({ kind, text }: HealthReason): string {
  // Advice about `cart1` and about `cart2` are two notes.
  return `${kind} ${kind === 'advice' ? text : text.replace(/[\w.:/[\]-]+/g, (word) => (/\d/.test(word) ? '' : word))}`;
}

function healthNotes(examinations: Group<Examination>, names: Names): Note[] {
  const ids = new Map<string, string>();
  for (const { id, address } of examinations.flatMap((facts) => [...facts.members, ...facts.reports])) {
    for (const name of [id, ...address.split(' ')]) ids.set(name, id);
  }
  const reportsOfMembers = groupBy(
    examinations.flatMap(({ reports }) => reports),
    ({ id }) => id,
  );
  const all = reportsOfMembers.flatMap((reports) => {
    const latest = reports.at(-1) ?? reports[0];
    const { id: by, address, health } = latest;
    if (health.status === 'leaving' || health.status === 'closed') return [];
    const before = new Set(reports[0].reasons.map(patternOf));
    // The first reason restates the status, which is already checked. Transient reasons are ignored.
    const reasons = latest.reasons.slice(health.status === 'connected' ? 0 : 1);
    return reasons
      .filter((reason) => before.has(patternOf(reason)))
      .map((reason) => {
        const words = reason.text.split(/[\s(),;]+/).map((word) => word.replace(/[:.]$/, ''));
        return { by, address, reason, about: words.map((word) => ids.get(word)).find(Boolean) };
      });
  });
  return groupBy(all, ({ about, reason }) => `${about} ${patternOf(reason)}`).map((copies): Note => {
    const [{ about, reason }] = copies;
    const sources = [...new Set(copies.map(({ by }) => by))];
    return {
      code: 'health-warning',
      members: about ? [about] : sources,
      isOwn: !about || sources.includes(about),
      topic: about ?? patternOf(reason),
      isHarmless: copies.every(({ address }) => isHarmless(reason, address)),
      text: `${names(sources)} ${sources.length > 1 ? 'report' : 'reports'}: ${reason.text}`,
      reason,
    };
  });
}

function journalNotes(examinations: Group<Examination>, nowMs: number, names: Names): Note[] {
  const latest = new Map(examinations.flatMap(({ journals }) => journals).map((one) => [one.member.id, one]));
  const running = new Map(examinations.flatMap(({ reports }) => reports).map(({ id, address }) => [id, address]));
  // If the reporting member stalled, the fault is its own.
  const events = mergeJournals([...latest.values()], []).filter(
    ({ atMs, member, byStalledMs, stalledMs }) =>
      nowMs - atMs < RECENT_MS && running.has(member ?? '') && (stalledMs || !byStalledMs),
  );
  return groupBy(events, ({ member }) => String(member)).flatMap((all) => {
    const members = [String(all[0].member)];
    const ofType = (type: TimelineEvent['type']) => all.filter((event) => event.type === type);
    const [stalls, deaths] = [ofType('stalled'), ofType('dead')];
    // On a very slow link, the examination itself can cause suspicions.
    const suspicions = ofType('suspect').filter(({ atMs }) => atMs < examinations[0].startedMs);
    const times = (some: readonly TimelineEvent[]) => {
      const agoMs = Math.max(0, nowMs - Math.max(...some.map(({ atMs }) => atMs)));
      return `${some.length > 1 ? `${some.length} times, most recently ` : ''}${Math.ceil(agoMs / 1000)} s ago`;
    };
    const notes: Note[] = [];
    const add = (code: Note['code'], isOwn: boolean, text: string) =>
      notes.push({ code, members, isOwn, topic: code, text });
    if (stalls.length > 0) {
      const longest = seconds(Math.max(...stalls.map(({ stalledMs = 0 }) => stalledMs)));
      add(
        'event-loop-stalled',
        true,
        `the event loop of ${names(members)} stalled ${times(stalls)}, for as long as ${longest}`,
      );
    }
    // On the relay, the other cause of a false death is a failure of the backend, which `health()` reports while it
    // lasts.
    if (running.get(String(all[0].member))?.startsWith('relay:')) return notes;
    if (deaths.length > 0)
      add('member-flapping', false, `${names(members)} runs, but was declared dead ${times(deaths)}`);
    else if (suspicions.length >= SUSPICIONS_MIN)
      add('member-flapping', false, `${names(members)} runs, but was suspected ${times(suspicions)}`);
    return notes;
  });
}
