/** A number in `acks` means the same after a restart as before it. */
import { expect, test } from 'vitest';
import { code, Harness } from '../../support/cluster-harness.js';
import { closeStores, storeOn } from './open-stores.js';

closeStores();

test('a replica that restarts alone cannot meet acks: 1', async () => {
  const h = new Harness();
  const members = await h.members(3);
  for (const member of members) await storeOn(h, member);
  for (const member of members) await member.close();
  const restart = async (address: string) =>
    h.within(
      storeOn(h, await h.member({ transport: h.network.transport({ address }), join: ['m0', 'm1', 'm2'] })),
      10_000,
    );
  const store = await restart('m1');
  const write = () => h.within(store.set('k', 1, { acks: 1, timeoutMs: 3000 }), 4000);
  await h.clock.advance(20_000);
  await expect(write()).rejects.toEqual(code('ERR_TIMEOUT', /^0 of 1 /));
  await restart('m2');
  await h.clock.advance(60_000);
  await expect(write()).resolves.toBeUndefined();
});
