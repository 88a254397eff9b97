import { expect, test } from 'vitest';
import { Recovery } from '../../../src/adapters/socket.io/recovery.js';

const all = { rooms: [] };
const session = { sid: 's', pid: 'p', rooms: ['s', 'red'], data: {} };
const offsetOf = (args: unknown[]) => args.at(-1) as string;

test('returns the missed events of the session’s rooms', () => {
  const recovery = new Recovery('a-', 1000);
  const offset = offsetOf(recovery.record(['seen'], all, 0));
  recovery.record(['all'], all, 1);
  recovery.record(['red'], { rooms: ['red'] }, 2);
  recovery.record(['blue'], { rooms: ['blue'] }, 3);
  recovery.record(['others'], { rooms: [], except: ['s'] }, 4);
  expect(recovery.since(offset, session.rooms)).toEqual([
    ['all', 'a-2'],
    ['red', 'a-3'],
  ]);
});

test.each(['b-1', 'a-2', 'a-x', 'hello'])('refuses the unknown offset %s', (offset) => {
  const recovery = new Recovery('a-', 1000);
  recovery.record(['seen'], all, 0);
  expect(recovery.since(offset, [])).toBeUndefined();
});

test('refuses every earlier offset after a gap', () => {
  const recovery = new Recovery('a-', 1000);
  const offset = offsetOf(recovery.record(['seen'], all, 0));
  recovery.reset();
  expect(recovery.since(offset, [])).toBeUndefined();
  expect(recovery.since(offsetOf(recovery.record(['later'], all, 0)), [])).toEqual([]);
});

test('refuses an offset when large events displaced later ones', () => {
  const recovery = new Recovery('a-', 1000);
  const offset = offsetOf(recovery.record(['seen'], all, 0));
  for (let i = 0; i < 5; i++) recovery.record([new Uint8Array(8_000_000)], { rooms: ['blue'] }, 0);
  expect(recovery.since(offset, [])).toBeUndefined();
});

test('gives out a session once, and only in time', () => {
  const recovery = new Recovery('a-', 1000);
  recovery.save(session, 0);
  expect([recovery.take('p', 1000), recovery.take('p', 1000)]).toEqual([session, undefined]);
  recovery.save(session, 0);
  expect(recovery.take('p', 1001)).toBeUndefined();
});
