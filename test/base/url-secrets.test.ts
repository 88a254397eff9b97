/** Errors, logs and `health()` show neither the password nor the query of a URL. */
import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import { Failures } from '../../src/base/failures.js';
import { resolveLogger } from '../../src/base/logger.js';
import { RequestError } from '../../src/messages/request-error.js';
import { KINDS, startBrowser } from '../client/both-kinds.js';

test.each([
  ['ws://ada:123/x@host', 'ws://***@host'],
  ['gateway wss://host/gossip?token=x: refused', 'gateway wss://host/gossip?***: refused'],
  ['"http://ada:x@host/a?b", and (ws://host?c).', '"http://***@host/a?***", and (ws://host?***).'],
  ['ws://ada:1?x@host', 'ws://***@?***'],
  ['ws://host?mail=a@b&token=x', 'ws://***@?***'],
  ['is ws://host:1/a#b in file:///@scope/a.js?', 'is ws://host:1/a#b in file:///@scope/a.js?'],
])('an error and a log print %s as %s', (text, shown) => {
  const lines: unknown[] = [];
  resolveLogger({ warn: (...line) => void lines.push(line) }).warn(text, { detail: text });
  expect(lines).toEqual([[shown, { detail: shown }]]);
  expect(new GossipError('ERR_ADDRESS', text).message).toBe(shown);
});

test("the application's RequestError keeps its URL", () => {
  expect(new RequestError('PAY', 'see https://shop/pay?id=1').message).toBe('see https://shop/pay?id=1');
});

test.each(KINDS)("a refused %s never prints its gateway's query", async (kind) => {
  const lines: unknown[] = [];
  const note = (...line: unknown[]) => void lines.push(line);
  const logger = { debug: note, info: note, warn: note, error: note };
  const { w, client } = await startBrowser(kind, '', {}, { logger, gateways: ['wss://balancer/?token=secret'] });
  note(await w.wait(client.whenReady().catch((error) => error)));
  await w.h.clock.advance(1000);
  const printed = inspect(lines, { depth: 10 });
  expect(printed).toContain('wss://balancer/?***: not authorized');
  expect(printed).not.toContain('secret');
});

test.each(KINDS)('a refused %s gets the reason of authorize unchanged', async (kind) => {
  const reason = JSON.stringify({ login: 'https://shop/@ada/login?next=/chat', code: 'EXPIRED' });
  const gateways = ['wss://balancer/?token=secret'];
  const { w, client } = await startBrowser(kind, 'ada', { authorize: () => reason }, { gateways });
  for (const call of [client.whenReady, client.reconnect]) {
    const error = await w.wait(call.call(client).catch((error) => error));
    expect(error.message).toContain(reason);
    expect(inspect(error)).not.toContain('secret');
  }
});

test.each([
  'GET https://api/items?key=secret failed',
  'first line\nGET https://ada:secret@api/items',
  `cannot reach redis://:${'secret'.repeat(300)}@cache`,
])("a logged exception hides its URL's secrets in every field: %#", (text) => {
  const lines: unknown[] = [];
  const { error: write } = resolveLogger({ error: (...line) => void lines.push(line) });
  const frame = '    at run (https://shop/app.js?v=1:10:5)';
  const error = new Error(text, { cause: new Error(text) });
  // The stack keeps the first message when a library changes it.
  error.stack = `Error: ${text}\n${frame}`;
  error.message = `retried: ${text}`;
  new Failures({ now: () => 0 }).log(write, 'a handler failed', error);
  const printed = inspect(lines, { depth: 10 });
  expect(printed).toContain(frame.trim());
  expect(printed.replaceAll('url-secrets', '')).not.toContain('secret');
});

test('secrets stay hidden after a polyfill has replaced Error', () => {
  const native = Error;
  globalThis.Error = new Proxy(native, {});
  const { message } = new GossipError('ERR_UNREACHABLE', 'cannot reach redis://user:secret@db');
  globalThis.Error = native;
  expect(message).toBe('cannot reach redis://***@db');
});
