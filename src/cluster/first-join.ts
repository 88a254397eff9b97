/**
 * Holds the calls that a full member makes during its first join, and runs them in order when that
 * join has succeeded, failed or timed out. It happens once: later calls never wait. A leaf's outbox
 * does the same for leaves.
 */
import { whenAborted } from '../base/drive.js';
import { abortError, GossipError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type { MemberId } from '../base/member-id.js';
import { isModuleType } from '../messages/message-types.js';
import type { Input } from '../protocol/input.js';
import type { Machine } from '../protocol/machine.js';
import type { Core } from '../protocol/member.js';
import { isActive } from '../protocol/membership/row.js';
import { decodeValue } from '../wire/env.js';
import { CutOffWarning } from './cut-off-warning.js';
import type { ResolvedClusterOptions } from './options.js';

type Broadcast = Extract<Input, { type: 'broadcast' }>;

interface Owner {
  readonly options: ResolvedClusterOptions;
  readonly core: Machine & { readonly seeds?: { readonly isFirstJoin: boolean; readonly hasMet: boolean } };
  readonly logger: Logger;
  readonly status: { readonly connection: string };
  readonly server: { readonly seedCheck: { readonly refusal: string | undefined } } | undefined;
  readonly closing: AbortSignal;
  broadcast(input: Broadcast): Promise<void>;
  encode(data: unknown): Uint8Array;
}

/** What ends the wait of one call early. */
export interface Deadline {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The size charged for a call beside its data. Source: guess, so that about 100,000 small calls fit. */
const CALL_BYTES = 128;
/** `joinTimeoutMs` passes in this many timers, so that a pause of this process uses up only one. */
const STEPS = 10;

export class FirstJoin {
  readonly #calls = new Set<() => void>();
  readonly #listeners: (() => void)[] = [];
  readonly #warned = new Set<string>();
  readonly #cutOff: CutOffWarning;
  #bytes = 0;
  /** The calls that reached nobody, and that `leave()` has not reported. */
  #lostCalls = 0;
  #isOver = false;
  #cancelTimer: (() => void) | undefined;

  constructor(private readonly owner: Owner) {
    this.#cutOff = new CutOffWarning(owner.core as Core, owner.logger);
    owner.closing.addEventListener('abort', () => {
      this.#end();
      this.#cutOff.check();
    });
  }

  /** Whether calls wait now. */
  get isRunning(): boolean {
    return !this.#isOver && (this.#calls.size > 0 || this.owner.core.seeds?.isFirstJoin === true);
  }

  /** Whether a message or request of the application must wait: its receiver is unknown, or earlier calls wait. */
  delays(to: MemberId, messageType: number): boolean {
    if (!this.isRunning || isModuleType(messageType)) return false;
    const { members, self } = this.owner.core;
    return !members.get(to) || (this.#calls.size > 0 && to !== self.id);
  }

  /** Calls a listener when calls stop waiting. */
  onEnd(listener: () => void): void {
    if (!this.#isOver) this.#listeners.push(listener);
  }

  /**
   * Runs a call after the join; `leave()` waits for that. Call it only while {@link isRunning}.
   * @param run - gets a copy of `data`, which the caller may change meanwhile, and what is left of `timeoutMs`.
   * @returns its result. It rejects with `ERR_OVERLOADED`, `ERR_TIMEOUT` or `ERR_ABORTED` if the call never ran.
   */
  async defer<Data, T>(
    data: Data,
    run: (data: Data, rest: Deadline) => T | Promise<T>,
    deadline: Deadline = {},
  ): Promise<T> {
    const encoded = this.owner.encode(data);
    return this.hold(encoded.length, (rest) => run(decodeValue(encoded, this.owner.options) as Data, rest), deadline);
  }

  /** As {@link defer}, for a call whose data is already encoded. */
  hold<T>(
    dataBytes: number,
    run: (rest: Deadline) => T | Promise<T>,
    { signal, timeoutMs }: Deadline = {},
  ): Promise<T> {
    const { clock, limits } = this.owner.options;
    const bytes = dataBytes + CALL_BYTES;
    const startMs = clock.now();
    return new Promise((resolve, reject) => {
      if (signal?.aborted) throw abortError(signal);
      if (this.#bytes + bytes > limits.broadcastQueueBytesMax) {
        const why = 'too many calls wait for the first join (limits.broadcastQueueBytesMax); await each call';
        throw new GossipError('ERR_OVERLOADED', why);
      }
      const end = (error?: GossipError) => {
        this.#calls.delete(end);
        this.#bytes -= bytes;
        stopTimer?.();
        stopSignal?.();
        try {
          if (error) throw error;
          resolve(run({ signal, timeoutMs: timeoutMs && Math.max(1, Math.ceil(startMs + timeoutMs - clock.now())) }));
        } catch (failure) {
          reject(failure);
        }
      };
      const late = () => end(new GossipError('ERR_TIMEOUT', `this member did not join within ${timeoutMs} ms`));
      const stopTimer = timeoutMs === undefined ? undefined : clock.schedule(timeoutMs, late);
      const stopSignal = signal && whenAborted(signal, () => end(abortError(signal)));
      this.#calls.add(end);
      this.#bytes += bytes;
      if (!this.#cancelTimer) this.#countDown(STEPS);
    });
  }

  #countDown(steps: number): void {
    const { clock, timing } = this.owner.options;
    if (steps === 0) this.#end();
    else this.#cancelTimer = clock.schedule(timing.joinTimeoutMs / STEPS, () => this.#countDown(steps - 1));
  }

  /** Sends a broadcast, after the join if that is running. */
  broadcast(input: Broadcast): Promise<void> {
    const { owner } = this;
    if (isModuleType(input.messageType)) return owner.broadcast(input);
    if (!this.isRunning) {
      this.warnIfAlone('broadcast()');
      return owner.broadcast(input);
    }
    let hasRun = false;
    const sent = this.hold(input.payload.length, () => {
      hasRun = true;
      this.warnIfAlone('broadcast()', true);
      return owner.broadcast(input);
    });
    // The caller need not await it.
    sent.catch((error) => hasRun || owner.core.drop('broadcastsRefused', error.message));
    return sent;
  }

  /**
   * Reports a call that succeeds although this member has not found its cluster. Each kind of call is logged once.
   * @param hasWaited - it waited for the join, so it was meant for others even if this is the first member.
   */
  warnIfAlone(call: string, hasWaited = false): void {
    const { core, logger, status } = this.owner;
    if (!hasWaited && status.connection !== 'connecting' && !this.#refusal) {
      this.#cutOff.sent();
      return;
    }
    for (const row of core.members.all()) if (row !== core.self && isActive(row)) return;
    core.count('callsReachedNobody');
    this.#lostCalls++;
    if (this.#warned.has(call)) return;
    this.#warned.add(call);
    logger.warn(`${call} reached nobody, because this member has not found another member yet`);
  }

  /** Why a seed refuses this member, if it has never met another. */
  get #refusal(): string | undefined {
    return this.owner.core.seeds?.hasMet ? undefined : this.owner.server?.seedCheck.refusal;
  }

  /** Settles after a leave. It rejects, for one caller, if calls have reached nobody because a seed refuses this member. */
  afterLeave(left: Promise<void>): Promise<void> {
    if (this.owner.core.seeds?.hasMet) return left;
    return left.then(() => {
      const calls = this.#lostCalls;
      this.#lostCalls = 0;
      if (calls === 0 || !this.#refusal) return;
      const lost = `this member has left, and its broadcasts, publishes and store writes (${calls}) reached nobody`;
      throw new GossipError('ERR_JOIN_REJECTED', `${lost}, because ${this.#refusal}`);
    });
  }

  perform({ type }: { readonly type: string }): void {
    if (type === 'lookup') this.#cutOff.check();
    // Not in the middle of the core's effects.
    if (type === 'first-join-ended') void Promise.resolve().then(() => this.#end());
  }

  drain(): Promise<void> | undefined {
    return this.#calls.size > 0 ? new Promise((resolve) => this.onEnd(resolve)) : undefined;
  }

  #end(): void {
    this.#isOver = true;
    this.#cancelTimer?.();
    for (const listener of this.#listeners.splice(0)) listener();
    for (const run of this.#calls) run();
  }
}
