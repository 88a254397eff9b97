/** `isogossip/channels`: publish and subscribe by name, with resume and presence. */
export type { Publication, Subscription, SubscriptionEvents } from '../../channel/subscription.js';
export type { SubscribeOptions } from './backend.js';
export { Channels, type ChannelsOptions, createChannels } from './channels.js';
