/** `isogossip/ring`: gives each key an owner among the members with a tag, and sends requests to it. */

import { GossipError } from '../../base/errors.js';
import { readOptions } from '../../base/read-options.js';
import { checkCluster } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { Ring } from './ring.js';

export type { RingChange, RingKey } from './ring.js';
export type { Ring };

/** The options of {@link createRing}. */
export interface RingOptions {
  /** The full members with this tag own the keys. Any member can create the ring and call them. */
  tag: string;
}

/**
 * Creates a ring, which maps each key to one member. A join or leave moves only the keys of that
 * member, and suspicion moves none. The ring stays available in a partition, so it is not exclusive:
 * use a lock where two owners would do harm.
 * @throws GossipError `ERR_OPTION`, also if this member already has a ring of this tag open.
 * @example
 * ```ts
 * import { createRing } from 'isogossip/ring';
 *
 * const ring = createRing(cluster, { tag: 'api' });
 * console.log(ring.owner('order:42')?.address);
 * ```
 */
export function createRing(cluster: Cluster, options: RingOptions): Ring {
  checkCluster('createRing', cluster);
  const { tag } = readOptions(options, { tag: 'text' });
  if (!tag) throw new GossipError('ERR_OPTION', 'option tag is required: the members with this tag own the keys');
  return new Ring(cluster, tag);
}
