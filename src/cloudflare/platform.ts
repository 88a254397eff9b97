/** What a room needs of its platform. Tests pass a Durable Object of their own, and virtual time. */
import type { Clock } from '../base/clock.js';
import type { Logger } from '../base/logger.js';
import type { HibernatableSocket } from '../transport/websocket/hibernation.js';

/** The subset of workerd's `WebSocket` that is needed. */
export interface ObjectSocket extends HibernatableSocket {
  /** @throws if the value is too large. */
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): unknown;
}

/** The subset of `DurableObjectStorage` that is needed. */
export interface ObjectStorage {
  readonly kv: {
    get<T>(key: string): T | undefined;
    put(key: string, value: unknown): void;
    delete(key: string): unknown;
    list<T>(options: { prefix: string }): Iterable<[string, T]>;
  };
  transactionSync(run: () => void): void;
  sync(): Promise<void>;
}

/** The subset of `DurableObjectState` that is needed. */
export interface ObjectState {
  readonly storage: ObjectStorage;
  acceptWebSocket(socket: ObjectSocket, tags: string[]): void;
  getWebSockets(tag: string): ObjectSocket[];
  setWebSocketAutoResponse(pair: object): void;
  getWebSocketAutoResponseTimestamp(socket: ObjectSocket): Date | null;
}

/** The surroundings of one room. */
export interface Platform {
  readonly state: ObjectState;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn' | 'error'>;
  /** Returns numbers in [0, 1). */
  random(): number;
}
