/** Each per-leaf limit applies to every packet, whether the gateway's options or `authorize` set it. */
import { describe, expect, test } from 'vitest';
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from '../../src/gateway/admission.js';
import { Allowance } from '../../src/gateway/limits/allowance.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import type { MemberRecord } from '../../src/wire/packet.js';
import { code } from '../support/cluster-harness.js';
import { gatewayWorld } from './world.js';

const blob = defineMessage<Uint8Array>(129);
const read = defineRequest<number, Uint8Array>(130);

describe.each(['options', 'authorize'])('limits set by %s', (source) => {
  const worldWith = (limits: Partial<ConnectionLimits>) =>
    gatewayWorld(source === 'options' ? { limits } : { authorize: () => ({ limits }) });

  test('an oversized response fails its request at the leaf', async () => {
    const { h, a, b, leaf: start } = await worldWith({ payloadBytesMax: 1000 });
    const { leaf, join } = await start();
    leaf.handle(read, ({ data }) => new Uint8Array(data));
    await join();
    await h.clock.advance(1000);
    await expect(h.within(b.request(leaf.id, read, 1000), 500)).rejects.toEqual(code('ERR_HANDLER'));
    expect(await h.within(b.request(leaf.id, read, 900), 500)).toHaveLength(900);
    expect([leaf.stats().messagesNotSent, a.stats().leafOverSize]).toEqual([1, 0]);
  });

  test('the gateway fails the request of an oversized response', async () => {
    const world = await worldWith({ payloadBytesMax: 1000 });
    const client = await world.client();
    const response = world.a.request(client.id, read, 0).catch((error) => error);
    await world.h.clock.advance(50);
    const { messageId = 0n } = client.got.find((packet) => packet.type === 'request') as { messageId?: bigint };
    const payload = new Uint8Array(1001);
    client.say({ type: 'reply', from: client.id, to: world.a.id, messageId, status: 'ok', payload });
    expect(await world.h.within(response, 500)).toEqual(code('ERR_HANDLER'));
    expect(world.a.stats().leafOverSize).toBe(1);
  });

  test('metadata is limited at admission and afterwards', async () => {
    const world = await worldWith({ metadataBytesMax: 100 });
    const note = (length: number) => ({ metadata: { note: 'x'.repeat(length) }, metadataBytes: 1 });
    expect((await world.client(note(100))).bye).toContain('limits.metadataBytesMax (100)');
    const client = await world.client();
    const { record } = client.got[0] as { record: MemberRecord };
    for (const length of [80, 100]) {
      client.say({
        type: 'state',
        from: client.id,
        records: [{ ...record, ...note(length) }],
        last: true,
        whole: false,
      });
    }
    await world.h.clock.advance(2000);
    for (const member of [world.a, world.b]) expect(member.member(client.id)?.metadata.note).toHaveLength(80);
    expect(world.a.stats().leafOverSize).toBe(1);
  });

  test.each([
    [100_000, 3, 1],
    [12_000_000, 120, 0],
  ])('a queueBytesMax of %i applies to a stalled leaf', async (queueBytesMax, count, expelled) => {
    const world = await worldWith({ queueBytesMax });
    const client = await world.client();
    client.theirs.hold();
    for (let n = 0; n < count; n++) {
      void world.a.send(client.id, blob, new Uint8Array(50_000)).catch(() => {});
      await world.h.clock.advance(1);
    }
    expect(world.a.stats().leavesExpelled).toBe(expelled);
  });

  test('repeated leave messages count against the rate limit', async () => {
    const world = await worldWith({ messagesPerS: 5 });
    const client = await world.client();
    for (let n = 0; n < 31; n++) client.say({ type: 'bye', from: client.id, why: 'left', reason: '' });
    await world.h.clock.advance(10);
    expect(world.a.stats().leafOverRate).toBe(20);
  });
});

test.each([
  [10, 20],
  [0.1, 1],
])('a rate of %d allows a burst of %i before the clock advances', (messagesPerS, burst) => {
  const allowance = new Allowance({ ...DEFAULT_CONNECTION_LIMITS, messagesPerS });
  expect(Array.from({ length: 100 }, () => allowance.take(1, 0)).filter(Boolean)).toHaveLength(burst);
});

test('a leaf responds to more requests than fit its send window', async () => {
  const { h, a, leaf: start } = await gatewayWorld({ limits: { messagesPerS: 100 } });
  const { leaf, join } = await start();
  leaf.handle(read, ({ data }) => new Uint8Array(data));
  await join();
  const responses = Array.from({ length: 500 }, () => a.request(leaf.id, read, 1, { timeoutMs: 20_000 }));
  expect(await h.within(Promise.all(responses), 20_000)).toHaveLength(500);
  expect(leaf.stats().requestsIncoming).toBe(0);
});
