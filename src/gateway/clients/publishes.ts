/**
 * The messages that one connection publishes. They are checked one at a time, and confirmed in order. A message
 * reaches the hub before `add` returns, unless it has to wait for a callback of the application.
 */
import { GossipError } from '../../base/errors.js';
import { RequestError } from '../../messages/request-error.js';
import { type ClientSubscriber, notActive, type Publish, type PublishHooks } from './subscriber.js';

/** One message, from its arrival to its result. */
class Message implements PublishHooks {
  next: Message | undefined;
  /** `repeated`: it gets no result here, and the client repeats it at its next gateway. */
  outcome: 'confirmed' | 'repeated' | GossipError | undefined;
  /** Reference count: the pending result, and callbacks with its data. */
  #holds = 1;

  constructor(
    private readonly all: Publishes,
    readonly packet: Publish,
    readonly subscriber: ClientSubscriber | undefined,
    private readonly onReleased: () => void,
  ) {}

  checkSession(): void {
    if (this.all.isStopped()) throw new GossipError('ERR_CLOSED', 'the session starts no more messages');
  }

  readonly passed = (): void => this.all.checked(this);

  readonly failed = (error: unknown): void => {
    const { code } = error as GossipError;
    if (error instanceof RequestError) this.outcome ??= error;
    else if (code === 'ERR_CLOSED' || this.all.isStopped()) this.outcome ??= 'repeated';
    else this.outcome ??= code === 'ERR_ABORTED' ? notActive() : (error as GossipError);
    this.all.checked(this);
  };

  readonly confirmed = (): void => {
    this.outcome ??= 'confirmed';
    this.all.sendResults();
  };

  hold(): void {
    this.#holds++;
  }

  release(): void {
    if (--this.#holds === 0) this.onReleased();
  }
}

export class Publishes {
  /** A list of the messages without a result: the oldest, the oldest that the hub does not have, and the newest. */
  #first: Message | undefined;
  #unchecked: Message | undefined;
  #last: Message | undefined;
  /** The check of `#unchecked` has begun. */
  #isChecking = false;
  #isAdvancing = false;
  #onSettled: (() => void) | undefined;

  /** @param isStopped - the client is moving or gone, so no further message may start. */
  constructor(
    readonly isStopped: () => boolean,
    private readonly result: (packet: Publish, error?: GossipError) => void,
  ) {}

  /** Resolves when all messages are confirmed. Call it once, after the last `add`. */
  settled(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSettled = resolve;
      if (!this.#first) resolve();
    });
  }

  /** @param release - called when the message has its result, and no callback has it any more. */
  add(packet: Publish, subscriber: ClientSubscriber | undefined, release: () => void): void {
    const message = new Message(this, packet, subscriber, release);
    if (this.#last) this.#last.next = message;
    this.#last = message;
    this.#first ??= message;
    this.#unchecked ??= message;
    this.#advance();
  }

  /** The hub has a message, or it has failed. A call of `onPublish` that has timed out reports twice. */
  checked(message: Message): void {
    if (message !== this.#unchecked) return;
    this.#unchecked = message.next;
    this.#isChecking = false;
    this.sendResults();
    this.#advance();
  }

  sendResults(): void {
    for (let message = this.#first; message?.outcome && message !== this.#unchecked; message = this.#first) {
      const { packet, outcome } = message;
      this.#first = message.next;
      // A callback that hangs must not retain the later messages.
      message.next = undefined;
      if (!this.#first) this.#last = undefined;
      if (outcome !== 'repeated') this.result(packet, outcome === 'confirmed' ? undefined : outcome);
      message.release();
    }
    if (!this.#first) this.#onSettled?.();
  }

  /** Iterative, because many synchronous checks in a row would overflow the stack. */
  #advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    while (this.#unchecked && !this.#isChecking) {
      this.#isChecking = true;
      this.#check(this.#unchecked);
    }
    this.#isAdvancing = false;
  }

  #check(message: Message): void {
    const { subscriber } = message;
    if (subscriber?.starting) {
      void subscriber.starting.then(() => {
        this.#isChecking = false;
        this.#advance();
      });
      return;
    }
    try {
      if (!subscriber) throw notActive();
      subscriber.publish(message.packet, message);
    } catch (error) {
      message.failed(error);
    }
  }
}
