/** One row of the member table. There may be tens of thousands, so rows are small and share their common fields. */

import { OLDEST_REVISION } from '../../base/features.js';
import { fnv1a } from '../../base/hash.js';
import type { MemberId } from '../../base/member-id.js';
import { type Metadata, NO_METADATA } from '../../base/metadata.js';
import type { ClusterName, Dialect, MemberRecord, MemberState, MemberUpdate } from '../../wire/packet.js';

/** A read-only view of a member, used by the state machines of both full members and leaves. */
export type KnownMember = Readonly<MemberRecord>;

const RANK: Record<MemberState, number> = { alive: 0, suspect: 1, leaving: 2, dead: 3 };

/** Whether claim A about a member's state overrides claim B. @source SWIM §4.2, with `leaving` added before `dead`. */
export function outranks(aIncarnation: bigint, a: MemberState, bIncarnation: bigint, b: MemberState): boolean {
  return aIncarnation > bIncarnation || (aIncarnation === bIncarnation && RANK[a] > RANK[b]);
}

/**
 * Returns why two members cannot share a cluster, or `undefined`. The check is symmetric. Go peers have no cluster name
 * and are always accepted.
 * @param ours - the member that rejects the other. Its name comes first in the text.
 */
export function otherCluster(ours: Pick<MemberRecord, 'cluster' | 'dialect'>, theirs: typeof ours): string | undefined {
  const [a, b] = [ours.cluster, theirs.cluster];
  if (ours.dialect === 'v1' || theirs.dialect === 'v1' || a?.name === b?.name) return undefined;
  if (a && b) return `cluster "${a.name}" does not accept members of cluster "${b.name}"`;
  const named = (a ?? b) as ClusterName;
  return named.acceptUnnamed ? undefined : `cluster "${named.name}" does not accept members without a clusterName`;
}

/** Whether a member is a full member of this library: no leaf, no Go peer, and not unknown. */
export function isNativeServer(row: Pick<MemberRecord, 'dialect' | 'via'> | undefined): boolean {
  return row?.dialect === 'native' && !row.via;
}

/** The two kinds that count separately against `limits.membersMax`. Go peers are servers. */
export type MemberKind = 'server' | 'leaf';

export function kindOf({ via }: Pick<MemberRecord, 'via'>): MemberKind {
  return via ? 'leaf' : 'server';
}

/** Whether a full member runs an unsupported release. Any member whose limits leave no room for its revision shows 2. */
export function isTooOld({ revision = 0 }: Pick<MemberRecord, 'revision'>): boolean {
  return revision < OLDEST_REVISION && revision !== 2;
}

/** The fields that many members have in common. Rows with equal traits share one object. */
export type MemberTraits = Readonly<
  Pick<
    MemberRecord,
    | 'dialect'
    | 'bilingual'
    | 'via'
    | 'tags'
    | 'cluster'
    | 'compressor'
    | 'tcpOnly'
    | 'storeless'
    | 'revision'
    | 'protocolVersion'
    | 'applicationVersion'
  >
>;

function traitsOf(record: Readonly<MemberRecord>): MemberTraits {
  const { dialect, bilingual, via, tags, cluster, compressor, tcpOnly, revision } = record;
  const { storeless, protocolVersion, applicationVersion } = record;
  return {
    dialect,
    bilingual,
    via,
    tags,
    cluster,
    compressor,
    tcpOnly,
    storeless,
    revision,
    protocolVersion,
    applicationVersion,
  };
}

/**
 * One member. All fields are set from the start: V8 needs three times the memory for an object that gets more later.
 */
export class MemberRow {
  readonly id: MemberId;
  // The member's own description, covered by `version`.
  version: bigint;
  address: string;
  traits: MemberTraits;
  /** `undefined`: left out for its size. */
  metadata: Metadata | undefined;
  metadataBytes: number;
  // What failure detection has found out about it, here or on other members.
  incarnation: bigint;
  state: MemberState;
  /** Monotonic time, in whole milliseconds, of the latest packet from the member that cannot be a replay. */
  lastReceivedMs: number;
  /** Monotonic time of the latest change of `state`. It increases with every change. */
  stateMs: number;
  /** Monotonic time at which the member entered our table. */
  readonly sinceMs: number;

