/** Standard Schemas on messages and requests: what senders, callers and logs learn about invalid data. */
import { expect, test } from 'vitest';
import { defineMessage, defineRequest, type Schema, type SchemaResult } from '../../../src/index.js';
import { code, failing, pair, recorder } from '../../support/cluster-harness.js';

const schemaOf = <T>(validate: (value: unknown) => SchemaResult<T>): Schema<T> => ({
  '~standard': { version: 1, vendor: 'test', validate },
});

test('an invalid request or response names the field', async () => {
  const [, a, b] = await pair();
  const schema = schemaOf(() => ({ issues: [{ message: 'too short', path: ['lines', 0, { key: 'sku' }] }] }));
  for (const [type, atHandler, atCaller] of [
    [130, { request: schema }, {}],
    [131, {}, { response: schema }],
    [132, {}, { request: schema }],
  ] as const) {
    a.handle(defineRequest(type, atHandler), () => 1);
    const order = defineRequest(type, atCaller);
    await expect(b.request(a.id, order, 1)).rejects.toEqual(code('ERR_INVALID_DATA', /lines\.0\.sku: too short$/));
  }
});

test("a schema's exception does not reach the caller", async () => {
  const [, a, b] = await pair();
  const order = defineRequest(130, { request: schemaOf(failing('password wrong')) });
  a.handle(order, () => 1);
  await expect(b.request(a.id, defineRequest(130), 1)).rejects.toEqual(code('ERR_HANDLER', /^(?!.*password)/));
});

test.each([
  ['many issues', schemaOf(() => ({ issues: Array(20_000).fill({ message: 'not a string' }) })), /and 19995 more/],
  ['one long issue', schemaOf(() => ({ issues: [{ message: 'x'.repeat(1e6) }] })), /x…/],
  ['a long exception', schemaOf(failing('x'.repeat(1e6))), /x…/],
])('%s stay short in health() and the log', async (_, request, expected) => {
  const logger = recorder();
  const [, a, b] = await pair({ logger }, {});
  const names = defineRequest(130, { request });
  a.handle(names, () => 1);
  const error = await b.request(a.id, defineRequest(130), 1).catch((error) => error);
  expect(a.health().reasons.join()).toMatch(expected);
  const fields = logger.fields.map((one) => ({ ...one, err: undefined }));
  // The folders in a stack depend on where the checkout is.
  const text = JSON.stringify([a.health(), fields, String(error)]).replace(/file:\S*\//g, '');
  expect(text.length).toBeLessThan(4000);
  // The copy of the error repeats the message in its stack.
  for (const one of logger.fields) expect(JSON.stringify(one?.err ?? '').length).toBeLessThan(4000);
});

test('schemas that expect undefined receive undefined', async () => {
  const [h, a, b] = await pair();
  const nothing = schemaOf((value) => (value === undefined ? { value } : { issues: [{ message: 'not void' }] }));
  const ping = defineRequest(130, { request: nothing, response: nothing });
  const wake = defineMessage(131, nothing);
  const received: unknown[] = [];
  a.handle(ping, ({ data }) => void received.push(data));
  a.on(wake, ({ data }) => received.push(data));
  expect(await b.request(a.id, ping, undefined)).toBeUndefined();
  await b.send(a.id, wake, undefined);
  await h.clock.advance(10);
  expect(received).toEqual([undefined, undefined]);
});
