/** Errors, logs and `health()` show neither the password nor the query of a URL. */
import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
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
