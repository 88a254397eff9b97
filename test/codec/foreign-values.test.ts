/** Objects with `toJSON()` and bytes from another realm, in every codec, in stored values and in metadata. */
import { runInNewContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { normalizeValue } from '../../src/base/normalize.js';
import { isArrayBuffer } from '../../src/base/values.js';
import { createKeyring } from '../../src/cipher/keyring.js';
import type { Codec } from '../../src/codec/codec.js';
import { json } from '../../src/codec/json.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { leafMsgpack } from '../../src/codec/msgpack-leaf.js';
import { msgpackRaw } from '../../src/codec/msgpack-raw.js';
import { SMALL_MSGPACK } from '../../src/codec/msgpack-small.js';
import { pair } from '../support/cluster-harness.js';

class User {
  name = 'Ada';
  passwordHash = 'secret';
  toJSON() {
    return { name: this.name };
  }
}

/** A new codec for each value, because `msgpack()` leaves its fast path after an unusual one. */
const through = (create: () => Codec) => (value: unknown) => create().decode(create().encode(value));
const keyed = { toJSON: (key: unknown) => [key] };
const absent = { toJSON: () => undefined };

describe.each([
  ['msgpack', through(msgpack)],
  ['the codec of leaves', through(leafMsgpack)],
  ['the codec of clients', through(() => SMALL_MSGPACK)],
  ['msgpack-raw', through(msgpackRaw)],
  ['json', through(json)],
  ['a stored value', (value: unknown) => normalizeValue(value, { depthMax: 64 })],
])('%s', (_, carry) => {
  test.each([
    ['a model', new User()],
    ['nested models', { users: [new User()], owner: { toJSON: () => ({ user: new User() }) } }],
    ['the key of the root', keyed],
    ['the keys of properties and items', { one: keyed, list: [0, keyed] }],
    ['results that are undefined', { absent, list: [absent], last: 1 }],
    ['a result with its own method', { toJSON: () => new User() }],
    ['built-in classes', [new URL('https://example.com/'), Object.assign([1], keyed), Object.assign(new Map(), keyed)]],
    ['a property that is no method', { toJSON: 1 }],
  ])('agrees with JSON.stringify on %s', (_, value) => {
    expect(carry(value)).toEqual(JSON.parse(JSON.stringify(value)));
  });

  test('dates and bytes of any realm keep their encoding', () => {
    const plain = [new Date(5), Uint8Array.of(255, 2)];
    const foreign = runInNewContext('[new Date(5), Uint8Array.of(0, 255, 2).subarray(1)]');
    foreign[1].toJSON = () => 'a Buffer of another realm';
    for (const value of [[new Date(5), Buffer.of(255, 2)], foreign, { toJSON: () => foreign }])
      expect(carry(value)).toEqual(carry(plain));
    expect(carry(foreign[1])).toEqual(carry(plain[1]));
  });

  test('other typed arrays and endless results are refused', () => {
    const endless = { toJSON: (): unknown => [endless] };
    const others = runInNewContext('[new Uint16Array(1), new Uint8ClampedArray(1), new DataView(new ArrayBuffer(1))]');
    for (const value of [...others, endless])
      expect(() => carry({ value })).toThrow(expect.objectContaining({ code: 'ERR_CODEC' }));
  });
});

test('a model as metadata hides its fields', async () => {
  const [harness, a, b] = await pair({ metadata: new User() });
  b.setMetadata(new User());
  await harness.clock.advance(2000);
  expect([a.member(b.id)?.metadata, b.member(a.id)?.metadata]).toEqual([{ name: 'Ada' }, { name: 'Ada' }]);
  expect(() => a.setMetadata({ toJSON: () => 'text' })).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
});

test('keys and WebSocket frames may come from another realm', () => {
  const key = runInNewContext('new Uint8Array(32)');
  expect(createKeyring([key], { cipher: 'test', keyBytes: [32], prepare: (one) => one }).keyring.size).toBe(1);
  expect([key.buffer, key, 'text'].map(isArrayBuffer)).toEqual([true, false, false]);
});

test('the fast encoder calls toJSON() of a property', () => {
  // A new codec, because one that has met an unusual value skips its fast encoder for a while.
  const codec = msgpack();
  const user = Object.assign(Object.create({ toJSON: () => 'Ada' }), { hash: 'secret' });
  expect(codec.decode(codec.encode({ user }))).toEqual({ user: 'Ada' });
});
