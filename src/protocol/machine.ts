/**
 * The base class of the member's and the leaf's state machines. It holds the time, the HLC (base/hlc.ts), timers,
 * counters and effects.
 */

import type { CounterName } from '../base/core-metrics.js';
import { shorten } from '../base/errors.js';
import { Hlc, type HlcTime } from '../base/hlc.js';
import type { Limits } from '../base/limits.js';
import type { MemberId } from '../base/member-id.js';
import type { MachineConfig, Timing } from './config.js';
import type { Effect, VisibleState } from './effect.js';
import { History } from './history.js';
import type { Incidents } from './incidents.js';
import type { Input, Packet } from './input.js';
import { Arrivals } from './membership/arrivals.js';
import type { KnownMember } from './membership/row.js';
import { Capacity } from './requests/capacity.js';
import type { Requests } from './requests/requests.js';
import { type Timer, Timers } from './timers.js';
import type { WallClock } from './wall-clock.js';

/**
 * Drops that are normal when processes restart or a path fails. They are logged as `info`, because they need no action.
 */
const EVERYDAY: readonly string[] = [
  'acksFromOthers',
  'joinersUnreachable',
  'messagesNotSent',
  'messagesTooOld',
  'ownPackets',
  'packetsForOthers',
  'replays',
  'repliesNobodyAskedFor',
  'requestsWithoutHandler',
  'unknownSenders',
  'transport.brokenConnections',
  'transport.silentConnections',
  'transport.slowConnections',
  'transport.stalledConnections',
];

/** The part of the wall clock that a machine uses. */
export type Wall = Pick<WallClock, 'epochMs' | 'agrees' | 'observe'>;

export abstract class Machine {
  /** The members that the machine knows, itself included. */
  abstract readonly members: {
    readonly self: KnownMember;
    /** Increases with every change that the application can see in a row, or in the set of rows. */
    readonly edits: number;
    get(id: MemberId): KnownMember | undefined;
    all(): IterableIterator<KnownMember>;
    /** Records that a fresh packet, which cannot be a replay, arrived from a member. */
    markReceived(id: MemberId): void;
  };
  /** `unit`: a real number in [0, 1). */
  abstract readonly random: { unit(): number };
  abstract readonly wall: Wall;
  abstract readonly requests: Requests;
  readonly hlc: Hlc;
  readonly history: History;
  readonly capacity: Record<'outgoing' | 'incoming' | 'refused', Capacity>;
  readonly incidents: Pick<Incidents, 'open'> = { open: [] };
  /** Monotonic time of the input being handled. */
  nowMs: number;
  /** We have left the cluster, so the machine ignores inputs and sends nothing. */
  left = false;
  readonly timers = new Timers();
  readonly arrivals: Arrivals = new Arrivals(this);
  readonly #counters = new Map<string, number>();
  readonly #droppedMs = new Map<string, number>();
  #effects: Effect[] = [];

  constructor(
    readonly config: MachineConfig,
    nowMs: number,
  ) {
    this.nowMs = nowMs;
    this.hlc = new Hlc(config.epochMs);
    this.history = new History(this);
    this.capacity = {
      outgoing: new Capacity(this, 'pendingRequestsMax'),
      incoming: new Capacity(this, 'incomingRequestsMax'),
      refused: new Capacity(this, 'pendingRequestsMax'),
    };
  }

  /** Addresses at which we may find the cluster after a restart. */
  abstract contactPoints(): readonly string[];

  protected abstract route(input: Input): void;
  /**
   * Called when this process was paused: a timer fired far too late, or the wall clock jumped. Members that seemed
   * silent may be healthy.
   * @param setMs - how far the wall clock has moved ahead of the monotonic clock since the last input.
   */
  protected abstract woke(setMs: number): void;
  /** Whether this input leaves overdue timers to the next tick. */
  protected leavesTimers(_input: Input): boolean {
    return false;
  }
  /**
   * Called while our time differs from the wall clock. A leaf follows its gateway instead.
   * @param _passedMs - since the last input.
   */
  followWall(_passedMs: number): void {}
  /**
   * Sends one packet to a member. `ref`: the application's call, which settles when the transport has accepted the
   * packet.
   */
  abstract send(to: KnownMember, packet: Packet, reliable: boolean, ref?: number): void;

  get timing(): Timing {
    return this.config.timing;
  }

  get limits(): Limits {
    return this.config.limits;
  }

