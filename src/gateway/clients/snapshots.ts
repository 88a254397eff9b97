/**
 * The calls of the option `snapshot` for one connection. The browser is told when a call begins, and holds later
 * messages until it has the result. So no message is missing after a snapshot.
 * A result's size is unknown in advance. A large one that does not fit in memory is dropped and reloaded later.
 */
import { errorMessage, GossipError } from '../../base/errors.js';
import { andThen } from '../../base/now-or-later.js';
import { backoffMs } from '../../base/reconnect.js';
import { TokenBucket } from '../../base/token-bucket.js';
import { RequestError } from '../../messages/request-error.js';
import { toFailure } from '../../subscriptions/calls.js';
import type { Failure } from '../../wire/client-packets.js';
import type { GatewayConnection } from '../connection.js';
import { Intake } from '../limits/accounts.js';
import { isAbort } from '../limits/callback-queue.js';
import type { Frame } from '../limits/shared-frames.js';
import { COUNTED_BYTES_MIN } from '../send-queue.js';
import type { LoadSnapshot } from './options.js';
import type { ClientSubscriber, SubscriberSession } from './subscriber.js';

/** Snapshots of one connection that are loading or being sent. It bounds what a slow reader holds. Source: guess. */
const ACTIVE_MAX = 4;

/** A snapshot that a subscription has asked for, until it is sent. */
interface Request {
  readonly subscriber: ClientSubscriber;
  readonly subscription: number;
  failures: number;
  /** Cancels its call, its wait for memory, or its retry delay. */
  cancel?: (() => void) | undefined;
}

export class Snapshots {
  readonly #wanted = new Map<ClientSubscriber, Request>();
  /** Requests waiting for a slot, oldest first. */
  readonly #waiting = new Set<Request>();
  readonly #rate: TokenBucket;
  #active = 0;

  constructor(
    private readonly session: SubscriberSession,
    private readonly connection: GatewayConnection,
    private readonly load: LoadSnapshot,
  ) {
    const { subscribesPerS, channelsMax } = connection.limits;
    // A gap affects all subscriptions at once.
    this.#rate = new TokenBucket(subscribesPerS, channelsMax + subscribesPerS);
  }

  get isLoading(): boolean {
    return this.#wanted.size > 0;
  }

  add(subscriber: ClientSubscriber, subscription: number): void {
    if (this.#wanted.has(subscriber)) return;
    const request: Request = { subscriber, subscription, failures: 0 };
    this.#wanted.set(subscriber, request);
    this.#queue(request);
  }

  /** The subscription has ended, and must not get the result of a call that still runs. */
  remove(subscriber: ClientSubscriber): void {
    const request = this.#wanted.get(subscriber);
    if (!request) return;
    this.#wanted.delete(subscriber);
    this.#waiting.delete(request);
    request.cancel?.();
  }

  #queue(request: Request): void {
    const { clients, from } = this.session;
    if (this.#rate.take(1, clients.clock.now())) {
      this.#waiting.add(request);
      this.#startCalls();
      return;
    }
    const message = `snapshots exceed the gateway's limits.subscribesPerS (${this.connection.limits.subscribesPerS})`;
    clients.shell.drop('leafOverRate', `client ${from.id}: ${message}`);
    this.#failed(request, new GossipError('ERR_OVERLOADED', message));
  }

  /** After a temporary failure the subscription stays, so that it can still publish. A `RequestError` always ends it. */
  #failed(request: Request, error: GossipError): void {
    const { clients } = this.session;
    if (!error.temporary || error instanceof RequestError) return void request.subscriber.interrupt(error);
    const pauseMs = (backoffMs(++request.failures) * (1 + clients.random.unit())) / 2;
    request.cancel = clients.clock.schedule(pauseMs, () => this.#queue(request));
    this.session.send(request.subscription, this.#encode(request, { failure: toFailure(error) }));
  }

  #encode({ subscriber: { sender, user } }: Request, outcome?: { payload: Uint8Array } | { failure: Failure }): Frame {
    return this.session.clients.encode({ kind: 'snapshot', sender, user, ...outcome });
  }

  #startCalls(): void {
    for (const request of this.#waiting) {
      if (this.#active >= ACTIVE_MAX) return;
      this.#waiting.delete(request);
      this.#active++;
      void new Promise<void>((free) => void this.#serve(request, free)).then(() => {
        this.#active--;
        this.#startCalls();
      });
    }
  }

  /**
   * Never rejects.
   * @param free - frees its slot: when the send queue is short again, or at once if the subscription ends.
   * @param release - present if memory is reserved for the result.
   */
  async #serve(request: Request, free: () => void, release?: () => void): Promise<void> {
    const { session, load } = this;
    const { clients, account } = session;
    const { subscriber, subscription } = request;
    const { channel } = subscriber;
    const isWanted = () => this.#wanted.get(subscriber) === request;
    const mustWait = (bytes: number) => !release && bytes > COUNTED_BYTES_MIN && account.isFull;
    let bytes = 0;
    let isLoaded = false;
    const encode = (data: unknown) => {
      isLoaded = true;
      return isWanted() ? this.#encode(request, { payload: clients.shell.encode(data) }) : undefined;
    };
    const call = clients.snapshotQueue.add(account, () => {
      if (clients.largeSnapshot?.channel === channel) bytes = clients.largeSnapshot.bytes;
      if (mustWait(bytes)) return undefined;
      session.send(subscription, this.#encode(request));
      const { tracer } = clients.shell.options;
      // `tracing.around` must see a result that cannot be encoded, and may still remove fields from one that can.
      const run = () =>
        andThen(load(session.from, channel), (data) => {
          if (tracer.isWrapping) account.timed(() => encode(data));
          return data;
        });
      return andThen(tracer.run('gateway', 'snapshot', run, session.from), (data) => account.timed(() => encode(data)));
    });
    request.cancel = () => {
      call.abort();
      release?.();
      free();
    };
    try {
      const frame = await call.result;
      if (!isWanted()) return free();
      request.cancel = undefined;
      if (!frame || mustWait(frame.length)) return this.#awaitMemory(request, frame?.length ?? bytes, free);
      this.#wanted.delete(subscriber);
      Promise.resolve(session.respond(subscription, frame)).then(free, free);
    } catch (error) {
      if (!(error instanceof RequestError) && (isWanted() || !isAbort(error))) clients.shell.failed(error, 'snapshot');
      if (isWanted()) this.#failed(request, failureOf(error, isLoaded));
      free();
    } finally {
      release?.();
    }
  }

  #awaitMemory(request: Request, bytes: number, free: () => void): void {
    const intake = new Intake(this.session.account);
    this.session.clients.largeSnapshot = { channel: request.subscriber.channel, bytes };
    request.cancel = () => {
      intake.clear();
      free();
    };
    const start = (release: () => void) => void this.#serve(request, free, release);
    intake.add({ bytes: 0, holds: 'response', reservedBytes: bytes, start });
  }
}

/** The error for the browser. A result that cannot be sent is final, since a retry would load the same. */
function failureOf(error: unknown, isLoaded: boolean): GossipError {
  if (error instanceof RequestError) return error;
  if (!isLoaded)
    return new GossipError('ERR_REFUSED', 'snapshot failed; see the log of the gateway', { temporary: true });
  return (error as GossipError).code === 'ERR_TOO_LARGE'
    ? new GossipError('ERR_TOO_LARGE', `the snapshot is too large: ${errorMessage(error)}`)
    : new GossipError('ERR_CODEC', 'the snapshot cannot be encoded; see the log of the gateway');
}
