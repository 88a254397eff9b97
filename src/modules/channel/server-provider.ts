/** The calls of `Channels` at a full member, which go straight to its hub. */
import { GossipError } from '../../base/errors.js';
import { settingsOf } from '../../cluster/module-host.js';
import { INBOX } from '../../subscriptions/port.js';
import type { Subscription } from '../../subscriptions/subscription.js';
import type { ChannelCount, ChannelProvider, SubscribeOptions } from './provider.js';
import { ServerSubscriber } from './server-subscriber.js';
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

  subscribe(channel: string, options: SubscribeOptions, open: Set<Subscription>): Promise<Subscription> {
    return new ServerSubscriber(this, this.#tracer, channel, options.user, open).start(options);
  }
}
