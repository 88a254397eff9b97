import { expect, test, vi } from 'vitest';
import { pack, unpack } from '../../../src/adapters/socket.io/pack.js';
import { Joiner, type Piece, split } from '../../../src/adapters/socket.io/pieces.node.js';

const value = { text: 'é\n😀'.repeat(20), files: [Buffer.from('one\n'), Buffer.alloc(0), Buffer.alloc(50, 7)] };
const piecesOf = (sender: string) => split(sender, pack(value), 33);

function start() {
  const timers = new Set<() => void>();
  const lost = vi.fn();
  const schedule = (_: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const joiner = new Joiner({ schedule }, lost);
  const add = (pieces: Piece[]) =>
    pieces.map((piece) => joiner.add(piece)).flatMap((one) => (one ? [unpack(one)] : []));
  return { timers, lost, add };
}

test('joins the interleaved pieces of two senders', () => {
  const { timers, lost, add } = start();
  const other = piecesOf('b');
  expect(add(piecesOf('a').flatMap((piece, index) => [piece, other[index] as Piece]))).toEqual([value, value]);
  expect([timers.size, lost.mock.calls]).toEqual([0, []]);
});

test.each([0, 2, -1])('reports a message without piece %i, and joins the next', (missing) => {
  const { lost, add } = start();
  const pieces = piecesOf('a');
  pieces.splice(missing, 1);
  expect(add([...pieces, ...piecesOf('a')])).toEqual([value]);
  expect(lost).toHaveBeenCalled();
});

test('gives up a message whose sender falls silent', () => {
  const { timers, lost, add } = start();
  add(piecesOf('a').slice(0, 2));
  for (const run of timers) run();
  expect([timers.size, lost.mock.calls.length]).toEqual([0, 1]);
});

test('keeps no more than the largest message', () => {
  const { timers, lost, add } = start();
  const bytes = new Uint8Array(12 * 1024 * 1024);
  add([0, 1, 2].map((index) => ['a', index, 100, bytes]));
  expect([timers.size, lost.mock.calls.length]).toEqual([0, 1]);
});

test('the pieces of a message share one buffer', () => {
  expect(new Set(piecesOf('a').map(([, , , bytes]) => (bytes as Uint8Array).buffer)).size).toBe(1);
});
