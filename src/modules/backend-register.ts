/** What a backend tells the modules about the members that are registered there. */
import { perMember } from '../cluster/module-host.js';
import type { Cluster } from '../index.js';

/** The members that are registered at a backend. */
export interface Register {
  /** The seed that stands for them. */
  readonly seed: string;
  /** Whether this member has read them, which it cannot while the backend is down. */
  isRead(): boolean;
  /** The addresses of those that run, and are not in this member's cluster. Never rejects. */
  newcomers(): Promise<readonly string[]>;
  /** The cause and the fix, while some of them use the relay and this member does not, or the reverse. */
  mismatch(): string | undefined;
}

/** @returns `undefined` if the member has no backend. */
export function registerOf(cluster: Cluster): Register | undefined {
  return perMember<Register | undefined>(cluster, 'register', () => undefined);
}

/** Gives a member the register of its backend. */
export function setRegister(cluster: Cluster, register: Register): void {
  perMember(cluster, 'register', () => register);
}
