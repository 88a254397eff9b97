/** A caller with a group of workers, in virtual time. */
import { type Cluster, type ClusterOptions, defineRequest } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { Harness } from '../../support/cluster-harness.js';

export const work = defineRequest<unknown, unknown>('work', { idempotent: true });
/** The same request, which runs at most once. */
export const once = defineRequest<unknown, unknown>('work');
export const never = () => new Promise(() => {});

/** The workers have no handlers. */
export async function fleet(count: number, caller: Partial<ClusterOptions> = {}, worker: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  const members = await h.members(count + 1, (index) => (index ? { tags: ['worker'], ...worker } : caller));
  const [api, ...workers] = members as [Cluster, Cluster, Cluster];
  const addWorker = () => h.member({ tags: ['worker'], join: api.address });
  return { h, api, workers, addWorker, group: createGroup(api, { tag: 'worker' }) };
}
