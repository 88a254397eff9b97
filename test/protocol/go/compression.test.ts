/** Go peers do not announce their compressor, so a member learns it from their frames. */
import { expect, test, vi } from 'vitest';
import { snappy } from '../../../src/compressor/snappy.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { gossipV1 } from '../../../src/v1.js';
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
