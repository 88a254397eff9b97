/** The assembly of messages from `NOTIFY` payloads, which any role may send. */
import { expect, test } from 'vitest';
import { fromPayloads, toPayloads } from '../../src/backend/postgres-notify.node.js';

const piecesOf = (length: number) => toPayloads([['a'.repeat(32), new Uint8Array(length).fill(7)]])[1];
const [first = '', second = '', third = ''] = piecesOf(15_000);

test.each([
  ['other text', ['', 'hello', '0 0 0 AAAA']],
  ['a missing start', [second, third]],
  ['a missing middle', [first, third]],
  ['a missing end', [first, second]],
  ['a repeated piece', [first, second, second, third]],
  ['short pieces', ['0 0 2 AAAA', '0 1 2 AAAA']],
  ['one byte too many', piecesOf(15_002)],
  ['a large message', piecesOf(100_000)],
])('only the next message arrives after %s', (_name, payloads) => {
  const received: Uint8Array[] = [];
  const handle = fromPayloads(15_001, (bytes) => received.push(bytes));
  for (const payload of [...payloads, first, second, third]) handle(payload);
  expect(received).toEqual([new Uint8Array(15_000).fill(7)]);
});
