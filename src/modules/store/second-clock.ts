/**
 * The time according to others: the backend, or else the slowest full replica. A value is erased only when it has
 * expired by this clock too, so one wrong clock erases nothing. Readings advance with our monotonic clock, and stay
 * valid when their source has gone. Leaves do not count, because they may follow their gateway's clock.
 */
export class SecondClock {
  /** Wall clocks minus our monotonic clock. */
  #backendMs: number | undefined;
  readonly #replicasMs = new Map<string, number>();

  get hasBackend(): boolean {
    return this.#backendMs !== undefined;
  }

  onBackend(unixMs: number, nowMs: number): void {
    this.#backendMs = unixMs - nowMs;
  }

  /** @param present - the full members that are alive. */
  onReplica(member: string, unixMs: number, nowMs: number, present: ReadonlySet<string>): void {
    for (const other of this.#replicasMs.keys()) if (!present.has(other)) this.#replicasMs.delete(other);
    this.#replicasMs.set(member, unixMs - nowMs);
  }

  /** Returns `undefined` before the first reading. */
  unixMs(nowMs: number): number | undefined {
    if (this.#backendMs !== undefined) return nowMs + this.#backendMs;
    return this.#replicasMs.size > 0 ? nowMs + Math.min(...this.#replicasMs.values()) : undefined;
  }
}
