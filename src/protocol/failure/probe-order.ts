/**
 * Chooses the member to probe in each interval. All members sort the ids into a ring, and use the clock to pick the
 * same offset from their own position. If their tables and clocks agree, every member is probed exactly once per
 * interval. Otherwise the targets are in effect random, as in SWIM. Source: simulation, 32 members; a dead one is
 * suspected within 2.5 intervals, or 4.9 with random targets.
 *
 * @source SWIM §4.3 (round-robin probing, which bounds the detection time). The shared offset is our addition.
 */

import type { MemberId } from '../../base/member-id.js';
import { lowerBound } from '../../base/sorted.js';
import type { Context } from '../context.js';
import type { MemberRow } from '../membership/row.js';

interface OrderContext extends Context {
  /** Unix milliseconds at monotonic zero. */
  readonly config: { readonly epochMs: number };
  readonly health: { readonly score: number };
  readonly pings: { canPing(row: MemberRow): boolean };
  readonly prober: { probeNow(row: MemberRow): void };
  catchUp(): void;
}

export class ProbeOrder {
  /** The sorted ids of the other active members, without leaves. */
  #ids: MemberId[] = [];

  constructor(private readonly context: OrderContext) {}

  start(): void {
    const { context } = this;
    const { probeIntervalMs } = context.timing;
    // Start at a random time, so that members do not all probe at once.
    context.schedule(context.random.unit() * probeIntervalMs, () => this.#interval());
  }

  #interval(): void {
    const { health, timing } = this.context;
    this.context.schedule(timing.probeIntervalMs * (1 + health.score), () => this.#interval());
    this.#probeNext();
    this.context.catchUp();
  }

  #probeNext(): void {
    const target = this.#next();
    // Probing a Go peer costs a connection. Go peers send often, so a recent packet from one replaces the probe.
    const { nowMs, prober, self, timing } = this.context;
    const received =
      target?.dialect === 'v1' && target.lastReceivedMs > nowMs - timing.probeIntervalMs && self.state === 'alive';
    if (target && !received) prober.probeNow(target);
  }

  /** The target for this interval. Each member gets a different one, and visits every target once in N intervals. */
  #next(): MemberRow | undefined {
    /**
     * A prime larger than any ring, so that its multiples reach every position. Source: Knuth's multiplier for hashing.
     */
    const STEP = 2_654_435_761;
    const { config, nowMs, pings, timing, self, members } = this.context;
    const { length: size } = this.#ids;
    const own = this.#placeOf(self.id);
    const interval = Math.floor((config.epochMs + nowMs) / timing.probeIntervalMs);
    let suspect: MemberRow | undefined;
    for (let skipped = 0; skipped < size; skipped++) {
      const places = ((interval % size) * (STEP % size) + skipped) % size;
      const row = members.get(this.#ids[(own + places) % size] as MemberId);
      if (!row || !pings.canPing(row)) continue;
      // During flap damping, probes test our link. A crashed member stays suspect then, and would fail every test.
      if (self.state !== 'dead' || row.state === 'alive') return row;
      suspect ??= row;
    }
    return suspect;
  }

  /** Adds a member to the ring or removes it, after its state has changed. */
  changed(id: MemberId, isTarget: boolean): void {
    const at = this.#placeOf(id);
    if ((this.#ids[at] === id) === isTarget) return;
    if (isTarget) this.#ids.splice(at, 0, id);
    else this.#ids.splice(at, 1);
  }

  /** The index of an id in the ring, or where it would be inserted. */
  #placeOf(id: MemberId): number {
    return lowerBound(this.#ids, (other) => other < id);
  }

  /** Replaces the whole ring with these sorted ids. */
  adopt(ids: MemberId[]): void {
    this.#ids = ids;
  }
}
