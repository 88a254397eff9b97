/**
 * Passes the messages of browsers through `onPublish` to the hub. Once `onPublish` has accepted a message, the
 * application may have saved it. So it is delivered even if its sender is gone, or subscribers get a gap.
 */

import type { Clock } from '../../base/clock.js';
import { sleep } from '../../base/deadline.js';
import { GossipError } from '../../base/errors.js';
import { andThen, isThenable, settle } from '../../base/now-or-later.js';
import type { Shell } from '../../cluster/shell.js';
import { RequestError } from '../../messages/request-error.js';
import { type ChannelPort, GAP_TYPE, type Subscriber } from '../../subscriptions/port.js';
import { ABANDON_MS, CALLBACK_MS, CallbackQueue } from '../limits/callback-queue.js';
import type { Mistakes } from '../mistakes.js';
import type { Bans } from './bans.js';
import type { Caller, OnPublish, PublishEvent } from './options.js';
import type { Replacement } from './replacement.js';

/** The pause before a gap is offered again to a hub that is overloaded. */
const RETRY_MS = 1000;
/** Abandoned calls that are remembered. Above that, the channel of the oldest gets a gap. Source: guess. */
const ABANDONED_MAX = 1024;

type Sender = Pick<Subscriber, 'channel' | 'sender' | 'user'>;

/** A message that waits for `onPublish`. */
export interface Unsaved {
  readonly browserContext?: string | undefined;
  /** Decodes and validates it, just before the call. @throws GossipError */
  read(): PublishEvent | Promise<PublishEvent>;
  /** @throws GossipError if `onPublish` must no longer start. */
  checkOpen(): void;
  /** Called at the first `replace`. */
  createReplacement(): Replacement;
  /** Passes it to the hub, by default with its own payload. @throws GossipError */
  publish(payload?: Uint8Array): void;
  /** The sender stops waiting. The call continues. */
  timedOut(error: GossipError): void;
  /** The hub has it, or its call has failed, was dropped or is abandoned. @param error - meant for the sender. */
  ended(error?: unknown): void;
}

export class Saves {
  readonly #queue: CallbackQueue;
  readonly #running = new Map<Sender, Promise<void>>();
  /** Abandoned calls may still save their messages, which only their promises retain. */
  readonly #abandoned = new Set<Sender>();
  /** The channels whose gap waits for the hub. */
  readonly #gaps = new Set<string>();

  constructor(
    private readonly clients: Readonly<{ shell: Shell; clock: Clock; bans: Bans; mistakes: Mistakes }>,
    private readonly port: ChannelPort,
    private readonly onPublish: OnPublish,
    callbacksMax: number | undefined,
  ) {
    this.#queue = new CallbackQueue(clients.clock, 'onPublish', callbacksMax);
  }

  /** @returns `drop` drops it unless its call has started. */
  add(caller: Caller, subscriber: Sender, message: Unsaved): { readonly drop: () => void } {
    const run = () => andThen(message.read(), (event) => this.#save(caller, subscriber, message, event));
    return this.#queue.call(caller.account, run, () => message.ended(), message.ended);
  }

  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** Waits for the calls that are running, so that a gateway that closes still delivers their messages. */
  async finish(timeoutMs: number): Promise<void> {
    this.#reportGaps(this.#abandoned);
    const work = Promise.allSettled(this.#running.values());
    await sleep(this.clients.clock, Math.max(0, Math.min(timeoutMs, CALLBACK_MS)), { work });
    // The hub is about to close, so these may be saved and never delivered.
    this.#reportGaps([...this.#running.keys(), ...this.#abandoned]);
  }

  #save(
    caller: Caller,
    { channel, sender, user }: Sender,
    message: Unsaved,
    event: PublishEvent,
  ): void | Promise<void> {
    const from = { channel, sender, user };
    const { onPublish } = this;
    const { bans, clock, mistakes, shell } = this.clients;
    message.checkOpen();
    let ban: GossipError | undefined;
    let isAbandoned = false;
    const unwatch = bans.watch(caller, channel, (isLate = false) => {
      if (!ban || !isLate) ban = new GossipError('ERR_REFUSED', 'access was revoked', { temporary: isLate });
    });
    const origin = { user: caller.from.user, browserContext: message.browserContext };
    let replacement: Replacement | undefined;
    let hasEnded = false;
    const replace = (data: unknown) => {
      if (hasEnded) return mistakes.replacedLate(event.type);
      replacement ??= message.createReplacement();
      replacement.set(data);
    };
    const deliver = (payload?: Uint8Array) => {
      unwatch();
      try {
        if (ban) throw ban;
        // Bans were no longer watched, but one would have ended the subscription.
        if (isAbandoned) message.checkOpen();
        message.publish(payload);
      } catch (error) {
        this.#reportGap(from);
        throw error;
      }
    };
    const reject = (error: unknown) => {
      hasEnded = true;
      unwatch();
      const isForSender = error instanceof RequestError || (error && error === replacement?.failure);
      throw isForSender ? error : this.#failure(error);
    };
    Object.defineProperty(event, 'replace', { value: replace, writable: true, configurable: true });
    const saved = settle(
      () => shell.options.tracer.run('gateway', 'onPublish', () => onPublish(event), origin),
      (result) => {
        hasEnded = true;
        if (result instanceof Error) return reject(result);
        if (result === false) {
          unwatch();
          shell.count('leafNotAllowed');
          throw new GossipError('ERR_REFUSED', "the gateway's onPublish refused the message");
        }
        return replacement ? settle(() => replacement?.result(), deliver, reject) : deliver();
      },
      reject,
    );
    if (!isThenable(saved)) return;
    const abandon = () => {
      isAbandoned = true;
      unwatch();
      this.#running.delete(from);
      const [oldest = from] = this.#abandoned.add(from);
      if (this.#abandoned.size > ABANDONED_MAX) this.#reportGaps([oldest]);
    };
    let stopTimer = clock.schedule(CALLBACK_MS, () => {
      stopTimer = clock.schedule(ABANDON_MS - CALLBACK_MS, abandon);
      message.timedOut(this.#failure(new GossipError('ERR_TIMEOUT', `onPublish took longer than ${CALLBACK_MS} ms`)));
    });
    this.#running.set(from, saved);
    return saved.finally(() => {
      stopTimer();
      this.#running.delete(from);
      this.#abandoned.delete(from);
    });
  }

  #failure(error: unknown): GossipError {
    this.clients.shell.failed(error, 'onPublish');
    return new GossipError('ERR_REFUSED', 'onPublish failed; see the log of the gateway', { temporary: true });
  }

  #reportGaps(calls: Iterable<Sender>): void {
    const byChannel = new Map<string, Sender>();
    for (const from of calls) {
      this.#abandoned.delete(from);
      byChannel.set(from.channel, from);
    }
    for (const from of byChannel.values()) this.#reportGap(from);
  }

  #reportGap(subscriber: Sender): void {
    if (this.#gaps.has(subscriber.channel)) return;
    try {
      this.port.publish(subscriber, 0, GAP_TYPE, new Uint8Array(), () => {});
    } catch (error) {
      if ((error as GossipError).code !== 'ERR_OVERLOADED') {
        this.clients.shell.failed(error, 'delivering a message that onPublish has accepted');
        return;
      }
      this.#gaps.add(subscriber.channel);
      this.clients.clock.schedule(RETRY_MS, () => {
        this.#gaps.delete(subscriber.channel);
        this.#reportGap(subscriber);
      });
    }
  }
}
