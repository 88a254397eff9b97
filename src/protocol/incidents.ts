/**
 * Tracks faults that an operator must fix, from when they are certain until they end. Each is logged once when it
 * begins.
 */

import type { MemberId } from '../base/member-id.js';
import type { PartEffect } from './context.js';

/**
 * `connections-lost`: a member responds over UDP, but connections to it are refused or time out.
 * `datagrams-lost`: a member responds over connections, but datagrams to or from it are lost.
 * `large-packets-lost`: a member responds, but large packets on connections to it are lost.
 * `path-lost`: a member responds to other members, but not to this one.
 */
export type IncidentCode = 'connections-lost' | 'datagrams-lost' | 'large-packets-lost' | 'path-lost';

/** An ongoing fault. */
export interface Incident {
  readonly code: IncidentCode;
  /** The affected member, if the fault concerns a single one. */
  readonly member?: MemberId;
  /** What is wrong and what to check, in a sentence. */
  readonly message: string;
}

/**
 * How many open incidents of one code are logged as warnings. Further ones have the same cause, and are logged as
 * `info`. Source: guess.
 */
const WARNINGS = 3;

export class Incidents {
  readonly #open = new Map<string, Incident>();

  constructor(private readonly emit: (effect: PartEffect) => void) {}

  get open(): Incident[] {
    return [...this.#open.values()];
  }

  /** Opens an incident, unless it is already open. */
  begin(incident: Incident): void {
    const key = keyOf(incident.code, incident.member);
    if (this.#open.has(key)) return;
    const alike = this.open.filter(({ code }) => code === incident.code).length;
    this.#open.set(key, incident);
    this.#log(alike < WARNINGS ? 'warn' : 'info', incident.message, incident);
  }

  /** Closes an incident if it is open, because the fault has ended or its member is gone. */
  end(code: IncidentCode, member?: MemberId): void {
    const key = keyOf(code, member);
    const incident = this.#open.get(key);
    if (incident && this.#open.delete(key)) this.#log('info', `resolved: ${incident.message}`, incident);
  }

  #log(level: 'info' | 'warn', message: string, { code, member }: Incident): void {
    this.emit({ type: 'log', level, message, fields: { code, ...(member && { member }) } });
  }
}

function keyOf(code: IncidentCode, member = ''): string {
  return `${code} ${member}`;
}
