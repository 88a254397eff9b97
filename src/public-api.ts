/** The exports that all main entries share. Each entry adds its own `createCluster`. */

export type { Cipher, KeyedCipher, Keyring } from './cipher/cipher.js';
export type { Clock } from './clock.js';
export type { RequestHandler } from './cluster/answers.js';
export { Cluster } from './cluster/cluster.js';
export type { ClusterEvent, EventMap, Member, Message } from './cluster/events.js';
export {
  defineMessage,
  defineRequest,
  type MessageType,
  type RequestType,
  type Schema,
  type SchemaResult,
} from './cluster/message.js';
export { type ClusterOptions, PRESETS, type Preset, type V1Plugin } from './cluster/options.js';
export type { PeerMemory } from './cluster/peer-memory.js';
export type { Stats } from './cluster/stats.js';
export type { ClusterStatus, Health, StatusEvent } from './cluster/status.js';
export type { Codec } from './codec/codec.js';
export type { Compressor } from './compressor/compressor.js';
export { GossipError, type GossipErrorCode } from './errors.js';
export { DEFAULT_LIMITS, type Limits } from './limits.js';
export type { Logger, LogLevel, LogMethod, ResolvedLogger } from './logger.js';
export type { Timing } from './protocol/config.js';
export type { VisibleState } from './protocol/effect.js';
export type { MemberId } from './protocol/member-id.js';
export type { Metadata } from './protocol/metadata.js';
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
