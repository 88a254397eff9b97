/**
 * Fields of a member's record that travel as its last tags. Released members pass on a record's tags,
 * and nothing else that they do not know.
 */
import type { Limits } from '../../base/limits.js';
import type { MemberRecord } from '../packet.js';

/** Followed by `=NAME`, or by `~NAME` if members without a name are accepted. Always the last tag. */
const CLUSTER = 'isogossip:cluster';
const COMPRESSOR = 'isogossip:compressor=';
const REVISION_2 = 'isogossip:r2';
const STORELESS = 'isogossip:storeless';
const TCP_ONLY = 'isogossip:tcp-only';

/** Returns the record with these fields added to its tags. */
export function withHiddenTags(record: MemberRecord, limits: Limits): MemberRecord {
  const { cluster, compressor, revision2, storeless, tcpOnly } = record;
  if (!cluster && !compressor && !revision2 && !storeless && !tcpOnly) return record;
  const last = cluster ? [`${CLUSTER}${cluster.acceptUnnamed ? '~' : '='}${cluster.name}`] : [];
  // A member works without these tags, so they are left out rather than exceed a limit.
  const optional = [
    storeless && STORELESS,
    tcpOnly && TCP_ONLY,
    revision2 && REVISION_2,
    compressor && COMPRESSOR + compressor,
  ]
    .filter((tag): tag is string => !!tag && fits(tag, limits.stringBytesMax))
    .slice(0, Math.max(0, limits.tagsMax - record.tags.length - last.length));
  return { ...record, tags: [...record.tags, ...optional, ...last] };
}

function fits(tag: string, bytesMax: number): boolean {
  return tag.length * 3 <= bytesMax || new TextEncoder().encode(tag).length <= bytesMax;
}

/** Moves these fields from the tags of a received record to its properties. */
export function takeHiddenTags(record: { -readonly [K in keyof MemberRecord]: MemberRecord[K] }): void {
  const take = (prefix: string, lengthMin: number): string | undefined => {
    const tag = record.tags.at(-1);
    if (!tag?.startsWith(prefix) || tag.length < prefix.length + lengthMin) return undefined;
    record.tags = record.tags.slice(0, -1);
    return tag.slice(prefix.length);
  };
  const cluster = take(CLUSTER, 2);
  if (cluster) record.cluster = { name: cluster.slice(1), acceptUnnamed: cluster[0] === '~' };
  record.compressor = take(COMPRESSOR, 1);
  if (take(REVISION_2, 0) !== undefined) record.revision2 = true;
  if (take(TCP_ONLY, 0) !== undefined) record.tcpOnly = true;
  if (take(STORELESS, 0) !== undefined) record.storeless = true;
}
