/** The status that members of a quorum with automatic voters exchange, and its check. */
import type { Configuration } from '../log.js';
import {
  fits,
  isConfiguration,
  isCount,
  isFlag,
  isList,
  isOptional,
  isText,
  isTime,
  type Reader,
} from '../messages.js';

/** Identifies one quorum among all that were founded or recovered under a name. */
export interface Origin {
  readonly id: string;
  /** The id of the founded quorum from which this one was recovered, or its own. */
  readonly root: string;
  /** The number of recoveries since the founding. */
  readonly generation: number;
  /** Its first term. */
  readonly since: number;
}

/** The end of a log, and the voters at that point. */
export interface View {
  readonly term: number;
  readonly index: number;
  readonly configuration: Configuration;
}

/** The part of a member's state that the others need. Requests and responses both carry it. */
export interface Status {
  /** Differs between processes with the same member id. After an `@` it has the transport's `socketId`, if any. */
  readonly boot: string;
  /** A `candidate` has the tag, and can be made a voter. */
  readonly role: 'candidate' | 'leaving' | 'client';
  /** Whether it may lead. */
  readonly eligible: boolean;
  /** The quorum that it knows. */
  readonly origin?: Origin | undefined;
  /** The id of a quorum whose last voter has left. */
  readonly ended?: string | undefined;
  /** In a request: the sender tries to found or recover a quorum. In a response: nobody else may do so now. */
  readonly founding: boolean;
  /** For this long nothing may be granted, because leases of an earlier quorum may be running. */
  readonly holdMs: number;
  /** The longest lease that it knows of. */
  readonly longestMs: number;
  /** The leader's term must be at least this, which is above the tokens of a quorum that has stopped. */
  readonly floor: number;
  /** The term of its replica, and the leader of that term. */
  readonly term: number;
  readonly leader?: string | undefined;
  /** The end of its own log, and the latest that it has heard of. */
  readonly own?: View | undefined;
  readonly view?: View | undefined;
  /** From a leader whose voters are committed: the replicas that must not exit yet. */
  readonly needs?: readonly string[] | undefined;
  /** How long it has had the quorum open. */
  readonly ageMs: number;
  /** The longest lease that it may grant itself. `longestMs` includes those of other members. */
  readonly grantsMs: number;
  /** It is `leaving` but still finishes its work, so it can be the last voter. */
  readonly drains?: boolean | undefined;
  /** Its quorum has lost its majority. */
  readonly lost?: boolean | undefined;
  /** It recovers a lost quorum when it has proof. */
  readonly recovers?: boolean | undefined;
  /** The replica ids of voters that are proven to have stopped. */
  readonly gone?: readonly string[] | undefined;
}

/**
 * The result of a status request. `none`: the member has no quorum of this name open. `fixed`: it
 * has one with a fixed voter list. `silent`: it did not respond.
 */
export type Reply = Status | 'none' | 'fixed' | 'silent';

/** The replica id of a member. It changes with each recovery, because the replica starts empty. */
export function replicaId(name: string, boot: string, { generation }: Origin): string {
  return `${name}#${boot}.${generation}`;
}

/** The `boot` within a replica id. */
export function bootOf(id: string): string {
  return id.slice(id.lastIndexOf('#') + 1, id.lastIndexOf('.'));
}

/** The `socketId` within a `boot`. Every member that knows a voter's id thereby knows its socket. */
export function socketOf(boot: string): string | undefined {
  return boot.split('@')[1];
}

/**
 * Whether quorum `a` continues when it meets `b` and both or neither work: the more often recovered
 * one, and then the older one. The order is total, so two quorums never both stop.
 */
export function outranks(a: Origin, b: Origin): boolean {
  if (a.generation !== b.generation) return a.generation > b.generation;
  return a.since === b.since ? a.id < b.id : a.since < b.since;
}

/** Whether log `a` is more up to date than `b`. */
export function isLater(a: View | undefined, b: View | undefined): boolean {
  if (!a || !b) return a !== undefined;
  return a.term === b.term ? a.index > b.index : a.term > b.term;
}

const ORIGIN = { id: isText, root: isText, generation: isCount, since: isCount };
const VIEW = { term: isCount, index: isCount, configuration: isConfiguration };
export const isOrigin: Reader<Origin> = (value): value is Origin => fits(value, ORIGIN);
const isView: Reader<View> = (value): value is View => fits(value, VIEW);
/** Source: twice the longest lease or session, and a margin. */
export const isDuration: Reader<number> = (value): value is number => isTime(value) && value >= 0 && value <= 2e6;
const STATUS = {
  boot: isText,
  role: (value: unknown): value is string => value === 'candidate' || value === 'leaving' || value === 'client',
  eligible: isFlag,
  origin: isOptional(isOrigin),
  ended: isOptional(isText),
  founding: isFlag,
  holdMs: isDuration,
  longestMs: isDuration,
  floor: isCount,
  term: isCount,
  leader: isOptional(isText),
  own: isOptional(isView),
  view: isOptional(isView),
  needs: isOptional(isList(isText)),
  ageMs: isCount,
  grantsMs: isDuration,
  drains: isOptional(isFlag),
  lost: isOptional(isFlag),
  recovers: isOptional(isFlag),
  gone: isOptional(isList(isText)),
};

/** Whether a value from the network is a status. */
export function isStatus(value: unknown): value is Status {
  return fits(value, STATUS);
}
