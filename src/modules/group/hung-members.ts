/**
 * The members of a group whose requests time out although they respond to probes. Two timeouts in a row pause a member,
 * and a response ends that. Each member has a cost, and the next one with the lowest cost gets the call:
 *
 * | the member                             | while the others keep up | while one of them has an overdue call |
 * |----------------------------------------|--------------------------|---------------------------------------|
 * | is not paused                          | 0                        | its open calls                        |
 * | is paused                              | its open calls + 1       | its open calls + 1                    |
 * | has waited out its pause, and is idle  | 0, so it gets one call   | 1                                     |
 *
 * With nobody paused, all costs are 0, which is round-robin. A handler that throws at once has no open calls, and would
 * attract all of them. So its exceptions count as open calls, until it responds or for one timeout: if it were spared for
 * longer, a short fault would overload the others. That time doubles while it keeps throwing, up to the length of a pause.
 */
import type { Clock } from '../../base/clock.js';
import type { Member, MemberId } from '../../index.js';
import type { OpenCalls } from './open-calls.js';

/** The pause is the longer of these. Source: guess, so that a caller waits for a sixth of its time at most. */
const PAUSE_MS_MIN = 5000;
const PAUSE_TIMEOUTS = 5;
/** A quiet caller has no call to test a member with after its pause. Source: the same as for failing requests. */
const REPORTED_MS = 60_000;

interface Pause {
  /** The request that timed out last, and when. */
  readonly request: string;
  readonly atMs: number;
  readonly untilMs: number;
}

interface Exceptions {
  count: number;
  /** For how long they count, and until when. */
  readonly forMs: number;
  readonly untilMs: number;
}

const free = (): number => 0;
const pauseMs = (timeoutMs: number): number => Math.max(PAUSE_MS_MIN, PAUSE_TIMEOUTS * timeoutMs);

export class HungMembers {
  readonly #timedOut = new Set<MemberId>();
  readonly #paused = new Map<MemberId, Pause>();
  readonly #exceptions = new Map<MemberId, Exceptions>();

  /** @param open - has only members with open calls, also those that are no longer in the group. */
  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly members: ReadonlyMap<MemberId, Member>,
    private readonly open: ReadonlyMap<MemberId, OpenCalls>,
  ) {}

  timedOut(id: MemberId, request: string, timeoutMs: number): void {
    if (!this.members.has(id)) return;
    const atMs = this.clock.now();
    const untilMs = atMs + pauseMs(timeoutMs);
    if (this.#timedOut.has(id)) this.#paused.set(id, { request, atMs, untilMs });
    else this.#timedOut.add(id);
  }

  threw(id: MemberId, timeoutMs: number): void {
    if (!this.members.has(id)) return;
    const nowMs = this.clock.now();
    const exceptions = this.#exceptions.get(id);
    if (exceptions && nowMs < exceptions.untilMs) exceptions.count++;
    else {
      const forMs = exceptions ? Math.min(2 * exceptions.forMs, pauseMs(timeoutMs)) : timeoutMs;
      this.#exceptions.set(id, { count: 1, forMs, untilMs: nowMs + forMs });
    }
  }

  /** Its handler has responded in time, or it has left the group. */
  forget(id: MemberId): void {
    this.#timedOut.delete(id);
    this.#paused.delete(id);
    this.#exceptions.delete(id);
  }

  /** @returns the present cost of a call to each member. */
  costs(): (id: MemberId) => number {
    if (this.#paused.size === 0) return free;
    const nowMs = this.clock.now();
    const othersKeepUp = this.#othersKeepUp(nowMs);
    return (id) => {
      const pause = this.#paused.get(id);
      if (othersKeepUp && !(pause && this.#holds(id, pause, nowMs))) return 0;
      const exceptions = this.#exceptions.get(id);
      const open = (this.open.get(id)?.size ?? 0) + (exceptions && nowMs < exceptions.untilMs ? exceptions.count : 0);
      return pause ? open + 1 : open;
    };
  }

  /** The paused members, for `doctor`. */
  avoided(): { readonly member: MemberId; readonly request: string }[] {
    const nowMs = this.clock.now();
    return [...this.#paused].flatMap(([member, pause]) =>
      this.#holds(member, pause, nowMs) || nowMs - pause.atMs < REPORTED_MS ? { member, request: pause.request } : [],
    );
  }

  /** After its time has passed, a pause still allows only one call at a time. */
  #holds(id: MemberId, { untilMs }: Pause, nowMs: number): boolean {
    return nowMs < untilMs || this.open.has(id);
  }

  #othersKeepUp(nowMs: number): boolean {
    for (const [id, calls] of this.open)
      if (!this.#paused.has(id) && this.members.has(id) && calls.hasOverdue(nowMs)) return false;
    return true;
  }
}
