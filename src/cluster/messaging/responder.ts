/**
 * Runs request handlers. Each request gets exactly one response within its deadline, even if the
 * handler throws or hangs. `respond` decides whether a request runs, `#run` takes it through its stages, and `#failure`
 * says what the caller learns of an error. An *exchange* is the number under which a caller waits for its response.
 */

import type { CounterName } from '../../base/core-metrics.js';
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError, memberClosed } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { andThen, isThenable } from '../../base/now-or-later.js';
import { checkKind } from '../../base/read-options.js';
import type { RunningHandlers } from '../../base/running-handlers.js';
import type { Contexts } from '../../base/tracing.js';
import { checkType, type RequestType, type Schema, validate } from '../../messages/message.js';
import {
  isInternalType,
  isModuleType,
  isNativeOnly,
  keyOf,
  readNamed,
  type TypeKey,
} from '../../messages/message-types.js';
import type { Pruned } from '../../messages/outgoing/prune.js';
import {
  encodeCodecFailure,
  encodeFailure,
  encodeReason,
  isSchemaIssue,
  isTemporaryFailure,
  RequestError,
} from '../../messages/request-error.js';
import type { Effect } from '../../protocol/effect.js';
import type { Input } from '../../protocol/input.js';
import { MAY_HAVE_RUN } from '../../protocol/requests/unreachable.js';
import { decodeValue } from '../../wire/env.js';
import type { ReplyStatus } from '../../wire/packet.js';
import type { Member } from '../events.js';
import type { ResolvedClusterOptions } from '../options.js';
import type { Cancellations } from './cancellations.js';
import { Definitions } from './definitions.js';
import { Deadline, type IncomingRequest, isAbortError, LazyRequest } from './incoming-request.js';
import type { Outgoing } from './outgoing.js';

/**
 * Handles one request and returns the response. `signal` aborts when the response would be too late:
 * after the `requestTimeoutMs` of this member, or when this member closes. If the request is defined with
 * `cancellable: true`, it also aborts when the calling server gives up, leaves or is declared dead.
 */
export type RequestHandler<Q, A, From = Member> = (request: {
  data: Q;
  from: From;
  signal: AbortSignal;
}) => A | Promise<A>;

interface ResponderOwner {
  readonly logger: Logger;
  readonly handlers: RunningHandlers;
  readonly self: Member;
  readonly outgoing: Outgoing;
  /** Absent at a leaf. */
  readonly server: { readonly calls: { readonly cancellations: Cancellations } } | undefined;
  input(input: Input): void;
  encode(data: unknown): Uint8Array;
  failed(error: unknown, type: TypeKey): void;
  drop(name: CounterName, detail: string): void;
  invalid(counter: CounterName, type: TypeKey, error: unknown, origin: string): void;
}

interface Entry {
  readonly schema: Schema | undefined;
  readonly answerSchema: Schema | undefined;
  readonly cancellable: boolean | undefined;
  readonly handler: (request: IncomingRequest) => unknown;
  /** The deadline of a request, in place of `requestTimeoutMs`. */
  readonly timeoutMs: ((data: unknown) => number) | undefined;
}

type Incoming = Extract<Effect, { type: 'incoming-request' }>;

interface Response {
  readonly status: ReplyStatus;
  readonly payload: Uint8Array;
}

/** How far a request has come. `removed`: its handler was removed while the schema checked the request. */
type Stage = 'request-schema' | 'removed' | 'handler' | 'response-schema';

const EMPTY = new Uint8Array();

export class Responder {
  readonly definitions: Definitions;
  readonly #handlers = new Map<TypeKey, Entry>();
  /** Modules that receive the requests of a type still encoded, and send the reply themselves. */
  readonly interceptors = new Map<number, (effect: Incoming, from: Member) => void>();
  /**
   * At a gateway: the connection of a leaf's request, if that has a session. The key is the payload, because the leaf's
   * id may belong to another login when the handler starts.
   */
  readonly connections = new WeakMap<Uint8Array, { withLogin(leaf: Member): Member }>();
  /** The deadlines of running handlers, by the exchange that waits for the response. */
  #working = new Map<number, Deadline>();
  /** How many of those belong to the application and not to modules. */
  #applicationRequests = 0;
  /** The callers of {@link call}, by their exchanges, which are negative. */
  readonly #callers = new Map<number, (response: Response) => void>();
  #lastCall = 0;
  #closed: GossipError | undefined;
  /** Present once `finish()` has begun the drain. Called when the application's last running handler has responded. */
  #onIdle: (() => void) | undefined;

  constructor(
    private readonly owner: ResponderOwner,
    private readonly options: ResolvedClusterOptions,
  ) {
    this.definitions = new Definitions('request', owner);
  }

