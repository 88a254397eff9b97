/** `isogossip/election`: leader election among a set of voters, with leases and fencing tokens. */
export type { AutomaticVoters, QuorumStorage, RecoverOptions } from '../quorum/index.js';
export {
  createElection,
  type Election,
  type ElectionEvents,
  type ElectionOptions,
  type Leader,
  type Lease,
} from './election.js';
