/** The part of `Channels` that differs between servers and leaves. Its arguments are already checked. */
import type { GossipError } from '../../base/errors.js';
import type { MessageType } from '../../messages/message.js';
import type { ChannelPort } from '../../subscriptions/port.js';
import type { Subscription } from '../../subscriptions/subscription.js';

/** Options of `channels.subscribe`. */
export interface SubscribeOptions<State = unknown> {
  /** Makes the subscription appear in `users()` with this state. At most 1 KiB when encoded. */
  readonly presence?: State;
  /**
   * The user for whom a server subscribes: the key in `users()`, and `from.user` of the subscription's
   * messages. Default: none, and a random key in `users()`. A leaf's user comes from its gateway.
   */
  readonly user?: string;
  /**
   * How long to wait until the subscription has started; may be `Infinity`. Default: as for a client at a leaf, and no
   * limit at a server.
   */
  readonly timeoutMs?: number;
  /** Aborts the wait. It has no effect once the subscription has started. */
  readonly signal?: AbortSignal;
  /** @internal For the hooks at a leaf, as in a client's `subscribe`. */
  readonly onRetry?: (error: GossipError) => void;
}

/** The result of `channels.count`. */
export interface ChannelCount {
  /** Different users. A browser without a user counts as one, and a server's subscription without one does not. */
  readonly users: number;
  /** The subscriptions of browsers and servers that receive messages or presence. */
  readonly subscriptions: number;
}

export interface ChannelProvider {
  /** Absent at a leaf. */
  readonly port?: ChannelPort;
  /** @param open - has the subscription from its start to its end. */
  subscribe(name: string, options: SubscribeOptions, open: Set<Subscription>): Promise<Subscription>;
  publish(name: string, message: MessageType<unknown>, data: unknown): Promise<void>;
  sendToUser(user: string, message: MessageType<unknown>, data: unknown): Promise<void>;
  on(event: MessageType<unknown> | 'gap', handler: (value: never) => unknown): () => void;
  count(name: string): Promise<ChannelCount>;
  isOnline(user: string): Promise<boolean>;
  refresh(name: string): Promise<void>;
  revoke(user: string, name: string): Promise<void>;
  declareServerOnly(pattern: string): void;
}
