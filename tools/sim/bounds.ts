/**
 * Worst-case time bounds, derived from the timing preset and the cluster size. Exceeding one violates an invariant.
 * Typical times are far lower, and are reported as figures.
 */
import type { Timing } from '../../src/protocol/config.js';

/** Bounds of one run, in milliseconds. */
export interface Bounds {
  /** The duration of a suspicion without confirmations. */
  suspicionMs: number;
  /** How long after a fault ends a member may still be declared dead because of it. */
  recoveryMs: number;
  /** How long a member may keep reporting itself as dead after its link has flapped. */
  illMs: number;
  /** From a crash until all members have marked the member dead. */
  deathMs: number;
  /** From the end of the last fault until all views are equal. */
  convergenceMs: number;
}

/**
 * The probe intervals within which some member probes a crashed one, except once in a million runs. Each of N − 1
 * members probes it once in N − 1 intervals, so the chance of no probe is e^-14.
 */
const INTERVALS_UNTIL_PROBED = 14;

/** How much slower a member probes at its worst local health, which many failed probes lead to. Source: suspicion.ts. */
const SLOWEST = 9;

/** Probe intervals for local health to recover fully after flapping, tripled because crashed peers do not ack. */
const INTERVALS_UNTIL_WELL = 3 * 44;

/**
 * @param harsh - datagrams are lost, or at least a tenth of the members die. Failed probes then worsen local health.
 *
 * - `suspicionMs`: `suspicionMult × max(1, log10 N) × probeIntervalMs × suspicionMaxMult`
 * - `recoveryMs`: a suspicion that began just before the fault ended, plus two intervals to spread it
 * - `illMs`: a suspicion, plus the time to trust the link again
 * - `deathMs`: the first probe and the suspicion. A member that misses the gossip learns of the death by a sync, which
 *   only starts another suspicion, so that time is added too
 * - `convergenceMs`: that, plus the time to rediscover members believed dead, which are probed one at a time
 */
export function boundsOf(timing: Timing, members: number, harsh: boolean): Bounds {
  const { probeIntervalMs, suspicionMult, suspicionMaxMult, syncIntervalMs, deadProbeIntervalMs, seedRetryMs } = timing;
  const suspicionMs = suspicionMult * Math.max(1, Math.log10(members)) * probeIntervalMs * suspicionMaxMult;
  const probedMs = INTERVALS_UNTIL_PROBED * probeIntervalMs * (harsh ? SLOWEST : 1);
  const deathMs = probedMs + 2 * suspicionMs + 2 * 1.5 * syncIntervalMs;
  return {
    suspicionMs,
    recoveryMs: suspicionMs + 2 * probeIntervalMs,
    illMs: suspicionMs + INTERVALS_UNTIL_WELL * probeIntervalMs,
    deathMs,
    convergenceMs: deathMs + INTERVALS_UNTIL_PROBED * deadProbeIntervalMs + 10 * seedRetryMs,
  };
}
