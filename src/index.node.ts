/** The main entry for Node, Deno and Bun. It adds files for the `rememberPeers` option. */

import { checkPath } from './base/read-options.js';
import type { Cluster } from './cluster/cluster.js';
import { createMember } from './cluster/create-cluster.js';
import type { ClusterOptions } from './cluster/options.js';

export * from './public-api.js';

/** Starts a member. `rememberPeers` names a file. */
export function createCluster(options: ClusterOptions): Promise<Cluster> {
  return createMember(options, (path) => {
    checkPath('option rememberPeers', path);
    // Few members ask for it.
    return import('./cluster/peers/peer-file.node.js').then(({ peerFile }) => peerFile(path));
  });
}
