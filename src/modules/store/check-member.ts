/** Refuses a store whose options do not fit the member that opens it. */

import { GossipError } from '../../base/errors.js';
import { MEMBER_FRAME_HEAD_BYTES, STORE_PAYLOAD_BYTES } from '../../base/payload-limit.js';
import { isLeaf, settingsOf } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { hasBackend, logsOf } from '../backend-logs.js';
import { checkNoScope } from '../scoped-leaf.js';
import type { ResolvedStoreOptions } from './options.js';

/** What a message with one entry needs beside the value, keys and fields. Source: guess, above its names and times. */
const ENTRY_HEAD_BYTES = 4096;

/** @throws GossipError `ERR_OPTION`, or `ERR_REFUSED` at a leaf with a scope */
export function checkMember(cluster: Cluster, options: ResolvedStoreOptions): void {
  const { name, tag, serverOnly, durable, persistence } = options;
  checkNoScope(cluster);
  if (tag && !cluster.self.tags.includes(tag))
    throw new GossipError('ERR_OPTION', `this member lacks the store's tag "${tag}"; ${howToGetTag(cluster, tag)}`);
  if (serverOnly && isLeaf(cluster))
    throw new GossipError('ERR_OPTION', 'a leaf cannot open a store with the option serverOnly');
  if (durable && !logsOf(cluster)) {
    const fix = isLeaf(cluster)
      ? "set it only on the servers, which also save a leaf's writes"
      : 'set ISOGOSSIP_BACKEND, or option backend of startServer or startCluster, to a postgres:, redis: or file: URL';
    throw new GossipError('ERR_OPTION', `option durable needs a backend; ${fix}`);
  }
  if (durable === undefined && !persistence && hasBackend(cluster)) {
    const fix = 'pass durable: true to keep it in the backend, or durable: false to keep it in memory';
    throw new GossipError('ERR_OPTION', `the store "${name}" would be lost when all replicas stop; ${fix}`);
  }
  // A leaf's limits depend on its gateway, so `oversize.ts` reports them.
  if (!isLeaf(cluster)) checkFrames(cluster, options);
}

function howToGetTag(cluster: Cluster, tag: string): string {
  if (!isLeaf(cluster)) return 'add it to the tags option of createCluster';
  if (cluster.self.via) return "the gateway's authorize must return it in tags";
  const wait = `cluster.waitFor({ members: 1, tag: ${JSON.stringify(tag)} })`;
  return `a leaf gets its tags when a gateway admits it, so first await ${wait}`;
}

/** A replica that cannot send one of its messages never gets past it. */
function checkFrames(cluster: Cluster, { name, limits }: ResolvedStoreOptions): void {
  // The largest entry travels with the tombstone of the one that it replaces, and each has a key and a field.
  const entryBytes = limits.valueBytesMax + 4 * limits.keyBytesMax + ENTRY_HEAD_BYTES;
  const leastBytes = Math.max(STORE_PAYLOAD_BYTES, entryBytes) + MEMBER_FRAME_HEAD_BYTES;
  const own = settingsOf(cluster).limits;
  const low = (['frameBytesMax', 'decompressedBytesMax'] as const).filter((option) => own[option] < leastBytes);
  if (low.length === 0) return;
  const raise = `raise ${low.map((option) => `limits.${option}`).join(' and ')} to at least ${leastBytes} at all members`;
  const lower = entryBytes > STORE_PAYLOAD_BYTES ? ", or lower the store's limits.valueBytesMax or keyBytesMax" : '';
  throw new GossipError('ERR_OPTION', `the messages of the store "${name}" would not fit a frame; ${raise}${lower}`);
}
