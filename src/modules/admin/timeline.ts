/**
 * Merges the journals of all members into one timeline. Each entry is placed by its age, so members'
 * wall clocks do not matter. A change that many members have logged appears once.
 */
import { evidenceText, type JournalEntry } from '../../cluster/journal.js';
import type { Result } from './calls.js';
import type { MemberResponse } from './session.js';
import { type Group, groupBy } from './status.js';
import type { MemberRef, TimelineEvent } from './types.js';

const EVENTS_MAX = 1000;
/** A stall counts for a suspicion if they are at most this far apart. Source: guess, a few probes. */
const NEAR_MS = 5000;

/** A journal entry with the caller's time, and the member that logged it. */
type Logged = JournalEntry & { readonly at: string };

export function mergeJournals(
  journals: readonly MemberResponse<Result<'events'>>[],
  members: readonly MemberRef[],
): TimelineEvent[] {
  const all = journals.flatMap(({ member, result, receivedMs }) =>
    result.entries.map(
      (entry): Logged => ({ ...entry, at: member.id, atMs: Math.round(receivedMs - (result.nowMs - entry.atMs)) }),
    ),
  );
  all.sort((a, b) => a.atMs - b.atMs);
  const addresses = new Map(members.map(({ id, address }) => [id, address]));
  for (const entry of all) if ('id' in entry && !addresses.has(entry.id)) addresses.set(entry.id, entry.address);
  const stalls = all.filter((entry) => entry.type === 'stalled');
  const context: Context = {
    name: (id) => addresses.get(id) ?? id,
    stalledMs: (id, atMs) =>
      stalls.find((one) => one.at === id && atMs > one.atMs - one.ms - NEAR_MS && atMs < one.atMs + NEAR_MS)?.ms,
  };
  return groupBy(all, keysOfChanges())
    .sort(([a], [b]) => a.atMs - b.atMs)
    .slice(-EVENTS_MAX)
    .map((copies) => toEvent(copies, context));
}

interface Context {
  name(id: string): string;
  stalledMs(id: string, atMs: number): number | undefined;
}

/** Returns a function that gives all copies of one change the same key. It takes entries in order. */
function keysOfChanges(): (entry: Logged) => string {
  /** The latest token that each member has logged for each quorum. */
  const tokens = new Map<string, number>();
  /** How often each member has forgotten another. A forgotten member that still runs joins again. */
  const forgotten = new Map<string, number>();
  return (entry) => {
    if (entry.type === 'stalled') return `stalled ${entry.at} ${entry.atMs}`;
    if (entry.type === 'joined' || entry.type === 'forgotten') {
      const pair = `${entry.at} ${entry.id}`;
      const times = forgotten.get(pair) ?? 0;
      if (entry.type === 'forgotten') forgotten.set(pair, times + 1);
      return `${entry.type} ${entry.id} ${times}`;
    }
    if (entry.type !== 'leader') return `${entry.type} ${entry.id} ${entry.incarnation}`;
    const where = `${entry.at} ${entry.of}`;
    if (entry.recovery) return `recovery ${where} ${entry.atMs}`;
    if (entry.token === null) return `no leader after ${tokens.get(where)} ${entry.of}`;
    tokens.set(where, entry.token);
    return `leader ${entry.token} ${entry.leader} ${entry.of}`;
  };
}

function toEvent(copies: Group<Logged>, { name, stalledMs }: Context): TimelineEvent {
  const [entry] = copies;
  const common = { atMs: entry.atMs, type: entry.type, seenBy: new Set(copies.map(({ at }) => at)).size };
  if (entry.type === 'stalled') {
    const message = `the event loop of ${name(entry.at)} was stalled for ${seconds(entry.ms)}`;
    return { ...common, member: entry.at, stalledMs: entry.ms, message };
  }
  if (entry.type === 'leader') {
    const { of, leader, token, recovery } = entry;
    if (recovery) {
      const proof = String(recovery).replace(/[\da-f-]{36}/g, name);
      const message = `${name(entry.at)} recovered ${of}, whose missing voters are gone: ${proof}`;
      return { ...common, type: 'recovered', member: entry.at, message };
    }
    const message = leader === null ? `${of} has no leader` : `${name(leader)} leads ${of} with token ${token}`;
    return { ...common, member: leader, message };
  }
  const { type, id, address, atMs } = entry;
  if (type !== 'suspect' && type !== 'dead') return { ...common, member: id, message: `${address} ${VERBS[type]}` };
  // Only the member that made the decision knows the evidence.
  const source = (copies.find((copy) => 'evidence' in copy && copy.evidence) ?? entry) as typeof entry;
  const { by = source.at } = source;
  const evidence = source.evidence && evidenceText(source.evidence);
  const [own, accusers] = [stalledMs(id, atMs), stalledMs(by, atMs)];
  const message = [
    `${name(by)} ${type === 'dead' ? `declared ${address} dead` : `suspected ${address}`}${evidence ? `: ${evidence}` : ''}`,
    own && `the event loop of ${address} was stalled for ${seconds(own)}`,
    accusers && `the accuser's own event loop was stalled for ${seconds(accusers)}`,
  ];
  return {
    ...common,
    member: id,
    by,
    ...(evidence && { evidence }),
    ...(own && { stalledMs: own }),
    ...(accusers && { byStalledMs: accusers }),
    message: message.filter(Boolean).join('; '),
  };
}

const VERBS = { joined: 'joined', alive: 'is alive again', left: 'left', forgotten: 'was forgotten' };

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
