/** Keeps the faults that an operator must act upon, from the moment they are certain until they are over. Each begins with one warning. */

import type { MemberId } from '../base/member-id.js';
import type { PartEffect } from './context.js';

/**
 * `connections-lost`: a member answers datagrams, but connections to it are refused or get no answer.
 * `datagrams-lost`: a member answers by connections, but datagrams to it, or its answers, are lost.
 * `large-packets-lost`: a member answers, but of what connections carry to it large packets are lost.
 * `path-lost`: a member answers other members, but not this one.
 */
export type IncidentCode = 'connections-lost' | 'datagrams-lost' | 'large-packets-lost' | 'path-lost';

/** A fault that lasts. */
export interface Incident {
  readonly code: IncidentCode;
  /** The member that it concerns, if it is one. */
  readonly member?: MemberId;
  /** What is wrong and what to check, in a sentence. */
  readonly message: string;
}

/** So many incidents of one code are logged as warnings at a time. Further ones have the same cause, and are logged as `info`. Source: guess. */
const WARNINGS = 3;

export class Incidents {
  readonly #open = new Map<string, Incident>();

  constructor(private readonly emit: (effect: PartEffect) => void) {}

  get open(): Incident[] {
    return [...this.#open.values()];
  }

  /** Begins an incident, unless it has begun. */
  begin(incident: Incident): void {
    const key = keyOf(incident.code, incident.member);
    if (this.#open.has(key)) return;
    const alike = this.open.filter(({ code }) => code === incident.code).length;
    this.#open.set(key, incident);
    this.#log(alike < WARNINGS ? 'warn' : 'info', incident.message, incident);
  }

  /** Ends an incident, if there is one: the fault is over, or its member is gone. */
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
