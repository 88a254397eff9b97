/** Message and request definitions, and their schemas. */
import { describe, expect, test } from 'vitest';
import { defineMessage, defineRequest, type Schema } from '../../../src/index.js';
import { validate } from '../../../src/messages/message.js';
import { failing } from '../../support/cluster-harness.js';

const kinds: [string, (type: number) => { readonly type: number }][] = [
  ['messages', defineMessage],
  ['requests', defineRequest],
];

describe.each(kinds)('%s', (_, define) => {
  test.each([128, 129, 65_535])('may have the type %i', (type) => {
    expect(define(type).type).toBe(type);
    expect(Object.isFrozen(define(type))).toBe(true);
  });

  test.each([127, 65_536, 0, -1, 128.5, Number.NaN, Number.POSITIVE_INFINITY])('may not have the type %s', (type) => {
    expect(() => define(type)).toThrow(
      expect.objectContaining({
        code: 'ERR_OPTION',
        message: `message type ${type} must be an integer from 128 to 65535`,
      }),
    );
  });

  test('rejects a string as its type with a clear error', () => {
    expect(() => define('129' as unknown as number)).toThrow(
      'message type "129" (a string) must be an integer from 128',
    );
  });
});

describe('validate', () => {
  const schema = (check: (value: unknown) => unknown): Schema => ({
    '~standard': { version: 1, vendor: 'test', validate: check as Schema['~standard']['validate'] },
  });

  test('lets everything through without a schema', async () => {
    expect(await validate(undefined, 'x')).toBe('x');
  });

  test("returns the schema's output, synchronously or not", async () => {
    const [once, later] = [schema(() => ({ value: 'made' })), schema(async () => ({ value: undefined }))];
    expect([await validate(once, 'x'), await validate(later, 'x')]).toEqual(['made', undefined]);
  });

  test.each([
    ['issues', () => ({ issues: [{ message: 'too short' }, { message: 'too dull' }] }), 'too short; too dull'],
    ['later issues', async () => ({ issues: [{ message: 'no' }] }), 'no'],
    ['no reason', () => ({ issues: [] }), ''],
    ['a rejection', () => Promise.reject(new Error('offline')), 'offline'],
    ['no result at all', () => undefined, expect.stringMatching(/undefined/)],
    ['a throw', failing('broken'), 'broken'],
  ])('refuses by %s', async (_, check, message) => {
    await expect(validate(schema(check), 'x')).rejects.toMatchObject({ code: 'ERR_INVALID_DATA', message });
  });
});
