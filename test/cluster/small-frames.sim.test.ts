/** With a very low `limits.frameBytesMax`, member tables are split to fit it, for members and for leaves. */
import { expect, test } from 'vitest';
import { createGateway } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage } from '../../src/index.js';
import { code, Harness } from '../support/cluster-harness.js';
import { TRUSTING } from '../support/trusting.js';

const sizes = [2500, 6000, 16 * 1024, 50_000];

/** Nine members whose tables take several frames. */
async function crowded(frameBytesMax: number, bytes = frameBytesMax / 4) {
  const harness = new Harness();
  const limits = { frameBytesMax };
  const members = await harness.members(9, (i) => ({ limits, metadata: { text: 'x'.repeat(bytes), i } }));
  return { harness, limits, members };
}

const unsent = (members: readonly Cluster[]) => members.map((one) => one.stats().packetsNotEncoded);

test.each(sizes)('joins and table syncs work with frames of %i bytes', async (size) => {
  const { harness, limits, members } = await crowded(size);
  const late = await harness.member({ limits });
  await harness.within(late.join('m0'), 1000);
  expect(late.members()).toHaveLength(10);
  await harness.clock.advance(60_000);
  for (const one of [...members, late]) {
    const known = one.members().map(({ metadata }) => String(metadata.text ?? '').length);
    expect(known.sort()).toEqual([0, ...Array(9).fill(size / 4)].sort());
  }
  expect(unsent([...members, late])).toEqual(Array(10).fill(0));
});

test.each(sizes)('with frames of %i bytes a leaf joins and receives all members', async (size) => {
  const { harness, limits, members } = await crowded(size);
  const gateway = await createGateway(members[0] as Cluster, { ...TRUSTING, url: 'ws://m0/gossip' });
  for (const own of [limits, {}]) {
    const leaf = await harness.leaf(new Map([[gateway.url, gateway]]), { limits: own });
    await harness.within(leaf.join(), 1000);
    expect(leaf.members().filter(({ via }) => !via)).toHaveLength(9);
    const heard: unknown[] = [];
    leaf.on(defineMessage(129), ({ data }) => heard.push(data));
    members[8]?.broadcast(defineMessage(129), 'x');
    await harness.clock.advance(200);
    expect(heard).toEqual(['x']);
  }
  expect(unsent(members)).toEqual(Array(9).fill(0));
});

test('a leaf with a lower frame limit joins its gateway', async () => {
  const { harness, members } = await crowded(4 * 1024 * 1024, 20_000);
  const gateway = await createGateway(members[0] as Cluster, { ...TRUSTING, url: 'ws://m0/gossip' });
  const leaf = await harness.leaf(new Map([[gateway.url, gateway]]), { limits: { frameBytesMax: 16 * 1024 } });
  await harness.within(leaf.join(), 1000);
  expect(leaf.members()).toHaveLength(10);
});

test('splits tables to fit the decompression limit', async () => {
  const harness = new Harness();
  const limits = { decompressedBytesMax: 10_000 };
  const members = await harness.members(9, () => ({ limits, metadata: { text: 'x'.repeat(2500) } }));
  const late = await harness.member({ limits });
  await harness.within(late.join('m0'), 1000);
  expect(late.members()).toHaveLength(10);
  expect(unsent(members)).toEqual(Array(9).fill(0));
});

test('hundreds of members are compared and forgotten in frames of 4 KiB', async () => {
  const harness = new Harness();
  const limits = { frameBytesMax: 4096 };
  const members = await harness.members(60, () => ({ limits }));
  await Promise.all(members.slice(30).map((one) => one.leave({ timeoutMs: 0 })));
  await harness.clock.advance(60_000);
  expect(members[0]?.members().filter(({ state }) => state === 'alive')).toHaveLength(30);
  expect(unsent(members)).toEqual(Array(60).fill(0));
});

test('rejects metadata that cannot fit a frame', async () => {
  const harness = new Harness();
  const limits = { frameBytesMax: 10_000 };
  const tooLarge = code('ERR_TOO_LARGE', /frameBytesMax/);
  await expect(harness.member({ limits, metadata: { text: 'x'.repeat(10_000) } })).rejects.toEqual(tooLarge);
  const member = await harness.member({ limits });
  expect(() => member.setMetadata({ text: 'x'.repeat(10_000) })).toThrow(tooLarge);
});
