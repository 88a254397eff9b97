/** The exports of `isogossip/client` that all platforms share. Each adds its own `connect`. */
export { GossipError, type GossipErrorCode } from '../base/errors.js';
export type { Publication, Subscription, SubscriptionEvents } from '../channel/subscription.js';
export { defineMessage, defineRequest, type MessageType, type RequestType } from '../cluster/messaging/message.js';
export { RequestError } from '../cluster/messaging/request-error.js';
export type { Client, ClientOptions, ClientStatus, ClientStatusEvent } from './client.js';
export type { SubscribeOptions } from './subscriptions.js';
