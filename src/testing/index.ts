/**
 * `isogossip/testing`: clusters in one process. `createTestCluster` tests applications with real
 * members, and `createSimulation` tests the protocol in virtual time.
 */
export type { Packet, PacketSource } from '../protocol/input.js';
export type { Random } from '../protocol/random.js';
export type { MemberRecord } from '../wire/packet.js';
export type { Firewall, FlipFlop, Network, NetworkOptions } from './network.js';
export type {
  Answer,
  Delivery,
  Loss,
  Outcome,
  SeenMember,
  SimulatedGatewayOptions,
  SimulatedLeafOptions,
  SimulatedMemberOptions,
  SimulationEvent,
  SimulationOptions,
} from './options.js';
export { createSimulation, type Simulation } from './simulation.js';
export {
  createTestCluster,
  type TestClientOptions,
  type TestCluster,
  type TestLeafOptions,
  type TestMemberOptions,
} from './test-cluster.js';
export type { TestGatewayOptions } from './test-gateway.js';
export type { Traffic } from './traffic.js';
