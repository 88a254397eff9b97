/**
 * Keeps the direct messages that reach a starting member before their handler is registered. Their
 * senders are not held up: a program may never register that handler.
 */

import type { Clock } from '../../base/clock.js';
import { HANDLER_CALL_BYTES } from '../../base/memory-costs.js';
import type { TypeKey } from '../../messages/message-types.js';

/**
 * How long messages are kept: from the start, and again from the first contact and from a store's opening.
 * Source: guess, a slow database connection.
 */
const KEEP_MS = 10_000;
/** Source: the size of the backlog, which takes them next. */
const BYTES_MAX = 16 * 1024 * 1024;

export interface EarlyMessage {
  readonly type: TypeKey;
  readonly from: string;
  /** The size of its payload. */
  readonly bytes: number;
  run(): unknown;
}

export class EarlyMessages {
  /** Present while a store opens, which keeps the period from ending: the types of broadcasts without a handler. */
  missed: Set<TypeKey> | undefined;
  #kept: EarlyMessage[] = [];
  readonly #types = new Set<TypeKey>();
  #bytes = 0;
  #untilMs: number;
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

  /** Whether messages of a type are kept. Later ones must not overtake them. */
  has(type: TypeKey): boolean {
    return !this.isEmpty && this.#types.has(type);
  }

  /** Called when another member is discovered. The first call restarts the period, because a join may be slow. */
  met(): void {
    if (!this.#hasMet) this.restart();
    this.#hasMet = true;
  }

  restart(): void {
    this.#untilMs = this.clock.now() + KEEP_MS;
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

  /** Discards all kept messages. */
  clear(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    if (!this.isEmpty) this.discarded(this.take(() => true));
  }

  #leftMs(): number {
    return this.missed ? KEEP_MS : this.#untilMs - this.clock.now();
  }

  #expire(): void {
    const leftMs = this.#leftMs();
    if (leftMs > 0) this.#cancelTimer = this.clock.schedule(leftMs, () => this.#expire());
    else this.clear();
  }
}
