/** The calls of `Channels` at a full member, which go straight to its hub. */
import { GossipError } from '../../base/errors.js';
import { outgoingOf, settingsOf } from '../../cluster/module-host.js';
import type { MessageType } from '../../messages/message.js';
import { keyOf } from '../../messages/message-types.js';
import { INBOX, REFRESH_TYPE } from '../../subscriptions/port.js';
import { STATE_WAIT_MS } from '../../subscriptions/shared-state.js';
import type { Subscription } from '../../subscriptions/subscription.js';
import type { ChannelCount, ChannelProvider, SubscribeOptions } from './provider.js';
import { ServerSubscriber } from './server-subscriber.js';
import { HubShell } from './shell.js';

export class ServerProvider extends HubShell implements ChannelProvider {
  readonly #tracer = settingsOf(this.host.cluster).tracer;

  declareServerOnly(pattern: string): void {
    this.hub.declareServerOnly(pattern);
  }

  publish(channel: string, message: MessageType<unknown>, data: unknown): Promise<void> {
    const payload = this.host.encode(outgoingOf(this.host.cluster).data(message, data));
    return this.publishDraft({ channel, type: keyOf(message), payload, context: this.#tracer.inject?.() });
  }

  sendToUser(user: string, message: MessageType<unknown>, data: unknown): Promise<void> {
    return this.publish(INBOX + user, message, data);
  }

  async refresh(channel: string): Promise<void> {
    const { host, hub } = this;
    // Directly, because the hub may hold or refuse a message.
    const loads = Array.from(hub.refreshListeners, (listener) => listener(channel));
    const sent = this.publishDraft({ channel, type: REFRESH_TYPE, payload: host.encode(null) });
    await host.within(Promise.allSettled([sent, ...loads]), STATE_WAIT_MS);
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

  subscribe(channel: string, options: SubscribeOptions, open: Set<Subscription>): Promise<Subscription> {
    return new ServerSubscriber(this, this.#tracer, channel, options.user, open).start(options);
  }
}
