/**
 * `isogossip/group`: selects cluster members by tag or metadata, so that you can list them and send
 * them messages and requests.
 */
import { checkCluster } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import type { GroupCriteria } from './criteria.js';
import { DataGroup, type DataGroupOptions } from './data-group.js';
import { Group } from './group.js';

export type { Criterion, GroupCriteria } from './criteria.js';
export type { AskOptions, GroupAnswer, RequestAnyOptions } from './requests.js';
export type { GroupEvent } from './roster.js';
export { DataGroup, type DataGroupOptions, Group };

/**
 * Creates a group of the members that match a tag, metadata conditions, or both. With no conditions
 * it contains every member. The group is populated immediately and stays up to date until it is
 * closed.
 * @throws GossipError `ERR_OPTION`
 * @example
 * ```ts
 * import { createGroup } from 'isogossip/group';
 *
 * const databases = createGroup(cluster, { tag: 'db', where: { zone: 'eu' } });
 * for (const { address } of databases) console.log(address);
 * ```
 */
export function createGroup(cluster: Cluster, criteria: GroupCriteria = {}): Group {
  checkCluster('createGroup', cluster);
  return new Group(cluster, criteria);
}

/**
 * Creates a group that stores a value for each member.
 * @throws GossipError `ERR_OPTION`
 * @example
 * ```ts
 * import { createDataGroup } from 'isogossip/group';
 *
 * const seen = createDataGroup(cluster, { create: () => Date.now() });
 * console.log(seen.get(cluster.id)); // when this member entered the group
 * ```
 */
export function createDataGroup<T>(cluster: Cluster, options: DataGroupOptions<T>): DataGroup<T> {
  checkCluster('createDataGroup', cluster);
  return new DataGroup(cluster, options);
}
