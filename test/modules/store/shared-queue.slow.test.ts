/** Many first syncs at once share the send queue between two servers. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { Harness, recorder } from '../../support/cluster-harness.js';

const KEYS = 60;
const URL = 'wss://a/';

/** Two servers. The source sends 100 MB a second, and its queue fits six pages. */
async function servers(...names: string[]) {
  const h = new Harness();
  const logger = recorder();
  const memory = h.network.transport({ address: 'source' });
  let freeMs = 0;
  const send: typeof memory.send = async (address, frame, how) => {
    const copy = frame.slice();
    freeMs = Math.max(freeMs, h.clock.now()) + copy.length / 100_000;
    h.clock.schedule(freeMs - h.clock.now(), () => void memory.send(address, copy, how).catch(() => {}));
  };
  const source = await h.member({ transport: { ...memory, send }, logger, limits: { sendQueueBytesMax: 800_000 } });
  for (const name of names) {
    const store = await createStore(source, { name });
    for (let n = 0; n < KEYS; n++) await store.set(`k${n}`, 'x'.repeat(30_000));
  }
  await h.clock.advance(100);
  const other = await h.member();
  await h.within(other.join('source'), 5000);

  async function expectNoDrop(opening: Promise<Store>[]) {
    for (const store of await h.within(Promise.all(opening), 2000)) expect(store.keys()).toHaveLength(KEYS);
    expect(logger.lines.filter((line) => line.includes('responsesOverLimit'))).toEqual([]);
  }
  return { h, other, expectNoDrop };
}

test('several stores download without overflowing the send queue', async () => {
  const names = ['a', 'b', 'c', 'd'];
  const { other, expectNoDrop } = await servers(...names);
  await expectNoDrop(names.map((name) => createStore(other, { name })));
});

test('leaves of another gateway do not overflow it', async () => {
  const { h, other, expectNoDrop } = await servers('default');
  const expose = [{ leaves: 'none' as const }, { store: 'default' }];
  const gateways = new Map([[URL, await createGateway(other, { url: URL, authorize: () => true, expose })]]);
  const leaves = await Promise.all([1, 2, 3, 4].map(() => h.leaf(gateways)));
  await h.within(Promise.all(leaves.map((leaf) => leaf.join())), 5000);
  await h.clock.advance(500);
  await expectNoDrop(leaves.map((leaf) => createStore(leaf)));
});
