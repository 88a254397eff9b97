/**
 * `isogossip/testing`: simulates whole clusters in one process and in virtual time, for testing
 * applications and the protocol.
 */
export type { Packet, PacketSource } from '../protocol/input.js';
export type { Random } from '../protocol/random.js';
export type { MemberRecord } from '../wire/packet.js';
export type { Firewall, FlipFlop, Network, NetworkOptions } from './network.js';
export type {
  Answer,
  Delivery,
  Outcome,
  SeenMember,
  SimulatedGatewayOptions,
  SimulatedLeafOptions,
  SimulatedMemberOptions,
  SimulationEvent,
  SimulationOptions,
} from './options.js';
export { createSimulation, type Simulation } from './simulation.js';
export type { Traffic } from './traffic.js';
