/** The exports of `isogossip/client` that all platforms share. Each adds its own `connect`. */
export { GossipError, type GossipErrorCode } from '../base/errors.js';
export { defineMessage, defineRequest, type MessageType, type RequestType } from '../messages/message.js';
export { RequestError } from '../messages/request-error.js';
export type { Publication, Subscription, SubscriptionEvents } from '../subscriptions/subscription.js';
export type { SubscribeOptions } from '../subscriptions/subscriptions.js';
export type { Client, ClientOptions, ClientStatus, ClientStatusEvent } from './client.js';
