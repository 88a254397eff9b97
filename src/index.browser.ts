/** The main entry for browsers, where a member is always a leaf. It omits the code of full members. */
import type { WithPartialLogger } from './base/logger.js';
import type { Cluster } from './cluster/cluster.js';
import { createLeaf } from './cluster/create-leaf.js';
import type { ClusterOptions } from './cluster/options.js';

export * from './public-api.js';

/** Starts a leaf, a member that connects through a gateway. `rememberPeers` names an IndexedDB database. */
export function createCluster(options: WithPartialLogger<ClusterOptions>): Promise<Cluster> {
  return createLeaf(options as ClusterOptions, async (name) =>
    (await import('./cluster/peers/peer-database.js')).peerDatabase(name),
  );
}
