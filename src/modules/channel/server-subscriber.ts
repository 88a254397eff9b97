/** Connects one subscription of a server's application to the hub. Closures would take several times its memory. */
import { abortError, GossipError } from '../../base/errors.js';
import type { Tracer } from '../../base/tracing.js';
import { outgoingOf } from '../../cluster/module-host.js';
import type { MessageType } from '../../messages/message.js';
import {
  type ChannelMessage,
  GAP_TYPE,
  type Position,
  type PresenceChange,
  type Subscriber,
} from '../../subscriptions/port.js';
import { type Subscription, type SubscriptionOwner, SubscriptionState } from '../../subscriptions/subscription.js';
import type { SubscribeOptions } from './provider.js';
import type { HubShell } from './shell.js';

export class ServerSubscriber implements Subscriber, SubscriptionOwner {
  readonly sender: string;
  readonly reads = true;
  readonly watches = true;
  readonly isServer = true;
  readonly #state: SubscriptionState;
  #seq = 0;
  /** Present until it is ready or has ended. */
  #settle: ((error?: GossipError) => void) | undefined;

  /** @param open - has the subscription from its start to its end. */
  constructor(
    private readonly provider: HubShell,
    private readonly tracer: Tracer,
    readonly channel: string,
    readonly user: string | undefined,
    private readonly open: Set<Subscription>,
  ) {
    this.sender = provider.hub.newSender();
    this.#state = new SubscriptionState(channel, this);
  }

  get clock() {
    return this.provider.host.clock;
  }

  get handlers() {
    return this.provider.host.handlers;
  }

  start({ presence, timeoutMs = Infinity, signal }: SubscribeOptions): Promise<Subscription> {
    const { hub } = this.provider;
    const giveUp = (error: GossipError) => {
      hub.detach(this, false);
      this.ended(error);
    };
    const abort = () => giveUp(abortError(signal));
    const expire = () => giveUp(new GossipError('ERR_TIMEOUT', `subscribe did not finish within ${timeoutMs} ms`));
    const stopTimer = timeoutMs < Infinity ? this.clock.schedule(timeoutMs, expire) : undefined;
    signal?.addEventListener('abort', abort);
    return new Promise<Subscription>((resolve, reject) => {
      this.#settle = (error) => (error ? reject(error) : resolve(this.#state.subscription));
      if (signal?.aborted) throw abortError(signal);
      hub.attach(this, { presence: this.#encodeState(presence) });
    }).finally(() => {
      this.#settle = undefined;
      stopTimer?.();
      signal?.removeEventListener('abort', abort);
    });
  }

  refuse(event: string): never {
    throw new GossipError('ERR_OPTION', `a server's subscription has no ${event}; load the data directly`);
  }

  traced(handler: (publication: never) => unknown, message: Omit<ChannelMessage, 'channel'>): typeof handler {
    const { tracer } = this;
    if (!tracer.isWrapping) return handler;
    return (publication) => tracer.run('channel', message.type, () => handler(publication), message);
  }

  decode(bytes: Uint8Array): unknown {
    return this.provider.host.decode(bytes);
  }

  failed(error: unknown, what: string, index?: number): void {
    this.provider.host.handlerFailed(what, error, undefined, index);
  }

  publish(type: string | number, data: unknown, message: MessageType<unknown>): Promise<void> {
    const { provider, channel, sender, user } = this;
    const payload = provider.host.encode(outgoingOf(provider.host.cluster).data(message, data));
    const context = this.tracer.inject?.();
    return provider.publishDraft({ channel, type, payload, sender, seq: ++this.#seq, user, context });
  }

  setPresence(state: unknown): void {
    this.provider.hub.setPresence(this, this.#encodeState(state));
  }

  async unsubscribe(): Promise<void> {
    this.open.delete(this.#state.subscription);
    this.provider.hub.detach(this, false);
  }

  ready(position: Position, present: readonly PresenceChange[]): void {
    this.open.add(this.#state.subscription);
    this.#state.ready(position, present);
    this.#settle?.();
  }

  message(message: ChannelMessage): void {
    if (message.type === GAP_TYPE) this.#state.gap();
    else this.#state.message(message);
  }

  presence(changes: readonly PresenceChange[]): void {
    this.#state.presence(changes);
  }

  gap(): void {
    this.#state.gap();
  }

  ended(error: GossipError): void {
    this.open.delete(this.#state.subscription);
    this.#state.ended(error);
    this.#settle?.(error);
  }

  #encodeState(state: unknown): Uint8Array | undefined {
    return state === undefined ? undefined : this.provider.host.encode(state);
  }
}