  constructor(record: Readonly<MemberRecord>, nowMs: number, traits: MemberTraits = traitsOf(record)) {
    const { id, version, address, metadata, metadataBytes, incarnation, state } = record;
    this.id = id;
    this.version = version;
    this.address = address;
    this.traits = traits;
    this.metadata = metadataBytes > 0 ? metadata : NO_METADATA;
    this.metadataBytes = metadataBytes;
    // V8 allocates each bigint separately. These two are usually equal, so they can share one.
    this.incarnation = incarnation === version ? version : incarnation;
    this.state = state;
    this.lastReceivedMs = this.stateMs = this.sinceMs = Math.ceil(nowMs);
  }

  get dialect(): Dialect {
    return this.traits.dialect;
  }

  get bilingual(): boolean {
    return this.traits.bilingual;
  }

  get via(): MemberId | undefined {
    return this.traits.via;
  }

  get tags(): readonly string[] {
    return this.traits.tags;
  }

  get cluster(): ClusterName | undefined {
    return this.traits.cluster;
  }

  get compressor(): string | undefined {
    return this.traits.compressor;
  }

  get tcpOnly(): boolean | undefined {
    return this.traits.tcpOnly;
  }

  get storeless(): boolean | undefined {
    return this.traits.storeless;
  }

  get revision(): number | undefined {
    return this.traits.revision;
  }

  get protocolVersion(): number {
    return this.traits.protocolVersion;
  }

  get applicationVersion(): string {
    return this.traits.applicationVersion;
  }
}

/** Whether a member is alive or suspect: others count it, probe it and send to it. */
export function isActive({ state }: { readonly state: MemberState }): boolean {
  return state === 'alive' || state === 'suspect';
}

/** Builds the record of a member for other members. */
export function toRecord(row: MemberRow, withMetadata: boolean): MemberRecord {
  // A spread would give each record a hidden class of its own in V8: 390 bytes.
  return {
    id: row.id,
    incarnation: row.incarnation,
    state: row.state,
    dialect: row.dialect,
    bilingual: row.bilingual,
    via: row.via,
    version: row.version,
    address: row.address,
    tags: row.tags,
    cluster: row.cluster,
    compressor: row.compressor,
    tcpOnly: row.tcpOnly,
    storeless: row.storeless,
    revision: row.revision,
    protocolVersion: row.protocolVersion,
    applicationVersion: row.applicationVersion,
    metadata: withMetadata ? row.metadata : undefined,
    metadataBytes: row.metadataBytes,
  };
}

/** Builds a state update for a member. @param by - the member that made the claim. */
export function stateUpdate(row: MemberRow, by: MemberId): Extract<MemberUpdate, { kind: 'state' }> {
  return { kind: 'state', id: row.id, incarnation: row.incarnation, state: row.state, by };
}

/** The number of buckets in the table. Each has its own fingerprint, so that it can be compared separately. */
export const BUCKETS = 256;

/** A member's bucket: the last byte of its id. */
export function bucketOf(id: MemberId): number {
  return Number.parseInt(id.slice(-2), 16);
}

/**
 * A hash of what two tables must agree on: FNV-1a over the id, the incarnation, the version and the state, mixed in the
 * end so that equal changes of two rows do not cancel out. Rows that are not active count as absent.
 */
export function hash(row: Readonly<MemberRecord>): number {
  if (!isActive(row)) return 0;
  let h = fnv1a(row.id);
  for (const time of [row.incarnation, row.version]) {
    h = Math.imul(h ^ Number(BigInt.asUintN(32, time)), 0x01000193);
    h = Math.imul(h ^ Number(time >> 32n), 0x01000193);
  }
  h = Math.imul(h ^ RANK[row.state], 0x01000193);
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  return h ^ (h >>> 13);
}
