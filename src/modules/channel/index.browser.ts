/** `isogossip/channels` for browsers. It supports only leaves, so that no bundle contains the code of servers. */

import { GossipError } from '../../base/errors.js';
import { isLeaf } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { type Channels, type ChannelsOptions, openChannels } from './channels.js';
import { LeafProvider } from './leaf-provider.js';

export type { Publication, Subscription, SubscriptionEvents } from '../../subscriptions/subscription.js';
export { Channels, type ChannelsOptions } from './channels.js';
export type { ChannelCount, SubscribeOptions } from './provider.js';

/** Gives a leaf the channels that its gateway allows. @throws GossipError `ERR_OPTION`, `ERR_CLOSED` */
export function createChannels(cluster: Cluster, options?: ChannelsOptions): Channels {
  return openChannels(cluster, options, () => {
    if (isLeaf(cluster)) return new LeafProvider(cluster);
    throw new GossipError('ERR_OPTION', 'the browser build of isogossip/channels supports only leaves');
  });
}
