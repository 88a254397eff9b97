/** Which recent broadcasts a member copies ahead of its next one, and to whom. */
import { expect, test } from 'vitest';
import type { MemberId } from '../../../src/base/member-id.js';
import { Causes } from '../../../src/protocol/broadcast/causes.js';
import type { Held } from '../../../src/protocol/broadcast/message-cache.js';

const [ORIGIN, RELAY, PEER] = ['origin', 'relay', 'peer'] as [MemberId, MemberId, MemberId];

const held = (serial: number, rest: Partial<Held> = {}) =>
  ({ serial, origin: ORIGIN, from: RELAY, way: 'hop', atMs: 1000, messageId: 100n, known: [], ...rest }) as Held;

/** A member that has these messages, and whose other servers all look like `row`. */
function causesOf(messages: Held[], row: object = {}): Causes {
  const server = { state: 'alive', stateMs: 0, incarnation: 1n, ...row };
  const causes = new Causes({ nowMs: 1100, members: { get: () => server, natives: () => [server] } } as never);
  for (const message of messages) causes.add(message);
  return causes;
}

const serials = (messages: Held[]) => messages.map(({ serial }) => serial);

test('only the latest 256 causes are kept', () => {
  const all = Array.from({ length: 300 }, (_, serial) => held(serial));
  expect(serials(causesOf(all).forAll())).toEqual(serials(all.slice(-256)));
});

test('a member does not copy its own broadcasts', () => {
  expect(serials(causesOf([held(0, { from: undefined }), held(1)]).forAll())).toEqual([1]);
});

test('a later message is no cause of an earlier one', () => {
  expect(serials(causesOf([held(0), held(2)]).forLink(PEER, held(1)))).toEqual([0]);
});

test('a server that has a cause gets no copy', () => {
  const causes = causesOf([held(0), held(1, { known: [PEER] })]);
  expect([ORIGIN, RELAY, PEER].map((id) => serials(causes.forLink(id, held(2))))).toEqual([[], [], [0]]);
});

test.each([
  ['joined', { stateMs: 1001 }],
  ['restarted', { incarnation: 101n }],
])('a server that %s after a cause gets no copy', (_, row) => {
  const causes = causesOf([held(0)], row);
  expect(causes.forLink(PEER, held(1))).toEqual([]);
  expect(causes.needsTree(RELAY, causes.forAll())).toBe(true);
});

test('a server that died after a cause changes no way', () => {
  const causes = causesOf([held(0)], { state: 'dead', stateMs: 1001 });
  expect(causes.needsTree(RELAY, causes.forAll())).toBe(false);
});

test('an unknown neighbor gets no copy', () => {
  const causes = new Causes({ nowMs: 1100, members: { get: () => undefined } } as never);
  causes.add(held(0));
  expect(causes.forLink(PEER, held(1))).toEqual([]);
});

test('only the tree messages of other origins are causes', () => {
  const own = [held(1, { way: 'tree' }), held(2, { way: 'tree' })];
  expect([ORIGIN, PEER].map((id) => causesOf(own).needsTree(id, []))).toEqual([false, true]);
  expect(causesOf([held(0, { way: 'tree', origin: PEER }), ...own]).needsTree(ORIGIN, [])).toBe(true);
});

test('every server gets a cause only once', () => {
  const causes = causesOf([held(0)]);
  causes.copied(causes.forAll());
  causes.copied(causes.forAll());
  causes.add(held(1));
  expect(serials(causes.forAll())).toEqual([1]);
});

test('a message is a cause for 500 ms', () => {
  expect(serials(causesOf([held(0, { atMs: 599 }), held(1, { atMs: 600 })]).forAll())).toEqual([1]);
});
