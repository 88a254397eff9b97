/** The copy of an error that a logger gets. */
import { format } from 'node:util';
import { expect, test } from 'vitest';
import { copyError } from '../../src/base/copy-error.js';
import { Failures } from '../../src/base/failures.js';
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

const TYPED = 'tea\x1b[31m\x9b\r\nforged a@b';

function changed(error: Error, fields: object): Error {
  expect(error.stack).toBeDefined();
  return Object.assign(error, fields);
}

test.each([
  ['a message', new Error(TYPED)],
  ['a long message', new Error(TYPED.repeat(1000))],
  ['a message that imitates a frame', new Error(`${TYPED}\n    at forged (a.js:1:1)`)],
  ['a replaced message', changed(new Error(TYPED), { message: 'other' })],
  ['a name', changed(new Error('failed'), { name: `${TYPED}Error` })],
  ['a code', changed(new Error('failed'), { code: TYPED, input: TYPED })],
  ['the end of a stack', changed(new Error('failed'), { stack: `${new Error('failed').stack}\nCaused by: ${TYPED}` })],
  ['a cause', new Error('failed', { cause: new Error(TYPED) })],
  ['a thrown string', new Error('failed', { cause: TYPED })],
  ['an AggregateError', new AggregateError([new Error(TYPED), new Error(TYPED)])],
])("console escapes a visitor's text in %s", (_, thrown) => {
  let printed = '';
  new Failures(performance).log((...line) => (printed = format(...line)), 'a handler failed', thrown);
  expect(printed).toMatch(/tea\\+u001b/);
  expect(printed).not.toMatch(/(?!\n)\p{Cc}|^\s*(at )?forged/mu);
  expect(printed).toMatch(/^ +at .*copy-error\.test/m);
});

test.each([new Error('failed').stack, 'find@https://a.example/a.js:1:2\nmap@[native code]\n@https://a.example/:3:4\n'])(
  'an ordinary stack is unchanged (%#)',
  (stack) => expect(copyError({ message: 'failed', stack }).stack).toBe(stack),
);
