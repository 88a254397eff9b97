/** Replicas that find the old ones through a backend, and have another key. */
import { expect, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { createStore } from '../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { pass, withBackend } from './world.js';

const world = withBackend();

test.each(['the relay', 'addresses'])('a deploy with a wrong key gets no store, over %s', async (kind) => {
  const network = createMemoryNetwork();
  const start = async (byte: number) => {
    const cipher = aesGcm([new Uint8Array(32).fill(byte)]);
    const member = await world.start({ cipher, ...(kind === 'addresses' && { transport: network.transport() }) });
    return Object.assign(member, { outcome: createStore(member, { durable: false }).catch((error) => error.code) });
  };
  const seconds = async (count: number, check = () => {}) => {
    for (let second = 0; second < count; second++) {
      await pass(1000).then(() => vi.dynamicImportSettled());
      check();
    }
  };
  const old = await start(1);
  await pass(10_000);
  const added = await Promise.all([start(2), start(2)]);
  await seconds(4, () => expect(added.map((one) => one.health().ready)).toEqual([false, false]));
  await seconds(20);
  expect(await Promise.all(added.map(({ outcome }) => outcome))).toEqual(['ERR_JOIN_REJECTED', 'ERR_JOIN_REJECTED']);
  expect(old.health().ready).toBe(true);
});