  mint(): HlcTime {
    return this.hlc.now(this.nowMs);
  }

  get self(): KnownMember {
    return this.members.self;
  }

  /** When the machine needs its next tick, in monotonic milliseconds. */
  get wakeAtMs(): number {
    return this.left ? Number.POSITIVE_INFINITY : this.timers.nextMs;
  }

  /**
   * Handles one input, and runs the timers that are due. `ShortPath.handle` mirrors the start of this method, up to
   * the routing, so change both together.
   * @param nowMs - monotonic milliseconds, never less than before.
   * @param epochMs - Unix milliseconds at monotonic zero, according to the wall clock now. Default: unchanged.
   * @returns the effects, in order. The array belongs to the caller.
   */
  handle(input: Input, nowMs: number, epochMs = this.wall.epochMs): Effect[] {
    const passedMs = nowMs - this.nowMs;
    const setMs = epochMs - this.wall.epochMs;
    this.nowMs = nowMs;
    this.wall.epochMs = epochMs;
    const lateMs = nowMs - this.timers.nextMs;
    const leavesTimers = lateMs > 0 && this.leavesTimers(input);
    // @source Lifeguard's slow message processing
    if (Math.max(leavesTimers ? 0 : lateMs, setMs) >= this.timing.probeIntervalMs) this.woke(setMs);
    if (!this.wall.agrees) this.followWall(passedMs);
    if (input.type === 'show-senders') this.arrivals.showSenders();
    if (!this.left) this.route(input);
    while (!this.left && !leavesTimers) {
      const run = this.timers.takeDue(nowMs);
      if (!run) break;
      run();
    }
    return this.takeEffects();
  }

  /** The effects since the last call, in order. The array belongs to the caller. */
  takeEffects(): Effect[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  /** Handles a response as if it came from the application. */
  respond(reply: Extract<Input, { type: 'reply' }>): void {
    this.route(reply);
  }

  emit(effect: Effect): void {
    if (!this.arrivals.takes(effect)) this.#effects.push(effect);
  }

  /** @param requested - the application caused the change. */
  emitState(row: KnownMember, state: VisibleState, previous: VisibleState, requested?: boolean): void {
    this.emit({ type: 'change', change: { kind: 'state', row, state, previous, asked: requested } });
  }

  schedule(delayMs: number, run: () => void): Timer {
    return this.timers.schedule(this.nowMs + Math.max(0, delayMs), run);
  }

  /**
   * How far the times of two members may differ: each clock may be wrong by `clockDriftMaxMs`, in opposite directions.
   */
  get apartMaxMs(): number {
    return 2 * this.timing.clockDriftMaxMs;
  }

  /** Whether a timestamp is too far in our future to accept. A leaf does not check, because its gateway already has. */
  tooFarAhead(_time: HlcTime): boolean {
    return false;
  }

  count(name: CounterName, by = 1): void {
    this.#counters.set(name, (this.#counters.get(name) ?? 0) + by);
  }

  /** Counts dropped input. Logs the first occurrence of each name, and the first after a long pause. */
  drop(name: CounterName, detail: string, message?: string): void {
    /** The length of that pause. Source: guess, longer than the intervals of periodic packets. */
    const OVER_MS = 30 * 60_000;
    if (this.nowMs - (this.#droppedMs.get(name) ?? Number.NEGATIVE_INFINITY) > OVER_MS) {
      this.emit({
        type: 'log',
        level: EVERYDAY.includes(name) ? 'info' : 'warn',
        message: message ?? `dropped: ${name}`,
        fields: { counter: name, detail: shorten(detail) },
      });
    }
    this.#droppedMs.set(name, this.nowMs);
    this.count(name);
  }

  /**
   * Checks an invariant that only a bug of ours can break, and no input. A failure is counted and logged, and execution
   * continues. In our own tests, `test/support/assertions.ts` also fails the test.
   */
  assert(holds: boolean, invariant: string): void {
    if (!holds) this.drop('assertionsFailed', invariant);
  }

  counted(name: string): number {
    return this.#counters.get(name) ?? 0;
  }

  /** All counters, and the sizes of everything that can grow. */
  stats(): Record<string, number> {
    return Object.assign(Object.fromEntries([...this.#counters].sort()), this.sizes());
  }

  sizes(): Record<string, number> {
    return {
      historySize: this.history.size,
      requestsPending: this.requests.pending,
      requestsIncoming: this.requests.incoming,
    };
  }
}
