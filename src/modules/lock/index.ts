/**
 * `isogossip/lock`: distributed locks, granted by a majority of voters or by a backend. Each
 * acquisition returns a fencing token that is higher than all earlier ones.
 */
export type { AutomaticVoters, RecoverOptions } from '../quorum/index.js';
export { LOCK_LIMITS } from './commands.js';
export { type BackendLocksOptions, createLocks, type LocksOptions } from './create-locks.js';
export type { HeldLock, Lock } from './lock.js';
export type { AcquireOptions, Locks } from './locks.js';
