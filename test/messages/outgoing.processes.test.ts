/** Pruning with the schemas of Zod and Valibot, which this test installs. */
import * as fc from 'fast-check';
import type * as Valibot from 'valibot';
import { describe, expect, test } from 'vitest';
import type * as Zod from 'zod';
import { json } from '../../src/codec/json.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { applySchema, type Schema } from '../../src/messages/message.js';
import { prune, pruneOrWait } from '../../src/messages/outgoing/prune.js';
import { requireFrom } from '../../tools/packages.mjs';

const require = await requireFrom('schemas');
const z: typeof Zod = require('zod');
const v: typeof Valibot = require('valibot');

type Fields = Record<string, unknown>;
type Shape = Record<string, Schema>;

/** The same schemas in both libraries. */
interface Library {
  readonly string: Schema;
  readonly number: Schema;
  readonly date: Schema;
  readonly bytes: Schema;
  readonly any: Schema;
  literal(value: string): Schema;
  object(shape: Shape): Schema;
  loose(shape: Shape): Schema;
  strict(shape: Shape): Schema;
  array(item: Schema): Schema;
  record(item: Schema): Schema;
  union(options: Schema[]): Schema;
  variant(key: string, options: Schema[]): Schema;
  optional(schema: Schema, fallback?: () => unknown): Schema;
  transform<T = Fields>(schema: Schema, change: (value: T) => unknown): Schema;
  before(change: (value: Fields) => unknown, schema: Schema): Schema;
  refine(schema: Schema, check: (value: Fields) => boolean): Schema;
  refineLater(schema: Schema, check: (value: Fields) => Promise<boolean>): Schema;
}

const asZod = (schema: Schema) => schema as Zod.ZodType;
const zod: Library = {
  string: z.string(),
  number: z.number(),
  date: z.date(),
  bytes: z.instanceof(Uint8Array),
  any: z.any(),
  literal: (value) => z.literal(value),
  object: (shape) => z.object(shape),
  loose: (shape) => z.looseObject(shape),
  strict: (shape) => z.strictObject(shape),
  array: (item) => z.array(asZod(item)),
  record: (item) => z.record(z.string(), asZod(item)),
  union: (options) => z.union(options.map(asZod)),
  variant: (key, options) => z.discriminatedUnion(key, options as never),
  optional: (schema, fallback) => (fallback ? asZod(schema).default(fallback) : asZod(schema).optional()),
  transform: (schema, change) => asZod(schema).transform(change as never),
  before: (change, schema) => z.preprocess(change, asZod(schema)),
  refine: (schema, check) => asZod(schema).refine(check as never),
  refineLater: (schema, check) => asZod(schema).refine(check as never),
};

const asValibot = (schema: Schema) => schema as Valibot.GenericSchema<Fields>;
const valibot: Library = {
  string: v.string(),
  number: v.number(),
  date: v.date(),
  bytes: v.instance(Uint8Array),
  any: v.any(),
  literal: (value) => v.literal(value),
  object: (shape) => v.object(shape as Valibot.ObjectEntries),
  loose: (shape) => v.looseObject(shape as Valibot.ObjectEntries),
  strict: (shape) => v.strictObject(shape as Valibot.ObjectEntries),
  array: (item) => v.array(asValibot(item)),
  record: (item) => v.record(v.string(), asValibot(item)),
  union: (options) => v.union(options.map(asValibot)),
  variant: (key, options) => v.variant(key, options as never),
  optional: (schema, fallback) => v.optional(asValibot(schema), fallback as never),
  transform: (schema, change) => v.pipe(asValibot(schema), v.transform(change as (value: Fields) => unknown)),
  before: (change, schema) => v.pipe(v.any(), v.transform(change), schema as Valibot.GenericSchema),
  refine: (schema, check) => v.pipe(asValibot(schema), v.check(check)),
  refineLater: (schema, check) => v.pipeAsync(asValibot(schema), v.checkAsync(check)),
};

const codec = msgpack();
const recode = (data: unknown) => codec.decode(codec.encode(data ?? null));
const sent = (schema: Schema, data: unknown) => prune(schema, data, { recode })?.data;
const invalid = expect.objectContaining({ code: 'ERR_INVALID_DATA' });

