/** `isogossip/cloudflare`: a room in a Durable Object, which saves its store and sleeps; only for workerd. */
import { type env as bindings, DurableObject } from 'cloudflare:workers';
import { checkKind } from '../base/read-options.js';
import { systemClock } from '../cluster/system-clock.js';
import type { AuthorizeInput } from '../gateway/admission.js';
import type { Exposed } from '../gateway/exposure.js';
import type { LoginOf } from '../gateway/login-session.js';
import { PING_TEXT, PONG_TEXT } from '../transport/websocket/connection.js';
import { upgradeRequired } from '../transport/websocket/pushed.js';
import type { RoomHandlers, RoomModules, RoomOptions } from './options.js';
import type { ObjectSocket } from './platform.js';
import { Room } from './room.js';

export type { RoomGateway, RoomHandlers, RoomModules, RoomOptions } from './options.js';

/** Cloudflare's `DurableObjectState`. */
export type RoomContext = ConstructorParameters<typeof DurableObject>[0];

/** What the function of {@link defineRoom} gets at each wake. `Env` defaults to the result of `wrangler types`. */
export interface RoomParts<Env = typeof bindings> extends RoomModules {
  readonly env: Env;
  /** The object's own state. Its storage may hold your tables and keys, but none that start with `isogossip/`. */
  readonly ctx: RoomContext;
}

/** What `setup` and `use` get. It is valid until the room sleeps. */
export type AwakeRoom<Env = typeof bindings, Login = unknown> = RoomHandlers<Login> & RoomParts<Env>;

/** A Durable Object that is a room. If you override one of its methods, call that of `super`. */
export interface RoomObject<Env = typeof bindings, Login = unknown> extends DurableObject<Env> {
  /** Accepts a browser's WebSocket. Responds to other requests with 426, and with 500 if the room cannot start. */
  fetch(request: Request): Promise<Response>;
  /**
   * Wakes the room, waits up to 2 s for its browsers, and keeps it awake until `work` has ended. Use it in RPC methods,
   * alarms and timers.
   * @throws whatever `work` throws, or the reason why the room cannot start.
   */
  use<T>(work: (room: AwakeRoom<Env, Login>) => T): Promise<Awaited<T>>;
  /** Ignores the sockets that you have accepted yourself, as do the next two. */
  webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void>;
  webSocketClose(socket: WebSocket, code: number, reason: string, wasClean?: boolean): Promise<void>;
  webSocketError(socket: WebSocket, error: unknown): Promise<void>;
}

/** Globals of workerd. */
declare const WebSocketPair: new () => { 0: object; 1: ObjectSocket };
declare const WebSocketRequestResponsePair: new (request: string, response: string) => object;

/**
 * Returns the base class of a Durable Object with SQLite storage. The room has a gateway, channels, streams and a saved
 * store. It sleeps while it is quiet, and its browsers stay connected. Warnings and errors go to the console.
 * @param options - or a function that returns them, which is called at every wake. They are checked then. Give its
 *   parameter the type {@link RoomParts}, or TypeScript may not infer the types of messages, rows and the session.
 * @example
 * ```ts
 * import { defineMessage } from 'isogossip';
 * import { defineRoom, type RoomParts } from 'isogossip/cloudflare';
 *
 * const chat = defineMessage<string>('chat');
 *
 * export class Room extends defineRoom(({ store }: RoomParts) => ({
 *   authorize: () => true, // admits everybody; check your login here
 *   expose: [chat],
 *   authorizeChannel: () => true,
 *   sharedState: () => store.map('state'),
 * })) {
 *   announce(text: string) {
 *     return this.use(({ channels }) => channels.publish('room', chat, text));
 *   }
 * }
 * ```
 */
export function defineRoom<
  Env = typeof bindings,
  Entry extends Exposed = Exposed,
  Check extends AuthorizeInput = AuthorizeInput,
  Row = unknown,
>(
  options:
    | RoomOptions<RoomParts<Env>, Entry, Check, Row>
    | ((parts: RoomParts<Env>) => RoomOptions<RoomParts<Env>, Entry, Check, Row>),
): new (
  ctx: RoomContext,
  env: Env,
) => RoomObject<Env, LoginOf<Check>>;
export function defineRoom(options: RoomOptions<RoomParts> | ((parts: RoomParts) => RoomOptions<RoomParts>)): unknown {
  if (typeof options !== 'function') checkKind('the argument of defineRoom', options, 'object');
  return class extends DurableObject {
    readonly #room: Room<Pick<RoomParts, 'env' | 'ctx'>>;

    constructor(ctx: RoomContext, env: typeof bindings) {
      super(ctx, env);
      ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair(PING_TEXT, PONG_TEXT));
      const logger = { warn: console.warn, error: console.error };
      this.#room = new Room(
        { state: ctx, clock: systemClock(), logger, random: Math.random },
        { extra: { env, ctx }, options: typeof options === 'function' ? options : () => options },
      );
    }

    async fetch(request: Request): Promise<Response> {
      if (request.headers.get('upgrade')?.toLowerCase() !== 'websocket') return upgradeRequired();
      const { 0: theirs, 1: ours } = new WebSocketPair();
      const headers = await this.#room.accept(request, ours);
      if (!headers) return new Response('the room did not start; see its log\n', { status: 500 });
      const init = { status: 101, headers, webSocket: theirs };
      return new Response(null, init);
    }

    use<T>(work: (room: AwakeRoom) => T): Promise<Awaited<T>> {
      return this.#room.use(work);
    }

    webSocketMessage(socket: ObjectSocket, message: string | ArrayBuffer): Promise<void> {
      return this.#room.message(socket, message);
    }

    webSocketClose(socket: ObjectSocket, code: number, reason: string): Promise<void> {
      return this.#room.closed(socket, code, reason);
    }

    webSocketError(socket: ObjectSocket, error: unknown): Promise<void> {
      return this.#room.closed(socket, 1006, String(error));
    }
  };
}
