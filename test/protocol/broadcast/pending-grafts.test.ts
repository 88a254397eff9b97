/** How long a member waits for a missing broadcast that later ones wait for. */
import { expect, test } from 'vitest';
import { PendingGrafts } from '../../../src/protocol/broadcast/pending-grafts.js';
import { fakeContext } from '../../support/fake-context.js';
import { idOf } from '../../support/one-core.js';

test.each([
  { peer: 'live', others: 'silent', seconds: 60 },
  { peer: 'live', others: 'refusing', seconds: 60 },
  { peer: 'dead', others: 'silent', seconds: 60 },
  { peer: 'dead', others: 'dead', seconds: 10 },
  { peer: 'refusing', others: 'refusing', seconds: 1 },
])('waits $seconds s for a $peer peer beside $others ones', ({ peer, others, seconds }) => {
  const context = fakeContext([1, 2], {});
  const row = context.row(1);
  if (peer === 'dead') row.state = 'dead';
  if (others === 'dead') context.row(2).state = 'dead';
  const name = { origin: idOf(1), messageId: 1n };
  let lostMs = Number.NaN;
  const grafts: PendingGrafts = new PendingGrafts(context, {
    isEager: () => true,
    graft(source) {
      grafts.take(source);
      if ((source === row.id ? peer : others) === 'refusing') grafts.refused(name, source);
    },
    needs: () => true,
    blocks: () => true,
    giveUp() {
      lostMs = context.nowMs;
    },
  });
  for (const n of [1, 2]) grafts.add(name, idOf(n), true);
  context.pass(100_000);
  expect(Math.abs(lostMs - seconds * 1000)).toBeLessThan(1500);
});
