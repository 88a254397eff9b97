/** The main entry for Node, Deno and Bun. It adds files for the `rememberPeers` option. */
import type { Cluster } from './cluster/cluster.js';
import { createMember } from './cluster/create-cluster.js';
import type { ClusterOptions } from './cluster/options.js';
import { checkPath } from './read-options.js';

export * from './public-api.js';

/** Starts a member. `rememberPeers` names a file. */
export function createCluster(options: ClusterOptions): Promise<Cluster> {
  return createMember(options, (path) => {
    checkPath('option rememberPeers', path);
    // Few members ask for it.
    return import('./cluster/peer-file.node.js').then(({ peerFile }) => peerFile(path));
  });
}
