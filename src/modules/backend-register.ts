/** What a backend tells the modules about the members that are registered there. */
import { perMember } from '../cluster/module-host.js';
import type { Cluster } from '../index.js';

/** The members that are registered at a backend. */
export interface Register {
  /** The seed that stands for them. */
  readonly seed: string;
  /** The addresses of those that run, and are not in this member's cluster. Never rejects. */
  newcomers(): Promise<readonly string[]>;
}

/** @returns `undefined` if the member has no backend. */
export function registerOf(cluster: Cluster): Register | undefined {
  return perMember<Register | undefined>(cluster, 'register', () => undefined);
}

/** Gives a member the register of its backend. */
export function setRegister(cluster: Cluster, register: Register): void {
  perMember(cluster, 'register', () => register);
}
