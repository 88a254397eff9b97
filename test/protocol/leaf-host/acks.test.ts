/** Which of a gateway's pings an ack proves. */
import { expect, test } from 'vitest';
import { PingAcks } from '../../../src/protocol/leaf-host/acks.js';

function pinged(count: number): PingAcks {
  const acks = new PingAcks(0);
  for (let seq = 1; seq <= count; seq++) acks.sent({ seq, atMs: seq * 1000 });
  return acks;
}

test('an ack counts for its own ping, also when late', () => {
  const acks = pinged(5);
  const after = (seq: number) => [acks.received(seq), acks.ackedMs];
  expect([1, 4, 2, 0, 9].map(after)).toEqual([
    [true, 1000],
    [true, 4000],
    [false, 4000],
    [false, 4000],
    [false, 4000],
  ]);
});

test('forgets the oldest of many open pings', () => {
  const acks = pinged(61);
  expect([acks.received(1), acks.received(2)]).toEqual([false, true]);
});
