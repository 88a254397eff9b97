/** A store whose messages exceed what its leaf may send says so, with the value that would help. */
import { expect, test } from 'vitest';
import { type ConnectionLimits, createGateway } from '../../../src/gateway/gateway.js';
import type { ClusterOptions } from '../../../src/index.js';
import { Oversize } from '../../../src/modules/store/oversize.js';
import type { ShellContext } from '../../../src/modules/store/shell-context.js';
import { createStore } from '../../../src/modules/store/store.js';
import { gatewayWorld } from '../../gateway/world.js';
import { alone, recorder } from '../../support/cluster-harness.js';

const expose = [{ store: 'default', write: true }];
const warnings = ({ lines }: ReturnType<typeof recorder>) => lines.filter((line) => line.startsWith('warn'));

async function start(first: Partial<ConnectionLimits>, own: ClusterOptions['limits'] = {}) {
  const admission = { limits: first };
  const {
    h,
    a,
    b,
    leaf: startLeaf,
  } = await gatewayWorld({ expose: [...expose, { leaves: true }], authorize: () => admission });
  const [saved] = [await createStore(a), await createStore(b)];
  const logger = recorder();
  const { leaf, link, join } = await startLeaf('', { logger, limits: own });
  await join();
  const store = await createStore(leaf);
  await h.within(store.whenReady(), 10_000);
  const reasons = () => leaf.health().reasons.filter((reason) => reason.includes('store'));
  /** Reconnects with the value that the reason asks for. */
  const follow = async () => {
    const [, option = '', value] = /limits\.(\w+) to at least (\d+)/.exec(reasons().join()) ?? [];
    admission.limits = { [option]: Number(value) };
    link.socket?.terminate();
    await h.until(() => reasons().length === 0, 60_000);
  };
  /** A report that only the test feeds. */
  const oversize = new Oversize({ cluster: leaf, host: { log() {} } as unknown as ShellContext['host'] });
  return { h, saved, store, leaf, link, logger, reasons, follow, admission, oversize, startLeaf };
}

test.each([
  [{ bytesPerS: 20_000 }, 'limits.bytesPerS to at least 131122'],
  [{ payloadBytesMax: 10_000 }, 'limits.payloadBytesMax to at least 262144'],
])('a write above %o is reported until it syncs', async (limits, advice) => {
  const { h, saved, store, leaf, logger, reasons, follow } = await start(limits);
  const { status } = leaf.health();
  await store.set('drawing', 'x'.repeat(50_000));
  for (let passed = 0; passed < 60_000; passed += 500) {
    await h.clock.advance(500);
    expect(reasons()).toEqual([expect.stringContaining(advice)]);
  }
  expect(warnings(logger)).toEqual([expect.stringContaining(advice)]);
  expect(leaf.health().status).toBe(status);
  expect(saved.get('drawing')).toBeUndefined();
  await follow();
  await h.until(() => saved.get('drawing') !== undefined, 30_000);
});

test('the report ends when a smaller value replaces the write', async () => {
  const { h, saved, store, reasons } = await start({}, { frameBytesMax: 40_000 });
  await store.set('drawing', 'x'.repeat(50_000));
  await h.clock.advance(1000);
  expect(reasons()).toEqual([expect.stringContaining("this leaf's limits.frameBytesMax to at least 264192")]);
  await store.set('drawing', 'x');
  await h.until(() => reasons().length === 0, 60_000);
  expect(saved.get('drawing')).toBe('x');
});

test('a leaf that cannot ask for missed changes reports that', async () => {
  const { h, saved, store, link, reasons, follow } = await start({ bytesPerS: 5000 });
  const keys = Array.from({ length: 400 }, (_, n) => String(n).padStart(60, '0'));
  for (const key of keys) void saved.set(key, 1);
  await h.until(() => store.keys().length === keys.length, 10_000);
  const { to } = link;
  link.to = undefined;
  link.socket?.terminate();
  for (const key of keys) void saved.set(key, 2);
  await h.clock.advance(100_000);
  link.to = to;
  await h.until(() => reasons().join().includes('limits.bytesPerS'), 60_000);
  await follow();
  await h.until(() => keys.every((key) => store.get(key) === 2), 30_000);
});

