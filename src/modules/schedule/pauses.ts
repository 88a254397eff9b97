/** Remembers the schedules that the application has closed, so that one that starts again skips its pause. */
export class Pauses {
  readonly #byName = new Map<string, { closedMs?: number; lastFiringMs: number }>();

  /** @param namesMax - beyond this, the schedule that was closed longest ago is forgotten. */
  constructor(private readonly namesMax: number) {}

  begin(name: string, closedMs: number): void {
    const lastFiringMs = this.#byName.get(name)?.lastFiringMs ?? Number.NEGATIVE_INFINITY;
    this.#byName.delete(name);
    this.#byName.set(name, { closedMs, lastFiringMs });
    if (this.#byName.size > this.namesMax) this.#byName.delete(this.#byName.keys().next().value as string);
  }

  /**
   * @param previousMs - the schedule's last firing before now.
   * @returns its last firing that fell in this pause or an earlier one.
   */
  end(name: string, previousMs: number): number {
    const pause = this.#byName.get(name);
    if (!pause) return Number.NEGATIVE_INFINITY;
    const lastFiringMs = pause.closedMs !== undefined && previousMs >= pause.closedMs ? previousMs : pause.lastFiringMs;
    this.#byName.set(name, { lastFiringMs });
    return lastFiringMs;
  }
}
