import { expect, test } from 'vitest';
import { createChannels } from '../../../src/modules/channel/index.js';
import { clientWorld } from '../../client/world.js';

test.each([
  { afterMs: 0, ready: false },
  { afterMs: 60_000, ready: true },
])('channels opened $afterMs ms after the join leave ready $ready', async ({ afterMs, ready }) => {
  const w = await clientWorld(1);
  const cluster = await w.h.member();
  await w.wait(cluster.join(w.servers[0].cluster.address));
  await w.h.clock.advance(afterMs);
  createChannels(cluster);
  expect(cluster.health().ready).toBe(ready);
  await w.h.until(() => cluster.health().ready, 1000);
});
