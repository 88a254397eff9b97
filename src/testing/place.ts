/** A member's end of the simulated network. */
import type { PacketSource } from '../protocol/input.js';
import type { Traffic } from './traffic.js';

/** A machine that is on or off, and the process on it that runs a member. */
export interface Place {
  readonly index: number;
  readonly traffic: Traffic;
  /** `killed`: the machine refuses connections to the dead process. `silent`: the machine is off as well. */
  process: 'running' | 'killed' | 'silent';
  /** Counts restarts: a frame for an earlier process does not reach the next one. */
  life: number;
  /** Takes one frame. `answer` is there when the sender waits on the same connection; it is called once. */
  receive(frame: Uint8Array, source: PacketSource, answer?: (frame: Uint8Array | undefined) => void): void;
  /** Calls `run` when the receive buffer has accepted the frames so far. Absent: the buffer has no limit. */
  whenAccepted?(run: () => void): void;
  /** Takes a frame that the network has damaged. The member must refuse it. */
  refuse(frame: Uint8Array): void;
  disconnected(address: string): void;
}
