/**
 * Tracks which members are healthy: running, on time, and connected both ways to most other running members. This is
 * the ground truth against which the members' views are checked.
 */

import { V1_FROM } from './plan.js';

/** Whether traffic can pass between two members. Flapping links and similar faults go through {@link Health.ail}. */
type Passes = (from: number, to: number) => boolean;

interface Condition {
  up: boolean;
  /** When its process started. */
  upSinceMs: number;
  /** When its last fault ended. Meaningless while it has one. */
  wellSinceMs: number;
  /** The number of its active faults. */
  troubles: number;
  cutOff: boolean;
}

export class Health {
  readonly #conditions = new Map<number, Condition>();
  /** Cached, because it is read often and rarely changes. */
  #up: readonly number[] | undefined;
  /** The number of active faults that affect all members. */
  #common = 0;
  #commonUntilMs = Number.NEGATIVE_INFINITY;
  #divided = false;
  /** Until when a member reported itself as dead. Meanwhile it admits no leaf. */
  readonly #selfDeadUntilMs = new Map<number, number>();
  #sideOf: (member: number) => unknown = (member) => member;

  constructor(
    private readonly now: () => number,
    private readonly passes: Passes,
    /** A leaf's gateway, or all its candidates while it is disconnected. It is as healthy as the best of them. */
    private readonly gatewaysOf: (member: number) => readonly number[] | undefined = () => undefined,
    /** Until when a member's own traffic saturates its uplink, so that its packets are late or dropped. */
    private readonly chokedUntilMs: (member: number) => number = () => Number.NEGATIVE_INFINITY,
  ) {}

  /** Records a process start. @param longAgo - treats it as known to all, with no recent fault. */
  started(member: number, longAgo = false): void {
    const nowMs = longAgo ? Number.NEGATIVE_INFINITY : this.now();
    const before = this.#conditions.get(member);
    const { troubles = 0, cutOff = false } = before ?? {};
    this.#up = undefined;
    this.#selfDeadUntilMs.delete(member);
    this.#conditions.set(member, { up: true, upSinceMs: nowMs, wellSinceMs: nowMs, troubles, cutOff });
    if (this.#divided) this.connectionsChanged(true);
  }

  /** A process ended. */
  ended(member: number): void {
    this.#of(member).up = false;
    this.#up = undefined;
    if (this.#divided) this.connectionsChanged(true);
  }

  /** A member's view of itself has changed. */
  ownStateChanged(member: number, state: string, previous: string): void {
    if (state === 'dead') this.#selfDeadUntilMs.set(member, Number.POSITIVE_INFINITY);
    else if (previous === 'dead') this.#selfDeadUntilMs.set(member, this.now());
  }

  /** Marks members as faulty. @returns a function that ends the fault. */
  ail(members: readonly number[]): () => void {
    for (const member of members) this.#of(member).troubles++;
    if (this.#divided) this.connectionsChanged(true);
    return () => {
      const nowMs = this.now();
      for (const member of members) {
        const condition = this.#of(member);
        condition.troubles--;
        condition.wellSinceMs = nowMs;
      }
      if (this.#divided) this.connectionsChanged(true);
    };
  }

  /** Marks all members as faulty. @returns a function that ends the fault. */
  ailAll(): () => void {
    this.#common++;
    return () => {
      this.#common--;
      this.#commonUntilMs = this.now();
    };
  }

  /**
   * Cuts or partitions have changed.
   * @param divided - whether there are any.
   * @param sideOf - members on the same side reach the same others. Without it, each member is checked separately.
   */
  connectionsChanged(divided: boolean, sideOf: (member: number) => unknown = this.#sideOf): void {
    const nowMs = this.now();
    this.#divided = divided;
    this.#sideOf = sideOf;
    // A member with its own fault may be unreachable at any time.
    const sound = [...this.#conditions]
      .filter(([, { up, troubles }]) => up && troubles === 0)
      .map(([member]) => member);
    const up = this.up();
    const [reachedByNatives, reachedByOthers] = [new Map<unknown, number>(), new Map<unknown, number>()];
    const isNative = (member: number) => member < V1_FROM && !this.gatewaysOf(member);
    const hasSeveralNatives = up.filter(isNative).length > 1;
    const reaches = (member: number) => {
      const all = sound.filter((other) => other !== member && this.passes(member, other) && this.passes(other, member));
      // Go peers and leaves pass no probes on, so they do not connect native servers.
      return isNative(member) && hasSeveralNatives && !all.some(isNative) ? 0 : all.length;
    };
    for (const member of up) {
      // A faulty member does not count itself, so it cannot share its side's cached count.
      const side = this.#of(member).troubles > 0 ? member : sideOf(member);
      const cache = isNative(member) ? reachedByNatives : reachedByOthers;
      const reached = divided ? (cache.get(side) ?? reaches(member)) : up.length;
      cache.set(side, reached);
      const condition = this.#of(member);
      const cutOff = reached * 2 <= up.length - 1;
      if (condition.cutOff && !cutOff) condition.wellSinceMs = nowMs;
      condition.cutOff = cutOff;
    }
  }

  /** The numbers of the running members. */
  up(): readonly number[] {
    this.#up ??= [...this.#conditions].filter(([, { up }]) => up).map(([member]) => member);
    return this.#up;
  }

  isUp(member: number): boolean {
    return this.#conditions.get(member)?.up ?? false;
  }

  /** When a member's process started, or infinity if it is not running. */
  upSinceMs(member: number): number {
    const condition = this.#conditions.get(member);
    return condition?.up ? condition.upSinceMs : Number.POSITIVE_INFINITY;
  }

  /** Since when a member has been healthy, or infinity if it is not. */
  wellSinceMs(member: number): number {
    const condition = this.#conditions.get(member);
    if (!condition?.up || condition.troubles > 0 || condition.cutOff || this.#common > 0)
      return Number.POSITIVE_INFINITY;
    const chokedUntilMs = this.chokedUntilMs(member);
    if (chokedUntilMs > this.now()) return Number.POSITIVE_INFINITY;
    const ownMs = Math.max(condition.wellSinceMs, this.#commonUntilMs, chokedUntilMs);
    const gateways = this.gatewaysOf(member);
    const servesSinceMs = (gateway: number) =>
      Math.max(this.wellSinceMs(gateway), this.#selfDeadUntilMs.get(gateway) ?? Number.NEGATIVE_INFINITY);
    return gateways ? Math.max(ownMs, Math.min(...gateways.map(servesSinceMs))) : ownMs;
  }

  /** Whether a member has been healthy for at least `forMs`. */
  isWell(member: number, forMs = 0): boolean {
    return this.now() - this.wellSinceMs(member) >= forMs;
  }

  #of(member: number): Condition {
    const found = this.#conditions.get(member);
    if (!found) throw new Error(`the run has no member ${member}`);
    return found;
  }
}
