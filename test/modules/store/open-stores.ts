/** Test stores on members with an in-memory transport. All are closed after each test. */
import { afterEach } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { createStore, type Store, type StoreOptions } from '../../../src/modules/store/store.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness } from '../../support/cluster-harness.js';

const open = new Set<Store>();

/** To be called once by each test file, as files share their modules. */
export function closeStores(): void {
  afterEach(async () => {
    // A test may leave a disk that fails.
    for (const store of open) await store.close().catch(() => {});
    open.clear();
  });
}

export async function storeOn(h: Harness, cluster: Cluster, options: StoreOptions = {}): Promise<Store> {
  const random = new Random(open.size + 1);
  const store = await createStore(cluster, { clock: h.clock, random: () => random.unit(), ...options });
  open.add(store);
  return store;
}

/** Members that know each other, each with a store; the first three stores by name, too. */
export async function stores(count: number, options: StoreOptions = {}) {
  const h = new Harness();
  const members = await h.members(count);
  const all: Store[] = [];
  for (const member of members) all.push(await storeOn(h, member, options));
  const [a, b, c] = all as [Store, Store, Store];
  return { h, members, all, a, b, c };
}
