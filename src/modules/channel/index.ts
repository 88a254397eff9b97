/** `isogossip/channels`: publish and subscribe by name, with resume and presence. */
import { isLeaf } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { type Channels, type ChannelsOptions, openChannels } from './channels.js';
import { LeafProvider } from './leaf-provider.js';
import { ServerProvider } from './server-provider.js';

export type { Publication, Subscription, SubscriptionEvents } from '../../subscriptions/subscription.js';
export { Channels, type ChannelsOptions } from './channels.js';
export type { ChannelCount, SubscribeOptions } from './provider.js';

/**
 * Gives a member channels. Several libraries in one process may each call it; they share the connections
 * to other servers. `cluster.leave()` hands recent messages to another server, so a restart causes no gap.
 * A leaf uses the channels that its gateway's `authorizeChannel` allows.
 * @throws GossipError `ERR_OPTION`, `ERR_CLOSED`
 * @example
 * ```ts
 * import { createChannels } from 'isogossip/channels';
 *
 * const channels = createChannels(cluster, { serverOnly: ['jobs', 'internal:*'] });
 * ```
 */
export function createChannels(cluster: Cluster, options?: ChannelsOptions): Channels {
  return openChannels(cluster, options, () =>
    isLeaf(cluster) ? new LeafProvider(cluster) : new ServerProvider(cluster),
  );
}
