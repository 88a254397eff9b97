/** The messages of the Go library's election. Their keys are in docs/internals/protocol/go.md. */

import { type MemberId, memberIdFromBytes } from '../../base/member-id.js';
import { timeOfRaw } from '../../codec/msgpack-raw.js';
import type { MessageType, RequestType } from '../../index.js';
import { GO_VOTE, LEAF_GO_PING } from '../../messages/message-types.js';

/** The library's own ping. Since v0.32 the response has the key `inc`. */
export const PING: RequestType<unknown, unknown> = { type: 5, schema: undefined, answerSchema: undefined };
export const LEAF_PING: RequestType<unknown, unknown> = { ...PING, type: LEAF_GO_PING };
export const HEARTBEAT: MessageType<unknown> = { type: 65, schema: undefined };
/** An operator has called `ForgetNode`. */
export const FORGET: MessageType<unknown> = { type: 66, schema: undefined };
export const VOTE: RequestType<unknown, unknown> = { type: GO_VOTE, schema: undefined, answerSchema: undefined };
/** Returns a vote. It has the type of the request, but no response. */
export const RELEASE: MessageType<unknown> = { type: GO_VOTE, schema: undefined };

/** A process that claims a term. Votes belong to a process, so a restarted member does not inherit them. */
export interface Claim {
  readonly id: MemberId;
  /** Tells processes with the same id apart. */
  readonly incarnation: number | bigint;
  readonly term: number;
  /** The sender's time, which only orders its own messages. */
  readonly sentAtMs: number;
}

export interface VoteRequest extends Claim {
  /**
   * - `poll`: asks whether a vote would be given, and changes nothing.
   * - `elect`: asks for a vote.
   * - `renew`: the leader asks again. It counts as a heartbeat.
   * - `raise`: the leader asks again, at a higher term.
   * - `release`: the sender no longer uses its votes up to this term.
   */
  readonly kind: 'poll' | 'elect' | 'renew' | 'raise' | 'release';
  /** Members that have just joined, and that the leader does not count yet. */
  readonly newcomers: readonly MemberId[];
}

export interface VoteReply {
  readonly isGranted: boolean;
  /** The term that a candidate must exceed. */
  readonly promised: number;
  /** How many votes a leader needs, according to the voter. */
  readonly quorum: number;
  /** For how long the voter votes for nobody else. */
  readonly leaseMs: number;
  /** After a refusal: when it is worth asking again. */
  readonly waitMs: number;
  /** The voter may not vote yet, because it has just started. */
  readonly isStarting: boolean;
}

/** Go's durations are nanoseconds. */
const NS_PER_MS = 1e6;

/**
 * How far a term may be ahead of the receiver's Unix milliseconds. The limit rises with time, so a higher term is soon
 * valid after any that was accepted. Source: half of the safe integers.
 */
const TERM_AHEAD_MAX = 2 ** 52;

type Fields = Readonly<Record<string, unknown>>;

/** @returns `undefined` if it is malformed. `hasVotes` is false for a leader of the older election. */
export function readHeartbeat(
  id: MemberId,
  data: unknown,
  wallMs: number,
): (Claim & { hasVotes: boolean }) | undefined {
  const { term, ts, i } = (data ?? {}) as Fields;
  const claim = readClaim(id, i, termOf(term, wallMs), timeOf(ts));
  return claim && { ...claim, hasVotes: i !== undefined };
}

/** @returns `undefined` if it is malformed. */
export function readRequest(id: MemberId, data: unknown, wallMs: number): VoteRequest | undefined {
  const { k, t, ts, i, e, l, w } = (data ?? {}) as Fields;
  const vote = e === true ? 'renew' : l === true ? 'raise' : 'elect';
  const kind = (['poll', vote, 'release'] as const)[wholeNumber(k)];
  const claim = readClaim(id, i, termOf(t, wallMs), kind === 'renew' ? timeOf(ts) : 0);
  return kind && claim && { ...claim, kind, newcomers: Array.isArray(w) ? w.flatMap((one) => idOf(one) ?? []) : [] };
}

export function writeRequest({ kind, term, sentAtMs, incarnation }: VoteRequest): Fields {
  const k = kind === 'poll' ? 0 : kind === 'release' ? 2 : 1;
  const e = kind === 'renew';
  return { k, t: term, e, ts: new Date(sentAtMs), i: incarnation, l: e || kind === 'raise' };
}

/** @returns `undefined` if it is malformed. */
export function readReply(data: unknown, wallMs: number): VoteReply | undefined {
  const { g, p, q, l = 0, w = 0, n } = (data ?? {}) as Fields;
  const [promised, quorum] = [termOf(p, wallMs), wholeNumber(q)];
  const [leaseMs, waitMs] = [wholeNumber(l) / NS_PER_MS, wholeNumber(w) / NS_PER_MS];
  if (Number.isNaN(promised + quorum + leaseMs + waitMs)) return undefined;
  return { isGranted: g === true && leaseMs > 0, promised, quorum, leaseMs, waitMs, isStarting: n === true };
}

export function writeReply({ isGranted, promised, quorum, leaseMs, waitMs, isStarting }: VoteReply): Fields {
  const [l, w] = [Math.floor(leaseMs * NS_PER_MS), Math.floor(waitMs * NS_PER_MS)];
  return { g: isGranted, p: promised, q: quorum, l, w, n: isStarting };
}

/** @returns the id of the forgotten member, or `undefined` if the message is malformed. */
export function readForget(data: unknown): MemberId | undefined {
  return idOf((data as Fields | null)?.nid);
}

function readClaim(id: MemberId, i: unknown, term: number, sentAtMs: number): Claim | undefined {
  const incarnation = typeof i === 'bigint' ? i : wholeNumber(i ?? 0);
  return [term, sentAtMs, incarnation].some(Number.isNaN) ? undefined : { id, incarnation, term, sentAtMs };
}

/** NaN: it is no valid term. */
function termOf(value: unknown, wallMs: number): number {
  const term = wholeNumber(value);
  return term <= wallMs + TERM_AHEAD_MAX ? term : Number.NaN;
}

/** NaN: it is negative, too large, or no integer. */
function wholeNumber(value: unknown): number {
  const number = typeof value === 'bigint' ? Number(value) : value;
  return typeof number === 'number' && Number.isSafeInteger(number) && number >= 0 ? number : Number.NaN;
}

/** Reads an id as the Go library's codecs write it: bytes, numbers in JSON, or text from hashicorp's. */
function idOf(value: unknown): MemberId | undefined {
  const bytes = typeof value === 'string' ? new TextEncoder().encode(value) : value;
  if (!(bytes instanceof Uint8Array || Array.isArray(bytes)) || bytes.length !== 16) return undefined;
  return memberIdFromBytes(Uint8Array.from(bytes, wholeNumber));
}

/**
 * Reads a time as the Go library's codecs write it: a date, a string in JSON, or raw bytes from hashicorp's. NaN: it is
 * not a time.
 */
function timeOf(value: unknown): number {
  const time = value instanceof Date ? value : timeOfRaw(value);
  return time ? time.getTime() : Date.parse(typeof value === 'string' ? value : '');
}
