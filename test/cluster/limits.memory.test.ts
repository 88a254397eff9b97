/** The queues of a member's shell, measured by retained memory. */
import { expect, test } from 'vitest';
import { defineMessage, defineRequest } from '../../src/index.js';
import { alone, pair, settled } from '../support/cluster-harness.js';
import { MIB, retainedBytes } from '../support/retained.js';

const never = () => new Promise<never>(() => {});

test.each([
  ['large', 1500, 60_000],
  ['small', 60_000, 1],
])('an unread events() iterator is bounded with %s metadata', async (_, count, bytes) => {
  const [, a] = await alone();
  const events = a.events();
  const before = retainedBytes();
  for (let n = 0; n < count; n++) a.setMetadata({ n, data: crypto.randomUUID().repeat(bytes / 36) });
  expect(retainedBytes() - before).toBeLessThan(24 * MIB);
  expect(a.stats().eventsDropped).toBeGreaterThan(count / 2);
  await events.return?.();
});

test.each([
  ['large', 150, MIB, 80],
  ['small', 50_000, 1, 80],
])('%s messages that wait for a schema are bounded', async (_, count, bytes, mibMax) => {
  const [, a, b] = await pair();
  const waiting: unknown[] = [];
  const validate = (value: unknown) => {
    waiting.push(value);
    return never();
  };
  const note = defineMessage(130, { '~standard': { version: 1, vendor: 'test', validate } });
  b.on(note, () => {});
  const unchecked = defineMessage(130);
  const before = retainedBytes();
  for (let n = 0; n < count; n++) await a.send(b.id, unchecked, new Uint8Array(bytes), { reliable: false });
  await settled();
  expect(retainedBytes() - before).toBeLessThan(mibMax * MIB);
  expect(waiting.length).toBeLessThanOrEqual(1000);
  expect(b.stats().messagesOverLimit).toBeGreaterThan(count / 4);
});

test('open requests do not keep their encoded payloads', async () => {
  const [, a, b] = await pair();
  const upload = defineRequest(130);
  const data = new Uint8Array(MIB);
  const before = retainedBytes();
  b.shell.responder.respond = () => {};
  for (let n = 0; n < 100; n++) {
    a.request(b.id, upload, data).catch(() => {});
    await settled();
  }
  expect(a.stats().requestsPending).toBe(100);
  expect(retainedBytes() - before).toBeLessThan(20 * MIB);
});

test('large requests with waiting handlers are bounded', async () => {
  const [, a, b] = await pair();
  const upload = defineRequest(130);
  const data = new Uint8Array(3 * MIB);
  b.handle(upload, never);
  const before = retainedBytes();
  for (let n = 0; n < 130; n++) {
    a.request(b.id, upload, data).catch(() => {});
    await settled();
  }
  expect(b.stats()).toMatchObject({ requestsIncoming: 86, incomingRequestsOverLimit: 44 });
  expect(retainedBytes() - before).toBeLessThan(300 * MIB);
});
