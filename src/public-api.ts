/** The exports that all main entries share. Each entry adds its own `createCluster`. */

export type { Clock } from './base/clock.js';
export { GossipError, type GossipErrorCode } from './base/errors.js';
export { DEFAULT_LIMITS, type Limits } from './base/limits.js';
export type { Logger, LogLevel, LogMethod, ResolvedLogger } from './base/logger.js';
export type { MemberId } from './base/member-id.js';
export type { Metadata } from './base/metadata.js';
export type { TracedCall, Tracing } from './base/tracing.js';
export type { Cipher, KeyedCipher, Keyring } from './cipher/cipher.js';
export { Cluster } from './cluster/cluster.js';
export type { ClusterEvent, EventMap, Member, Message } from './cluster/events.js';
export type { CallStats } from './cluster/messaging/call-stats.js';
export type { RequestHandler } from './cluster/messaging/responder.js';
export { type ClusterOptions, PRESETS, type Preset, type V1Plugin } from './cluster/options.js';
export type { PeerMemory } from './cluster/peers/peer-memory.js';
export type { Stats } from './cluster/stats.js';
export type { ClusterStatus, Health, StatusEvent } from './cluster/status.js';
export type { WaitForOptions } from './cluster/wait-for.js';
export type { Codec } from './codec/codec.js';
export type { Compressor } from './compressor/compressor.js';
export {
  defineMessage,
  defineRequest,
  defineStream,
  type MessageType,
  type RequestType,
  type Schema,
  type SchemaResult,
  type StreamType,
} from './messages/message.js';
export { RequestError } from './messages/request-error.js';
export type { Timing } from './protocol/config.js';
export type { VisibleState } from './protocol/effect.js';
export type {
  AddressClaim,
  Carriage,
  FrameSource,
  GatewayList,
  RequestOptions,
  SendOptions,
  Transport,
  TransportHost,
} from './transport/transport.js';
export type { Dialect, MemberState } from './wire/packet.js';