function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || !value || ArrayBuffer.isView(value)) return value;
  for (const one of Object.values(value)) deepFreeze(one);
  return Object.freeze(value);
}

describe.each([
  ['Zod', zod],
  ['Valibot', valibot],
])('%s', (_, s) => {
  const { string, number, object, optional, transform, literal } = s;
  const user = object({ id: number, name: string });
  const ada = { id: 1, name: 'Ada' };
  const row = { ...ada, hash: 'secret' };
  const renamed = transform(object({ first_name: string, nick: optional(string) }), (one) => ({
    firstName: one.first_name,
    alias: one.nick,
  }));
  // The first option reads `email`, and then fails for a guest.
  const person = s.union([
    transform(object({ email: string, role: literal('staff') }), ({ email }) => ({ contact: email })),
    object({ role: literal('guest') }),
  ]);
  const [staff, guest] = [
    { role: 'staff', email: 'a@example.com' },
    { role: 'guest', email: 'secret' },
  ];
  class Account {
    id = 1;
    name = 'Ada';
    hash = 'secret';
  }
  class Sealed {
    readonly #value: unknown;
    constructor(value: unknown) {
      this.#value = value;
    }
    get value() {
      return this.#value;
    }
  }
  let ticks = 0;

  const cases: [name: string, schema: Schema, data: unknown, expected: unknown][] = [
    ['an object', user, row, ada],
    ['an empty object', object({ a: object({}) }), { a: row }, { a: {} }],
    ['nested objects', object({ a: object({ b: user }) }), { a: { b: row, c: row } }, { a: { b: ada } }],
    ['arrays', s.array(s.array(user)), [[row, ada], []], [[ada, ada], []]],
    ['a record', s.record(user), { a: row, b: row }, { a: ada, b: ada }],
    ['a union', s.array(person), [staff, guest], [staff, { role: 'guest' }]],
    [
      'a discriminated union',
      s.array(
        s.variant('role', [object({ role: literal('staff'), email: string }), object({ role: literal('guest') })]),
      ),
      [staff, guest],
      [staff, { role: 'guest' }],
    ],
    ['a default', object({ id: number, page: optional(number, () => 1) }), row, { id: 1 }],
    [
      'random defaults beside a failed branch',
      object({ id: optional(string, () => crypto.randomUUID()), person }),
      { person: guest },
      { person: { role: 'guest' } },
    ],
    [
      'a default of the time, which changes only now and then',
      object({ at: optional(s.date, () => new Date(Math.floor(ticks++ / 2))), person }),
      { person: guest },
      { person: { role: 'guest' } },
    ],
    [
      'a renamed field whose default is random',
      transform(object({ key: optional(string, () => crypto.randomUUID()) }), ({ key }) => ({ id: key })),
      { key: 'k', hash: 'secret' },
      { key: 'k' },
    ],
    ['renames', renamed, { first_name: 'Ada', nick: 'a', hash: 'secret' }, { first_name: 'Ada', nick: 'a' }],
    [
      'a renamed object',
      transform(object({ user }), (one) => ({ owner: one.user })),
      { user: row, hash: 'secret' },
      { user: ada },
    ],
    [
      'a spread before the object',
      s.before(({ user_id, ...rest }) => ({ ...rest, id: user_id }), user),
      { user_id: 1, name: 'Ada', hash: 'secret', salt: 'secret' },
      { user_id: 1, name: 'Ada' },
    ],
    ['a spread that omits a field', transform(s.loose({}), ({ hash: _, ...rest }) => rest), row, ada],
    ['a required field that a transform drops', transform(user, ({ id }) => ({ id })), row, ada],
    [
      'an optional field that a transform drops',
      transform(object({ id: number, hash: optional(string) }), ({ id }) => ({ id })),
      row,
      { id: 1 },
    ],
    [
      'a field that only some rows use',
      s.array(
        transform(object({ role: string, email: optional(string) }), ({ role, email }) => ({
          contact: role === 'staff' ? email : null,
        })),
      ),
      [guest, staff, guest],
      [{ role: 'guest' }, staff, { role: 'guest' }],
    ],
    ['a field that a transform overwrites', transform(user, (one) => ({ ...one, hash: 'hidden' })), row, ada],
    ['a transformed value', object({ id: transform(number, String) }), row, { id: 1 }],
    ['a Set', transform<unknown[]>(s.array(user), (all) => new Set(all)), [row, row], [ada, ada]],
    [
      'a Set of an optional field',
      transform<{ tags?: string[] }>(object({ tags: optional(s.array(string)) }), ({ tags }) => new Set(tags)),
      { tags: ['a'], hash: 'secret' },
      { tags: ['a'] },
    ],
    ['a Map', transform<Fields[]>(s.array(user), (all) => new Map(all.map((one) => [one.id, one]))), [row], [ada]],
    [
      'renamed dates and bytes',
      transform(
        object({ a: optional(s.date, () => new Date(0)), b: optional(s.bytes, () => Uint8Array.of(0x80)) }),
        Object.values,
      ),
      { a: new Date(5), b: Uint8Array.of(0x81), c: new Date(6), d: Uint8Array.of(1) },
      { a: new Date(5), b: Uint8Array.of(0x81) },
    ],
    ['a class instance', user, new Account(), ada],
    ['toJSON()', s.array(user), [{ toJSON: () => row }], [ada]],
    ['what toJSON() hides from a loose object', s.loose({}), { ...row, toJSON: () => ada }, ada],
    ['values that no codec encodes', user, { ...ada, save() {}, cache: new Map() }, ada],
    ['a loose object', s.loose({ user }), { user: row, more: row }, { user: ada, more: row }],
    ['a value of any type', object({ meta: s.any }), { meta: row, hash: 'secret' }, { meta: row }],
    [
      'a renamed value of any type',
      transform(object({ meta: s.any }), ({ meta }) => ({ info: [meta] })),
      { meta: { row }, hash: 'secret' },
      { meta: { row } },
    ],
    [
      'an output with private fields',
      transform(object({ meta: optional(s.any) }), ({ meta }) => new Sealed(meta)),
      { meta: row, hash: 'secret' },
      { meta: row },
    ],
    [
      'an output with a cycle',
      transform(object({ name: optional(string) }), ({ name }) => {
        const node: Fields = { label: name };
        return Object.assign(node, { self: node });
      }),
      row,
      { name: 'Ada' },
    ],
    [
      'a refinement that needs a dropped field',
      transform(
        s.refine(object({ a: optional(string), b: optional(string) }), ({ a, b }) => a === b),
        ({ a }) => ({ a }),
      ),
      { a: 'x', b: 'x', hash: 'secret' },
      { a: 'x', b: 'x' },
    ],
    [
      'a transform that throws without its field',
      transform<{ nick: string }>(object({ nick: optional(string) }), ({ nick }) => nick.toUpperCase()),
      { nick: 'a', hash: 'secret' },
      { nick: 'a' },
    ],
    ['a schema that clones its input', s.before((one) => structuredClone(one), user), row, ada],
    [
      'a schema that changes its input',
      transform<Fields & { at: Date; bytes: Uint8Array }>(s.any, (one) => {
        one.at.setTime(0);
        one.bytes.fill(0);
        delete one.hash;
        return Object.assign(one, { id: 2 * Number(one.id) });
      }),
      { id: 1, at: new Date(5), bytes: Uint8Array.of(1), hash: 'secret' },
      { id: 1, at: new Date(5), bytes: Uint8Array.of(1) },
    ],
    ['the key __proto__', user, JSON.parse('{ "id": 1, "__proto__": { "hash": 1 }, "name": "Ada" }'), ada],
    ['keys of Object.prototype', user, { ...ada, constructor: 'secret', toString: 'secret' }, ada],
  ];

  test.each(cases)('prunes frozen data with %s', async (_, schema, data, expected) => {
    expect(sent(schema, deepFreeze(data))).toStrictEqual(expected);
    expect((await pruneOrWait(schema, data, { recode })).data).toStrictEqual(expected);
  });

  test('refuses invalid data, and names the field', () => {
    expect(() => sent(s.array(user), [ada, { id: 2 }])).toThrow(/^1\.name: /);
    expect(() => sent(s.strict({ id: number }), row)).toThrow(invalid);
    expect(() => sent(user, JSON.parse('{ "id": 1, "__proto__": { "name": "Ada" } }'))).toThrow();
  });

  test('accepts data that is valid once it is decoded', () => {
    expect(sent(user, { ...row, id: 1n })).toEqual(ada);
    const text = json();
    const pruned = prune(
      object({ at: string }),
      { at: new Date(0), row },
      { recode: (data) => text.decode(text.encode(data)) },
    );
    expect(pruned?.data).toEqual({ at: '1970-01-01T00:00:00.000Z' });
  });

  test('leaves a cycle to the codec', () => {
    const cycle: Fields = { ...ada };
    cycle.self = cycle;
    expect(() => sent(user, cycle)).toThrow(expect.objectContaining({ code: 'ERR_CODEC' }));
  });

  test('waits for an asynchronous schema, or skips it', async () => {
    const schema = s.refineLater(object({ person }), async (one) => one.person !== undefined);
    const data = { person: guest, hash: 'secret' };
    expect(prune(schema, data, { recode })).toBeUndefined();
    expect((await pruneOrWait(schema, data, { recode })).data).toEqual({ person: { role: 'guest' } });
    const never = s.refineLater(user, async () => false);
    await expect(pruneOrWait(never, ada, { recode })).rejects.toEqual(invalid);
  });

  test('a transform that throws causes no unhandled rejection', async () => {
    const cause = new Error('broken');
    const schema = transform(user, () => {
      throw cause;
    });
    await expect(async () => pruneOrWait(schema, row, { recode })).rejects.toMatchObject({
      code: 'ERR_INVALID_DATA',
      cause,
    });
    if (s === zod) expect(prune(schema, row, { recode })).toBeUndefined();
    else expect(() => prune(schema, row, { recode })).toThrow(invalid);
    await new Promise(setImmediate);
  });

  class Note {
    id = 1;
    readonly #text: unknown;
    constructor({ text }: Fields) {
      this.#text = text;
    }
    get text() {
      return this.#text;
    }
    toJSON() {
      return { id: this.id };
    }
  }
  let count = 0;
  const withText = (fallback?: () => unknown) => object({ text: optional(string, fallback) });
  test.each<[string, Schema]>([
    [
      'feeds a random value',
      transform(
        withText(() => 'tmp'),
        ({ text }) => `${text}/${count++}`,
      ),
    ],
    [
      'equals its default for now',
      transform(
        withText(() => 'now'),
        ({ text }) => ({ at: text }),
      ),
    ],
    ['goes to a private field', transform(withText(), (data) => new Note(data))],
  ])('keeps an optional field that %s', (_, schema) => {
    expect(sent(schema, { text: 'now', hash: 'secret' })).toEqual({ text: 'now' });
  });

  test.each<[string, Shape]>([
    ['a random default', { key: optional(string, () => crypto.randomUUID()) }],
    ['a nested random default', { inner: object({ key: optional(number, Math.random) }) }],
    ['a field that becomes an instance', { id: transform<number>(number, (text) => new Note({ text })) }],
  ])('removes an optional field that a transform drops, beside %s', (_, shape) => {
    const schema = transform(
      object({ id: number, inner: object({}), hash: optional(string), ...shape }),
      ({ hash, ...rest }) => rest,
    );
    expect(sent(schema, { id: 1, inner: { hash: 'secret' }, hash: 'secret' })).toEqual({ id: 1, inner: {} });
  });

  test('sends valid data that only its encoding makes invalid', () => {
    const schema = object({ id: s.refine(s.any, (id) => typeof id === 'bigint') });
    expect(sent(schema, { id: 5n, hash: 'secret' })).toEqual({ id: 5n });
  });

  test("prunes for the branch that the receiver's data takes", () => {
    const either = (parent: Schema) => s.union([object({ id: number, parent }), object({ id: number })]);
    expect(sent(either(number), { id: 1, parent: 7n, hash: 'secret' })).toEqual({ id: 1, parent: 7 });
    const asJson = (data: unknown) => json().decode(json().encode(data));
    const pruned = prune(either(string), { id: 1, parent: new Date(0), hash: 'secret' }, { recode: asJson });
    expect(pruned?.data).toEqual({ id: 1, parent: '1970-01-01T00:00:00.000Z' });
  });

  test('prunes the rows of a list that is sorted', () => {
    const item = s.union([object({ email: string, role: literal('staff') }), object({ role: literal('guest') })]);
    const reversed = transform<unknown[]>(s.array(item), (list) => list.toReversed());
    const open = { email: 'ada@example.org', role: 'staff' };
    expect(sent(reversed, [{ email: 'secret', role: 'guest' }, open])).toEqual([{ role: 'guest' }, open]);
  });

  test('removes unused columns among many renamed ones', () => {
    const columns = (prefix: string, length: number, value: unknown) =>
      Object.fromEntries(Array.from({ length }, (_, at) => [prefix + at, value]));
    const lower = (one: Fields) => Object.fromEntries(Object.entries(one).map(([key, x]) => [key.toLowerCase(), x]));
    const schema = s.before(lower, object(columns('used', 60, string) as Shape));
    const used = columns('USED', 60, 'text');
    expect(sent(schema, { ...used, ...columns('HASH', 10, 'secret') })).toEqual(used);
  });

  test("gives an asynchronous schema no trials for a browser's data", async () => {
    const schema = s.refineLater(renamed, async () => true);
    const pruned = await pruneOrWait(schema, { first_name: 'Ada', hash: 'secret' }, { triesOnlySync: true });
    expect([pruned.data, pruned.validations]).toEqual([{ first_name: 'Ada' }, 2]);
  });

  const rows = (make: (at: number) => unknown) => Array.from({ length: 10_000 }, (_, at) => make(at));
  const names = { first_name: 'Ada', nick: 'a' };
  test.each<[string, Schema, (at: number) => unknown, (at: number) => unknown, number]>([
    ['clean', user, () => ada, () => ada, 1],
    ['converted', object({ id: transform(number, String) }), (id) => ({ id }), (id) => ({ id }), 1],
    ['unread', user, () => row, () => ada, 2],
    ['renamed', renamed, () => ({ ...names, hash: 'secret' }), () => names, 3],
    ['union', person, (at) => (at % 3 ? guest : staff), (at) => (at % 3 ? { role: 'guest' } : staff), 6],
  ])('10,000 %s rows need few validations', (_, item, make, expected, validations) => {
    const pruned = prune(s.array(item), rows(make), { recode });
    expect(JSON.stringify(pruned?.data)).toBe(JSON.stringify(rows(expected)));
    expect(pruned?.validations).toBe(validations);
    const dictionary = prune(s.record(item), { ...rows(make) }, { recode });
    expect(JSON.stringify(dictionary?.data)).toBe(JSON.stringify({ ...rows(expected) }));
    expect(dictionary?.validations).toBe(validations);
  });

  test('the keys of dictionaries need a bounded number of validations', () => {
    const dictionary = (size: number, value: unknown) =>
      Object.fromEntries(Array.from({ length: size }, (_, at) => [`key ${at}`, value]));
    const entries = transform(s.record(s.any), Object.entries);
    const map = transform(s.record(s.any), (all) => new Map(Object.entries(all)));
    for (const [schema, data, validations] of [
      [map, dictionary(10, 1), 1],
      [entries, dictionary(10_000, 1), 4],
      [s.record(entries), dictionary(10, dictionary(100, 1)), 65],
    ] as const) {
      const pruned = prune(schema, data, { recode });
      expect(pruned?.data).toEqual(data);
      expect(pruned?.validations).toBeLessThanOrEqual(validations);
    }
  });

  /** A schema, and data for it in which the text `secret` is in exactly the fields that it does not use. */
  interface Model {
    readonly schema: Schema;
    readonly data: fc.Arbitrary<unknown>;
  }
  const unused = fc.dictionary(fc.constantFrom('x', 'y'), fc.constantFrom<unknown>('secret', { deep: ['secret'] }), {
    noNullPrototype: true,
  });
  const fields = (shape: Record<string, fc.Arbitrary<unknown>>, requiredKeys = Object.keys(shape)) =>
    fc.tuple(fc.record(shape, { requiredKeys }), unused).map(([used, more]) => ({ ...more, ...used }));
  const wrappers: ((a: Model, b: Model) => Model)[] = [
    (a, b) => ({
      schema: object({ a: a.schema, b: optional(b.schema) }),
      data: fields({ a: a.data, b: b.data }, ['a']),
    }),
    (a) => ({ schema: s.array(a.schema), data: fc.array(a.data, { maxLength: 3 }) }),
    (a) => ({ schema: s.record(a.schema), data: fc.dictionary(fc.constantFrom('k', 'l'), a.data) }),
    (a) => ({ schema: s.loose({ a: a.schema }), data: fc.record({ a: a.data, more: fc.constant({ kept: 1 }) }) }),
    (a) => ({ schema: object({ a: a.schema, n: optional(number, () => 7) }), data: fields({ a: a.data }) }),
    (a, b) => ({
      schema: transform(object({ a: a.schema, b: optional(b.schema) }), (one) => ({ c: one.a, d: one.b })),
      data: fields({ a: a.data, b: b.data }, ['a']),
    }),
    (a) => ({ schema: s.before((one) => ({ ...one }), object({ a: a.schema })), data: fields({ a: a.data }) }),
    (a) => ({
      schema: transform<unknown[]>(s.array(a.schema), (all) => new Set(all.map((one) => [one]))),
      data: fc.array(a.data, { maxLength: 3 }),
    }),
    (a, b) => ({
      schema: s.union([object({ a: a.schema, kind: literal('a') }), object({ b: b.schema, kind: literal('b') })]),
      data: fc.oneof(
        fields({ kind: fc.constant('a'), a: a.data, b: fc.constant('secret') }),
        fields({ kind: fc.constant('b'), a: fc.constant('secret'), b: b.data }),
      ),
    }),
    (a, b) => ({
      schema: s.variant('kind', [
        object({ kind: literal('a'), a: a.schema }),
        object({ kind: literal('b'), a: b.schema }),
      ]),
      data: fc.oneof(fields({ kind: fc.constant('a'), a: a.data }), fields({ kind: fc.constant('b'), a: b.data })),
    }),
  ];
  const modelOf = (depth: number): fc.Arbitrary<Model> =>
    depth === 0
      ? fc.constantFrom<Model>(
          { schema: number, data: fc.integer() },
          { schema: transform(string, (text) => `${text}!`), data: fc.constantFrom('', 'text') },
          { schema: s.date, data: fc.nat().map((ms) => new Date(ms)) },
          { schema: s.bytes, data: fc.uint8Array({ maxLength: 3 }) },
          { schema: s.any, data: fc.constant({ kept: [{ too: 1 }] }) },
        )
      : fc
          .tuple(fc.constantFrom(...wrappers), modelOf(depth - 1), modelOf(depth - 1))
          .map(([wrap, a, b]) => wrap(a, b));

  test('the receiver’s output stays the same, and nothing unused is sent', () => {
    const samples = fc
      .integer({ min: 1, max: 3 })
      .chain(modelOf)
      .chain(({ schema, data }) => fc.tuple(fc.constant(schema), data));
    fc.assert(
      fc.property(samples, ([schema, data]) => {
        const received = recode(sent(schema, deepFreeze(data)));
        expect(applySchema(schema, received)).toEqual(applySchema(schema, recode(data)));
        expect(JSON.stringify(received)).not.toContain('secret');
      }),
      { numRuns: 2000 },
    );
  });
});

test('the error for a small bigint names the fix', () => {
  const codec = msgpack();
  const received = codec.decode(codec.encode({ id: 42n }));
  expect(() => applySchema(z.object({ id: z.bigint() }), received)).toThrow(/^id: .*use z\.coerce\.bigint\(\)/);
  expect(() => applySchema(z.object({ id: z.string() }), received)).toThrow(/^id: (?!.*coerce)/);
  expect(applySchema(z.object({ id: z.coerce.bigint() }), received)).toEqual({ id: 42n });
});
