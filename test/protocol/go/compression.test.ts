/** Go peers do not announce their compressor, so a member learns it from their frames. */
import { expect, test, vi } from 'vitest';
import { errorMessage } from '../../../src/base/errors.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { resolveLogger } from '../../../src/base/logger.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { COMPRESSED } from '../../../src/wire/packet.js';
import { encodeFrame } from '../../../tools/go-like/frame.js';
import { shamaton } from '../../../tools/go-like/msgpack.js';
import { alone } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

const LONG = 'x'.repeat(5000);

test('a Go peer gets compressed frames after sending one', async () => {
  const compressor = snappy();
  const [h, member] = await alone({ v1: gossipV1(), compressor });
  member.handle(defineRequest(200), () => null);
  const go = await MemoryGoPeer.start(h, idOf(99), { compressFrom: 2000 });
  await h.within(member.join('go'), 5000);
  await h.clock.advance(1000);
  const compress = vi.spyOn(compressor, 'compress');
  const isCompressed = async () => {
    const heard = go.heard.length;
    compress.mockClear();
    await member.send(go.id, defineMessage(141), LONG);
    await h.until(() => go.heard.length > heard, 1000);
    return compress.mock.calls.length > 0;
  };
  expect(await isCompressed()).toBe(false);
  await h.within(go.request(member.id, 200, LONG), 2000);
  expect(await isCompressed()).toBe(true);
  // A process without the compressor may have taken its place.
  go.join('m0');
  await h.clock.advance(1000);
  expect(await isCompressed()).toBe(false);
});

test.each([
  ['snappy', { compressor: snappy() }],
  ['no compressor', {}],
])('a member with %s joins and reads S2 peers', async (_, options) => {
  const [h, member] = await alone({ v1: gossipV1(), ...options });
  member.handle(defineRequest<string, number>(200), ({ data }) => data.length);
  const go = await MemoryGoPeer.start(h, idOf(99), { version: '0.34', compressFrom: 256, s2: true });
  go.setMetadata({ about: LONG });
  const joined = member.join('go');
  // Loading the built-in compressors takes real time, so virtual time passes slowly.
  const stateSoon = () => h.clock.advance(10).then(() => member.member(go.id)?.state);
  await expect.poll(stateSoon, { timeout: 20_000 }).toBe('alive');
  await h.within(joined, 5000);
  expect(member.member(go.id)?.metadata.about).toBe(LONG);
  expect(await h.within(go.request(member.id, 200, LONG.repeat(200)), 2000)).toBe(1_000_000);
});

test('a reply that decrypts but is corrupt blames the compressor', async () => {
  const key = new Uint8Array(32).fill(1);
  const [h, member] = await alone({ v1: gossipV1(), cipher: aesGcm([key]), compressor: snappy() });
  const reply = { type: 0, senderId: idOf(99), targetId: undefined, tag: undefined, messageId: 1n, ttl: 1 };
  const payload = Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff);
  const frame = encodeFrame({ ...reply, replyExpected: false, payload }, { codec: shamaton(), key });
  frame[1] = (frame[1] as number) | COMPRESSED;
  await h.network.transport({ address: 'go' }).start({
    logger: resolveLogger(undefined),
    limits: DEFAULT_LIMITS,
    receive: async () => frame,
    disconnected() {},
    moved() {},
    count() {},
  });
  const failure = await h.within(member.join('go').catch(errorMessage), 20_000);
  expect(failure).toMatch(/snappy: the block .* same compressor/);
  expect(failure).not.toMatch(/key|cipher/);
});
