/**
 * Keeps the direct messages that reach a starting member before their handler is registered. Their
 * senders are not held up: a program may never register that handler.
 *
 * Handlers often follow `await createStore()`, which can take minutes, so that time does not count. Broadcasts that
 * arrive meanwhile are not kept, because most may be for other members. Only their types are noted, for a `gap`.
 */

import type { Clock } from '../../base/clock.js';
import { HANDLER_CALL_BYTES } from '../../base/memory-costs.js';
import type { TypeKey } from '../../messages/message-types.js';

/**
 * How long messages are kept, from the start and again from the first contact. Source: guess, a slow database
 * connection.
 */
const KEEP_MS = 10_000;
/** Source: the size of the backlog, which takes them next. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Source: guess, more than an application defines. */
const MISSED_TYPES_MAX = 1000;

export interface EarlyMessage {
  readonly type: TypeKey;
  readonly from: string;
  /** The size of its payload. */
  readonly bytes: number;
  run(): unknown;
}

export class EarlyMessages {
  #kept: EarlyMessage[] = [];
  readonly #types = new Set<TypeKey>();
  readonly #missed = new Set<TypeKey>();
  #bytes = 0;
  #untilMs: number;
  /** Present while a store opens. */
  #pausedAtMs: number | undefined;
  #hasMet = false;
  #cancelTimer: (() => void) | undefined;

  /** @param discarded - reports messages that no handler will get. */
  constructor(
    private readonly clock: Clock,
    private readonly discarded: (messages: readonly EarlyMessage[]) => void,
  ) {
    this.#untilMs = clock.now() + KEEP_MS;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  get isPaused(): boolean {
    return this.#pausedAtMs !== undefined;
  }

  /** Whether a new handler may have something waiting for it. */
  get awaitsHandlers(): boolean {
    return !this.isEmpty || this.#missed.size > 0;
  }

  /** Whether messages of a type are kept. Later ones must not overtake them. */
  has(type: TypeKey): boolean {
    return !this.isEmpty && this.#types.has(type);
  }

  /** Called when another member is discovered. The first call restarts the period, because a join may be slow. */
  met(): void {
    if (!this.#hasMet) this.#untilMs += KEEP_MS - this.#leftMs();
    this.#hasMet = true;
  }

  /** Stops the time of the period, or lets it run on. A period that has ended does not begin again. */
  pause(isPaused: boolean): void {
    const nowMs = this.clock.now();
    this.#untilMs = nowMs + this.#leftMs();
    this.#pausedAtMs = isPaused ? nowMs : undefined;
  }

  /** Whether a message of this size can be kept now. */
  hasRoom(bytes: number): boolean {
    return this.#leftMs() > 0 && this.#bytes + bytes + HANDLER_CALL_BYTES <= BYTES_MAX;
  }

  keep(message: EarlyMessage): void {
    this.#kept.push(message);
    this.#types.add(message.type);
    this.#bytes += message.bytes + HANDLER_CALL_BYTES;
    if (!this.#cancelTimer) this.#expire();
  }

  /** Removes and returns the messages of some types, in their order of arrival. */
  take(isWanted: (type: TypeKey) => boolean): EarlyMessage[] {
    const taken = this.#kept.filter(({ type }) => isWanted(type));
    this.#kept = this.#kept.filter(({ type }) => !isWanted(type));
    for (const { type, bytes } of taken) {
      this.#types.delete(type);
      this.#bytes -= bytes + HANDLER_CALL_BYTES;
    }
    return taken;
  }

  /** Notes a broadcast that had no handler during a pause. */
  miss(type: TypeKey): void {
    if (this.#missed.size < MISSED_TYPES_MAX) this.#missed.add(type);
  }

  /** Whether broadcasts of some types were missed, and forgets those. At the limit, any type may have been missed. */
  takeMissed(isWanted: (type: TypeKey) => boolean): boolean {
    const missed = this.#missed;
    if (this.#leftMs() <= 0) missed.clear();
    const { size } = missed;
    for (const type of missed) if (size === MISSED_TYPES_MAX || isWanted(type)) missed.delete(type);
    return missed.size < size;
  }

  /** Discards all kept messages. */
  clear(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#missed.clear();
    if (!this.isEmpty) this.discarded(this.take(() => true));
  }

  #leftMs(): number {
    return this.#untilMs - (this.#pausedAtMs ?? this.clock.now());
  }

  #expire(): void {
    const leftMs = this.#leftMs();
    if (leftMs > 0) this.#cancelTimer = this.clock.schedule(this.isPaused ? KEEP_MS : leftMs, () => this.#expire());
    else this.clear();
  }
}
