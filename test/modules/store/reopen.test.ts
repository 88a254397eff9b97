/** A store that is opened again, in virtual time. test/server has the cases with `startServer`. */

import { expect, test } from 'vitest';
import { STARTS } from '../../../src/base/hot-reload.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { openLeaf } from '../../client/both-kinds.js';
import { clientWorld } from '../../client/world.js';
import { savedCopy } from '../../support/saved-copy.js';

async function start(servers = 1) {
  const w = await clientWorld(servers, { expose: [{ store: 'default' }] });
  const cluster = Object.assign(w.servers[0].cluster, { [STARTS]: { count: 2, reloadedAt: 0 } });
  return { w, open: (options?: StoreOptions) => createStore(cluster, { clock: w.h.clock, ...options }) };
}

test.each([true, false])('a new members function keeps serverOnly: %s', async (serverOnly) => {
  const { w, open } = await start();
  await open({ serverOnly, members: () => false });
  const store = await open({ serverOnly, members: () => true });
  const { leaf } = await openLeaf(w, async () => 'ben');
  const tab = await createStore(leaf, { clock: w.h.clock, storage: savedCopy() });
  await Promise.all([store.set('key', 1), w.h.clock.advance(10_000)]);
  expect(tab.get('key')).toBe(serverOnly ? undefined : 1);
});

test('a store that is closing is not returned', async () => {
  const { w, open } = await start(2);
  await createStore(w.servers[1].cluster, { clock: w.h.clock });
  const store = await open();
  await w.h.clock.advance(2000);
  // The handover of this write delays the end.
  const closed = Promise.all([store.set('key', 1), w.servers[0].cluster.leave(), store.close()]);
  await expect(open()).rejects.toThrow('already has the store');
  await w.wait(closed);
});
