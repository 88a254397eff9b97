/** The exports of `isogossip/client` that all platforms share. Each adds its own `connect`. */
export { GossipError, type GossipErrorCode } from '../base/errors.js';
export {
  defineMessage,
  defineRequest,
  defineStream,
  type MessageType,
  type RequestType,
  type Schema,
  type StreamType,
} from '../messages/message.js';
export { RequestError } from '../messages/request-error.js';
export type { OpenStreamOptions, ResumeStreamOptions, StreamCalls } from '../streams/calls.js';
export type { ChunkStream } from '../streams/reader.js';
export type { Publication, Subscription, SubscriptionEvents } from '../subscriptions/subscription.js';
export type { SubscribeOptions } from '../subscriptions/subscriptions.js';
export type { Client, ClientOptions, ClientStatus, ClientStatusEvent } from './client.js';
export { type ClientStreams, clientStreams } from './streams.js';