  handle(
    request: RequestType<unknown, unknown>,
    handler: RequestHandler<never, unknown>,
    timeoutMs?: Entry['timeoutMs'],
  ): () => void {
    const { schema, answerSchema, cancellable } = request;
    const type = keyOf(request);
    checkType(request.type, 0);
    checkKind('handler', handler, 'function');
    if (this.#handlers.has(type)) {
      throw new GossipError('ERR_OPTION', `request type ${type} already has a handler`);
    }
    const entry: Entry = { schema, answerSchema, cancellable, handler: handler as Entry['handler'], timeoutMs };
    this.#handlers.set(type, entry);
    this.definitions.use(request, 0);
    return () => {
      if (this.#handlers.get(type) === entry) this.#handlers.delete(type);
    };
  }

  /** Whether a request handler of the application runs. */
  get isHandling(): boolean {
    return this.#applicationRequests > 0;
  }

  /**
   * Refuses new requests for the application, so that callers try another member. Modules keep serving.
   * @returns resolves when the application's running handlers have responded; `undefined` if none runs.
   */
  finish(): Promise<void> | undefined {
    const idle = new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
    return this.isHandling ? idle : undefined;
  }

  /** Aborts the application's running handlers. @returns resolves when their callers have been notified. */
  abort(): Promise<void> | undefined {
    for (const deadline of this.#working.values()) if (deadline.isOfApplication) deadline.abort(memberClosed());
    return this.finish();
  }

  /**
   * Removes all handlers, and aborts those that run.
   * @param graceful - notifies their callers.
   */
  close(why: GossipError, graceful: boolean): void {
    this.#closed = why;
    this.#handlers.clear();
    for (const [exchange, deadline] of this.#working) {
      deadline.abort(why);
      if (graceful) this.#reply(exchange, 'unreachable', markOf(deadline));
    }
  }

  #reply(exchange: number, status: ReplyStatus, payload: Uint8Array = EMPTY): void {
    if (exchange >= 0) this.owner.input({ type: 'reply', exchange, status, payload });
    this.#callers.get(exchange)?.({ status, payload });
    this.#callers.delete(exchange);
  }

  /** Runs a handler for a caller that is not a member, such as a client of this gateway. */
  call(messageType: number, payload: Uint8Array, from: Member, browserContext?: string): Promise<Response> {
    return new Promise((resolve) => {
      this.#callers.set(--this.#lastCall, resolve);
      this.respond(
        { type: 'incoming-request', exchange: this.#lastCall, messageType, payload, from: from.id },
        from,
        browserContext,
      );
    });
  }

  /** Runs the handler of a request and sends its response. */
  respond(effect: Incoming, from: Member | undefined, browserContext?: string): void {
    const { exchange, messageType } = effect;
    const intercept = this.interceptors.get(messageType);
    const { context, payload = effect.payload } = this.options.tracer.takeContext?.(effect, from) ?? {};
    // No handler has the bare number of a malformed name.
    const { key: type, data } = readNamed(messageType, payload) ?? { key: messageType, data: EMPTY };
    const entry = this.#handlers.get(type);
    if (this.#drainRefuses(effect)) this.#reply(exchange, 'unreachable');
    // Go peers use the numbers of our modules for requests of their own.
    else if (from?.protocol === 'v1' && isNativeOnly(messageType)) this.#reply(exchange, 'no-handler');
    else if (intercept && from) intercept(effect, from);
    else if (!entry || !from) {
      this.owner.drop('requestsWithoutHandler', `type ${type} from ${effect.from}`);
      this.#reply(exchange, 'no-handler');
    } else {
      try {
        const sender = this.connections.get(effect.payload)?.withLogin(from) ?? from;
        void this.#run(exchange, type, entry, decodeValue(data, this.options), sender, { context, browserContext });
      } catch (error) {
        this.owner.drop('payloadsNotDecoded', `type ${type} from ${from.id}: ${errorMessage(error)}`);
        this.#reply(exchange, 'failed', encodeCodecFailure(error, this.options));
      }
    }
  }

  /** Whether a request of the application must go to another member, because this one drains. */
  #drainRefuses({ exchange, messageType, from }: Incoming): boolean {
    if (!this.#onIdle || isInternalType(messageType)) return false;
    // A draining gateway serves its clients, which have negative exchanges, until it asks them to move.
    // Their handlers may send requests to this member.
    const isForClient = exchange < 0 || (this.#callers.size > 0 && from === this.owner.self.id);
    return !isForClient || !!this.#closed;
  }

  /** Never rejects. It is one async function, because each further one would delay the response by microtasks. */
  async #run(
    exchange: number,
    type: TypeKey,
    entry: Entry,
    value: unknown,
    from: Member,
    contexts: Contexts,
  ): Promise<void> {
    const { owner, options } = this;
    const isOfApplication = typeof type !== 'number' || !isModuleType(type);
    const deadline = new Deadline(isOfApplication);
    let stage: Stage = 'request-schema';
    /** The handler's promise, if it has returned one. */
    let pending: Promise<unknown> | undefined;
    let status: ReplyStatus = 'ok';
    let payload: Uint8Array | undefined;
    // Most handlers respond at once, and need no timer.
    const inTime = (work: unknown) => {
      const timeoutMs = entry.timeoutMs?.(value) ?? options.requestTimeoutMs;
      return deadline.race(work, options.clock, timeoutMs, entry.timeoutMs ? `${timeoutMs} ms` : 'requestTimeoutMs');
    };
    if (isOfApplication) this.#applicationRequests++;
    this.#working.set(exchange, deadline);
    try {
      const data = await (entry.schema ? inTime(validate(entry.schema, value)) : value);
      if (deadline.reason) throw deadline.reason;
      stage = this.#handlers.get(type) === entry ? 'handler' : 'removed';
      if (stage === 'removed') throw new Error('the handler was removed');
      let response = this.#start(exchange, type, entry, data, from, deadline, contexts);
      if (typeof (response as PromiseLike<unknown>)?.then === 'function') {
        pending = Promise.resolve(response);
        response = await inTime(pending);
      }
      // The handler may have closed this member, or given up because its caller has gone.
      if (deadline.reason) throw deadline.reason;
      if (entry.answerSchema) {
        stage = 'response-schema';
        const pruned = owner.outgoing.response(type, entry.answerSchema, response);
        response = (isThenable(pruned) ? ((await inTime(pruned)) as Pruned) : pruned).data;
      }
      payload = owner.encode(response);
    } catch (error) {
      // `close()` has responded already.
      if (this.#closed && error === this.#closed) return;
      /** The handler, if its signal has told it to stop. */
      const signaled = deadline.isSignaled && pending;
      // `leave()` gives an aborted handler time to save.
      if (signaled && isOfApplication && this.#onIdle) owner.handlers.early.add(signaled);
      [status, payload] = this.#failure(error, stage, deadline, type, from);
      // A handler that is late may still succeed, or wait for a write that is applied. Only its own error tells.
      const isLate = status === 'failed' && error === deadline.reason;
      if (isLate && signaled && (await this.#givesUp(signaled)) && isOfApplication)
        payload = encodeReason('temporary', options);
    } finally {
      if (isOfApplication) this.#applicationRequests--;
      this.#working.delete(exchange);
      deadline.end();
    }
    this.#reply(exchange, status, payload);
    // A new map, because V8 never shrinks an old one.
    if (this.#working.size === 0) this.#working = new Map();
    if (this.#applicationRequests === 0) this.#onIdle?.();
  }

  /** Calls a handler, inside the wrappers for cancellation and tracing. @returns what it returns. */
  #start(
    exchange: number,
    type: TypeKey,
    entry: Entry,
    data: unknown,
    from: Member,
    deadline: Deadline,
    contexts: Contexts,
  ): unknown {
    const { owner, options } = this;
    deadline.hasStarted = true;
    const start = () => entry.handler(new LazyRequest(data, from, deadline));
    const handle = (entry.cancellable && owner.server?.calls.cancellations.wrap(exchange, deadline, start)) || start;
    if (!deadline.isOfApplication) return handle();
    const check = (result: unknown) => {
      try {
        if (!deadline.reason) owner.encode(result);
      } catch (error) {
        // The schema may remove what the codec refuses.
        if (!entry.answerSchema) throw error;
      }
      return result;
    };
    // `tracing.around` must see a response that cannot be encoded, and may still remove fields from one that can.
    const run = options.tracer.isWrapping ? () => andThen(handle(), check) : handle;
    return options.tracer.run('request', type, run, { user: from.user, ...contexts });
  }

  /** Counts and logs the error of a request. @returns the response, whose payload is what the caller may know. */
  #failure(error: unknown, stage: Stage, deadline: Deadline, type: TypeKey, from: Member): [ReplyStatus, Uint8Array?] {
    const { owner, options } = this;
    const { reason } = deadline;
    // This member closes, or the caller has gone.
    if (reason && error === reason && reason.code !== 'ERR_TIMEOUT') return ['unreachable', markOf(deadline)];
    if (stage === 'removed') {
      owner.invalid('requestsWithoutHandler', type, error, `type ${type} from ${from.id}`);
      return ['no-handler'];
    }
    if (stage === 'request-schema') {
      owner.invalid('requestsInvalid', type, error, `type ${type} from ${from.id}`);
      // An exception of the schema (`cause`) stays private.
      return ['failed', isSchemaIssue(error) ? encodeFailure(error, options) : undefined];
    }
    if (error instanceof RequestError) return ['failed', encodeFailure(error, options)];
    owner.failed(error, type);
    if (stage === 'response-schema' && (error as GossipError).code === 'ERR_INVALID_DATA')
      return ['failed', encodeReason('response', options)];
    const isTemporary = deadline.isOfApplication && error !== reason && isTemporaryFailure(error);
    return ['failed', isTemporary ? encodeReason('temporary', options) : encodeCodecFailure(error, options)];
  }

  /** Whether a handler whose signal has just aborted fails at once because of that, as one that waits for a lock does. */
  #givesUp(handler: Promise<unknown>): Promise<boolean | undefined> {
    const work = handler.then(
      () => false,
      (error) => isAbortError(error) || isTemporaryFailure(error),
    );
    return sleep(this.options.clock, 0, { work });
  }
}

/** The payload of the response to a request that was aborted. */
function markOf({ hasStarted }: Deadline): Uint8Array {
  return hasStarted ? Uint8Array.of(MAY_HAVE_RUN) : EMPTY;
}
