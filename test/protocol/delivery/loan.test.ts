/** A loan sends nothing that its stream would hold back. */
import { expect, test } from 'vitest';
import { HEAD_BYTES, ITEM_BYTES } from '../../../src/protocol/delivery/lanes.js';
import { Loan } from '../../../src/protocol/delivery/loan.js';

const payload = new Uint8Array(100);
const segment = { kind: 'message', lane: 0, route: undefined, messageId: 0n, code: 200, total: 100, payload } as const;
const AMPLE = { items: 1000, bytes: 1e6, windowBytes: 1e6, batchBytes: 1e6 };

test.each([
  ['its credit of items', { items: 3 }, 3],
  ['its credit of bytes', { bytes: 3 * (ITEM_BYTES + 100) }, 3],
  ['its window', { windowBytes: 3 * (HEAD_BYTES + 100) }, 3],
  ['the size of a batch', { batchBytes: HEAD_BYTES + 99 }, 0],
])('a loan stays within %s', (_, limit, expected) => {
  const { items, bytes, ...terms } = { ...AMPLE, ...limit };
  const loan = new Loan({ stream: 1n, round: 0, ...terms }, 0, 0, items, bytes);
  let sent = 0;
  for (; sent < 10 && loan.fits(payload.length); sent++) loan.next(segment);
  expect(sent).toBe(expected);
});
