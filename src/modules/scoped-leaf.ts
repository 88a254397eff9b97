/**
 * A leaf with a scope may use no store, lock or election, because all leaves share those. The gateway enforces that.
 * This file makes the leaf's calls fail with the reason.
 */
import { GossipError } from '../base/errors.js';
import { leafScopeOf, type ModuleHost, OUTSIDE_SCOPE_TEXT } from '../cluster/module-host.js';
import type { Cluster } from '../index.js';

/** The error for a leaf that was admitted with a scope, or `undefined` for any other member. */
export function scopeRefusal(cluster: Cluster): GossipError | undefined {
  return leafScopeOf(cluster) === undefined ? undefined : new GossipError('ERR_REFUSED', OUTSIDE_SCOPE_TEXT);
}

/** @throws GossipError `ERR_REFUSED` */
export function checkNoScope(cluster: Cluster): void {
  const refusal = scopeRefusal(cluster);
  if (refusal) throw refusal;
}

/** For a module that starts before the leaf knows its scope: logs the error, and passes it to the calls that wait. */
export function whenScoped(host: ModuleHost, refuse?: (error: GossipError) => void): void {
  if (!host.isNewLeaf) return;
  let isKnown = false;
  host.duringLogin({
    perform: ({ type }) => {
      const refusal = type === 'admitted' && !isKnown && scopeRefusal(host.cluster);
      if (!refusal) return;
      isKnown = true;
      host.log('warn', refusal.message);
      refuse?.(refusal);
    },
  });
}
