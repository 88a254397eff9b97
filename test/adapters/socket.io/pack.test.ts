import { expect, test } from 'vitest';
import { forRooms, pack, roomsOf, unpack } from '../../../src/adapters/socket.io/pack.js';

test('keeps binary data and otherwise behaves as JSON', () => {
  const value = [
    { file: Buffer.from('abc'), nested: [new Uint16Array([1]).buffer], skipped: undefined, call() {} },
    new Date(0),
    new Map([[1, 2]]),
  ];
  expect(unpack(pack(value))).toEqual([
    { file: Buffer.from('abc'), nested: [Buffer.from([1, 0])] },
    '1970-01-01T00:00:00.000Z',
    {},
  ]);
  expect(value[0]).toHaveProperty('file', Buffer.from('abc'));
});

test('finds binary data behind toJSON', () => {
  const bytes = Buffer.from([1]);
  const row = { toJSON: () => ({ bytes, inner: { toJSON: () => bytes } }) };
  const itself = { bytes, toJSON: () => itself };
  const others = [{ toJSON: () => undefined }, { toJSON: () => Number.NaN }];
  expect(unpack(pack([row, itself, others]))).toEqual([{ bytes, inner: bytes }, { bytes }, [null, null]]);
});

test('copies bytes, so later changes have no effect', () => {
  const bytes = Buffer.from([1]);
  const packed = pack([bytes]);
  bytes[0] = 2;
  expect(unpack(packed)).toEqual([Buffer.from([1])]);
});

test('reads bytes that the JSON codec delivers as base64', () => {
  expect(unpack(['[null]', [[0], 'YWJj']])).toEqual([Buffer.from('abc')]);
});

test('refuses a path that leads into a prototype', () => {
  expect(() => unpack(['{}', [['__proto__', 'toString'], new Uint8Array()]])).toThrow(/invalid/);
});

test.each([[['red']], [['],"type":', 'a],', 'type', '\\', '']]])('reads the rooms %j without the rest', (rooms) => {
  const message = { data: { list: [], type: 1, bytes: Buffer.from('a') }, type: 3 };
  const packed = pack(forRooms(rooms, message));
  expect(roomsOf(packed)).toEqual(rooms);
  expect(unpack(packed)).toMatchObject(message);
});

test.each([[[]], [['red', { list: [], type: 1 }]]])('a message for the rooms %j concerns all servers', (rooms) => {
  expect(roomsOf(pack(forRooms(rooms, { type: 3 })))).toBeUndefined();
});
