/** The calls of `Channels` at a full member, which go straight to its hub. */
import { abortError, GossipError } from '../../base/errors.js';
import { settingsOf } from '../../cluster/module-host.js';
import { type ChannelMessage, GAP_TYPE, INBOX, type Position, type PresenceChange } from '../../subscriptions/port.js';
import { type Subscription, SubscriptionState } from '../../subscriptions/subscription.js';
import type { HubSubscriber } from './hub/rooms.js';
import type { ChannelCount, ChannelProvider, SubscribeOptions } from './provider.js';
import { HubShell } from './shell.js';

export class ServerProvider extends HubShell implements ChannelProvider {
  readonly #tracer = settingsOf(this.host.cluster).tracer;

  declareServerOnly(pattern: string): void {
    this.hub.declareServerOnly(pattern);
  }

  publish(channel: string, type: string | number, data: unknown): Promise<void> {
    return this.publishDraft({ channel, type, payload: this.host.encode(data), context: this.#tracer.inject?.() });
  }

  sendToUser(user: string, type: string | number, data: unknown): Promise<void> {
    return this.publish(INBOX + user, type, data);
  }

  on(): never {
    throw new GossipError(
      'ERR_OPTION',
      'channels.on() works only at a leaf, which has a user; call subscribe() instead',
    );
  }

  count(name: string): Promise<ChannelCount> {
    return this.census.take({ count: name });
  }

  async isOnline(user: string): Promise<boolean> {
    return (await this.census.take({ online: user })).users > 0;
  }

  subscribe(
    channel: string,
    { presence, user, timeoutMs = Infinity, signal }: SubscribeOptions,
  ): Promise<Subscription> {
    const { host, hub } = this;
    const encodeState = (state: unknown) => (state === undefined ? undefined : host.encode(state));
    const sender = hub.newSender();
    let seq = 0;
    const state = new SubscriptionState(channel, {
      clock: host.clock,
      tracer: this.#tracer,
      handlers: host.handlers,
      decode: (bytes) => host.decode(bytes),
      failed: (error, what, index) => host.handlerFailed(what, error, undefined, index),
      publish: (type, data) =>
        this.publishDraft({
          channel,
          type,
          payload: host.encode(data),
          sender,
          seq: ++seq,
          user,
          context: this.#tracer.inject?.(),
        }),
      setPresence: (value) => hub.setPresence(subscriber, encodeState(value)),
      unsubscribe: async () => void hub.detach(subscriber, false),
    });
    let settle = { resolve: (_: Subscription) => {}, reject: (_: GossipError) => {} };
    const subscriber: HubSubscriber = {
      channel,
      sender,
      user,
      reads: true,
      watches: true,
      isServer: true,
      ready: (position: Position, present: readonly PresenceChange[]) => {
        state.ready(position, present);
        settle.resolve(state.subscription);
      },
      message: (message: ChannelMessage) => (message.type === GAP_TYPE ? state.gap() : state.message(message)),
      presence: (changes) => state.presence(changes),
      gap: () => state.gap(),
      ended: (error) => {
        state.ended(error);
        settle.reject(error);
      },
    };
    const giveUp = (error: GossipError) => {
      hub.detach(subscriber, false);
      subscriber.ended(error);
    };
    const abort = () => giveUp(abortError(signal));
    const expire = () => giveUp(new GossipError('ERR_TIMEOUT', `subscribe did not finish within ${timeoutMs} ms`));
    const stopTimer = timeoutMs < Infinity ? host.clock.schedule(timeoutMs, expire) : undefined;
    signal?.addEventListener('abort', abort);
    return new Promise<Subscription>((resolve, reject) => {
      settle = { resolve, reject };
      if (signal?.aborted) throw abortError(signal);
      hub.attach(subscriber, { presence: encodeState(presence) });
    }).finally(() => {
      stopTimer?.();
      signal?.removeEventListener('abort', abort);
    });
  }
}
