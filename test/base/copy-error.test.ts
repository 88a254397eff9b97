/** The copy of an error that a logger gets. */
import { expect, test } from 'vitest';
import { copyError } from '../../src/base/copy-error.js';
import { createLineLogger } from '../../src/base/line-logger.js';

test('shortens the stack after the message has changed', () => {
  const cause = new Error('row\n'.repeat(100_000));
  expect(cause.stack).toContain('row');
  cause.message = `saving: ${cause.message}`;
  const { stack } = copyError(new Error('failed', { cause })).cause as Error;
  expect(stack?.length).toBeLessThan(5000);
  expect(stack).toContain('copy-error.test');
});

test('copies a code only as a short text or number', () => {
  expect(copyError({ code: 'c'.repeat(9000) })).toHaveProperty('code.length', 1200);
  expect(copyError({ code: { token: 'hunter2' } })).not.toHaveProperty('code');
});

test.each([
  ['text', 'text'],
  [{ status: 503 }, '503'],
  [Object.assign(Object.create(null), { code: 'E_PAY' }), 'E_PAY'],
  [Object.create(null), ''],
])('gives %j a message and no stack', (thrown, expected) => {
  const { message, stack } = copyError(thrown);
  expect([message, stack]).toEqual([expected, undefined]);
});

test('the default logger leaves the copy out', () => {
  const lines: string[] = [];
  createLineLogger((line) => lines.push(line)).error('failed', { error: 'full', err: copyError('full') });
  expect(lines).toEqual(['error: failed {"error":"full"}']);
});