test('an equally stale leaf does not end the report', async () => {
  const { h, saved, store, link, reasons, startLeaf } = await start({ bytesPerS: 5000 });
  const other = await startLeaf();
  await other.join();
  const stores = [store, await createStore(other.leaf)];
  const keys = Array.from({ length: 400 }, (_, n) => String(n).padStart(60, '0'));
  for (const key of keys) void saved.set(key, 1);
  await h.until(() => stores.every((one) => one.keys().length === keys.length), 10_000);
  const { to } = link;
  for (const one of [link, other.link]) {
    one.to = undefined;
    one.socket?.terminate();
  }
  for (const key of keys) void saved.set(key, 2);
  await h.clock.advance(100_000);
  link.to = to;
  await h.until(() => reasons().join().includes('limits.bytesPerS'), 60_000);
  // A member that appears is compared soon.
  other.link.to = to;
  await h.within(other.leaf.reconnect(), 5000);
  for (let passed = 0; passed < 5000; passed += 10) {
    await h.clock.advance(10);
    expect(reasons().join()).toContain('limits.bytesPerS');
  }
});

test('writes that only a pull would carry are reported', async () => {
  const { h, store, leaf, link, reasons } = await start({ bytesPerS: 20_000 });
  const { to } = link;
  link.to = undefined;
  link.socket?.terminate();
  await h.clock.advance(1000);
  // Each fits a message of its own, but the leaf's queue overflows before the large ones.
  for (let n = 0; n < 300; n++) {
    void store.set(n < 297 ? 'small' : `large ${n}`, 'x'.repeat(n < 297 ? 1 : 30_000));
    await h.clock.advance(10);
  }
  expect(reasons().join()).not.toContain('limits.bytesPerS');
  link.to = to;
  await h.until(() => reasons().join().includes('limits.bytesPerS'), 60_000);
  expect(leaf.status).toBe('connected');
});

test('the advice covers a message above the usual size', async () => {
  const { oversize } = await start({ payloadBytesMax: 10_000 });
  oversize.check(['x'.repeat(400_000)]);
  expect(oversize.problem).toContain('limits.payloadBytesMax to at least 400006');
});

test('a comparison from before the failure ends no report', async () => {
  const { oversize } = await start({ payloadBytesMax: 10_000 });
  const compared = oversize.comparing();
  oversize.check(['x'.repeat(50_000)]);
  compared(true);
  expect(oversize.problem).toBeDefined();
});

test('a raised limit ends the report of a busy store', async () => {
  const { h, leaf, admission, oversize } = await start({ payloadBytesMax: 10_000 });
  oversize.check(['x'.repeat(50_000)]);
  oversize.comparing()(false);
  expect(oversize.problem).toBeDefined();
  admission.limits = {};
  await h.within(leaf.reconnect(), 5000);
  oversize.comparing()(false);
  expect(oversize.problem).toBeUndefined();
});

test.each([
  [{ bytesPerS: 20_000 }, {}, /limits.bytesPerS to at least 131122/],
  [{ bytesPerS: 9000, payloadBytesMax: 9000 }, {}, /payloadBytesMax to at least 262144.*bytesPerS/],
  [{}, { frameBytesMax: 200_000 }, /server's limits.frameBytesMax to at least 264192/],
])('a gateway with %j and frames of %j exposes no store', async (limits, ofMember, text) => {
  const [, member] = await alone({ limits: ofMember });
  const options = { authorize: () => true, url: 'wss://a/', limits };
  const message = expect.stringMatching(text);
  await expect(createGateway(member, { ...options, expose })).rejects.toMatchObject({ code: 'ERR_OPTION', message });
  await createGateway(member, { ...options, expose: [] });
});

test('a gateway starts with the least limits that its error names', async () => {
  const [, member] = await alone({ limits: { frameBytesMax: 264_192 } });
  const limits = { bytesPerS: 131_122, payloadBytesMax: 262_144 };
  expect((await createGateway(member, { authorize: () => true, url: 'wss://a/', expose, limits })).url).toBe(
    'wss://a/',
  );
});
