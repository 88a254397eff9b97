/** The main entry for Node, Deno and Bun. It adds files for the `rememberPeers` option, and a check of host names. */

import type { WithPartialLogger } from './base/logger.js';
import { checkPath } from './base/read-options.js';
import type { Cluster } from './cluster/cluster.js';
import { createMember } from './cluster/create-cluster.js';
import type { ClusterOptions } from './cluster/options.js';
import { isIp } from './transport/address.js';

export * from './public-api.js';

/** Starts a member. `rememberPeers` names a file. */
export async function createCluster(options: WithPartialLogger<ClusterOptions>): Promise<Cluster> {
  const { transport, join } = options ?? {};
  // Loaded on demand, because most members have no host name.
  if (transport?.ownHosts?.some(({ bind, advertise }) => [bind, advertise].some((host) => host && !isIp(host))))
    await (await import('./cluster/loopback-names.node.js')).checkLoopbackNames(transport, join);
  return createMember(options as ClusterOptions, (path) => {
    checkPath('option rememberPeers', path);
    // Few members ask for it.
    return import('./cluster/peers/peer-file.node.js').then(({ peerFile }) => peerFile(path));
  });
}
