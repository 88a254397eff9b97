/** The configuration of the protocol. `cluster/options.ts` checks it, and has the defaults and presets. */
import { REVISION } from '../base/features.js';
import type { Limits } from '../base/limits.js';
import type { MemberId } from '../base/member-id.js';
import type { Metadata } from '../base/metadata.js';
import type { MemberRecord, NativePacket } from '../wire/packet.js';
import type { Timing } from './context.js';

export type { Timing };

/** The configuration that members and leaves have in common. */
export interface MachineConfig {
  id: MemberId;
  address: string;
  tags: readonly string[];
  applicationVersion: string;
  /** The cluster's name. An empty string means none. */
  clusterName?: string;
  /** Also accepts members without a `clusterName`. */
  acceptUnnamed?: boolean;
  /** Its name is announced to the other members. */
  compressor?: { readonly name: string } | undefined;
  /** The member has no UDP socket. */
  tcpOnly?: boolean | undefined;
  keepsStores?: boolean;
  metadata: Metadata;
  metadataBytes: number;
  timing: Timing;
  limits: Limits;
  /** Unix milliseconds at monotonic zero. */
  epochMs: number;
  seed: number;
}

export interface LeafConfig extends MachineConfig {
  /** URLs of gateways, the preferred one first. */
  gateways: readonly string[];
  /** The secret by which the leaf proves to a gateway that its id is its own. */
  proof: Uint8Array;
  /** The application supplies a ticket for each connection attempt, which the gateway checks. */
  hasTickets?: boolean;
  /** The size of a packet's frame. */
  frameBytes?(packet: NativePacket): number;
}

/** Version of the native protocol. A joiner with another version is refused. */
export const PROTOCOL_VERSION = 1;

/** Builds this member's initial record. */
export function ownRecord(config: MachineConfig, start: bigint): MemberRecord {
  const { id, address, tags, clusterName: name, acceptUnnamed = false } = config;
  const { applicationVersion, metadata, metadataBytes } = config;
  return {
    id,
    incarnation: start,
    state: 'alive',
    dialect: 'native',
    bilingual: false,
    version: start,
    address,
    tags,
    cluster: name ? { name, acceptUnnamed } : undefined,
    compressor: config.compressor?.name,
    tcpOnly: config.tcpOnly || undefined,
    storeless: config.keepsStores === false || undefined,
    revision: REVISION,
    protocolVersion: PROTOCOL_VERSION,
    applicationVersion,
    metadata,
    metadataBytes,
  };
}
