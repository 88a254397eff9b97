/** A member's end of the simulated network. */
import type { PacketSource } from '../protocol/input.js';
import type { Traffic } from './traffic.js';

/** A simulated host, and the process on it that runs a member. */
export interface Place {
  readonly index: number;
  readonly traffic: Traffic;
  /** `killed`: the machine refuses connections to the dead process. `silent`: the machine is off as well. */
  process: 'running' | 'killed' | 'silent';
  /** Counts restarts: a frame for an earlier process does not reach the next one. */
  life: number;
  /** Receives one frame. `respond` is passed if the sender awaits a response on the same connection. Call it once. */
  receive(frame: Uint8Array, source: PacketSource, respond?: (frame: Uint8Array | undefined) => void): void;
  /** Calls `run` when the receive buffer has accepted the frames so far. Absent: the buffer has no limit. */
  whenAccepted?(run: () => void): void;
  /** Receives a corrupted frame, which the member must reject. */
  refuse(frame: Uint8Array): void;
  disconnected(address: string): void;
}
