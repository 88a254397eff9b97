/**
 * `isogossip/quorum`: replicates your own state machine across a set of voters using Raft.
 * Elections and locks are built on it.
 */
export type { ProposeOptions, Quorum, QuorumEvents } from './api.js';
export type { Leadership, ReplicatedMachine } from './machine.js';
export type { AcceptsEach, AutomaticVoters, QuorumOptions, QuorumStorage, RecoverOptions } from './options.js';
export { createQuorum } from './quorum.js';
export { recoverQuorum } from './recover.js';
