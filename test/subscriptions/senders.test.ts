/** Which messages a subscriber takes for repeats. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Senders } from '../../src/subscriptions/senders.js';

function verdicts(numbers: number[]) {
  const senders = new Senders();
  return numbers.map((seq) => senders.accept('ada', seq, 0));
}

test('a number below the first one is late', () => {
  expect(verdicts([2, 1, 2])).toEqual(['new', 'late', 'repeated']);
});

test('distinguishes duplicates from several skipped ranges', () => {
  expect(verdicts([1, 3, 5, 1, 2, 3, 4, 5]).slice(3)).toEqual(['repeated', 'late', 'repeated', 'late', 'repeated']);
});

test('never takes an undelivered message for a repeat', async () => {
  const steps = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 40, size: 'max' });
  await fc.assert(
    fc.property(steps, (sizes) => {
      let last = 0;
      const delivered = sizes.map((size) => (last += size));
      const missing = Array.from({ length: last }, (_, at) => at + 1).filter((seq) => !delivered.includes(seq));
      expect(verdicts([...delivered, ...missing]).slice(delivered.length)).toEqual(missing.map(() => 'late'));
    }),
  );
});

test('remembers a sender across pauses of the subscriber', () => {
  const senders = new Senders();
  senders.accept('ada', 1, 0);
  for (const seq of [1, 2, 3]) senders.accept('ben', seq, seq * 600_000);
  expect(senders.accept('ada', 1, 1_800_000)).toBe('repeated');
});

test('forgets a sender that stays silent among others', () => {
  const senders = new Senders();
  senders.accept('ada', 1, 0);
  for (let seq = 1; seq <= 400; seq++) senders.accept('ben', seq, seq * 1000);
  expect(senders.accept('ada', 1, 400_000)).toBe('new');
});

test('forgets the oldest senders in a flood of new ones', () => {
  const senders = new Senders();
  for (let id = 0; id <= 200_000; id++) senders.accept(`${id}`, 1, 0);
  expect([senders.accept('100000', 1, 0), senders.accept('0', 1, 0)]).toEqual(['repeated', 'new']);
});
