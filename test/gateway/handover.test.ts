/** What a closing gateway decides at each check of its handover. */
import { expect, test } from 'vitest';
import { afterCheck, type Check, NO_PROGRESS } from '../../src/gateway/handover.js';

const STUCK: Check = {
  sizeBefore: 100,
  size: 100,
  holdsReaders: false,
  hasRequests: false,
  hasAskedAll: true,
  isLast: true,
  isLate: false,
};

function run(checks: Partial<Check>[]) {
  let progress = NO_PROGRESS;
  return checks.map((check) => {
    progress = afterCheck(progress, { ...STUCK, ...check });
    return progress;
  });
}

test.each<[string, Partial<Check>, boolean]>([
  ['nobody moves', {}, true],
  ['a few visitors close their pages', { size: 91 }, true],
  ['a tenth of the browsers moves', { size: 90 }, false],
  ['the shutdown waits for something else', { isLast: false }, false],
  ['requests of moving browsers are running', { hasRequests: true }, false],
  ['unasked clients keep making requests', { hasRequests: true, hasAskedAll: false }, true],
  ['readers are held', { holdsReaders: true, hasAskedAll: false }, false],
])('decides on the stay when %s', (_, check, ends) => {
  expect(run([check, check]).map(({ endsStay }) => endsStay)).toEqual([false, ends]);
});

test('released readers get the whole time to move', () => {
  expect(run([{}, { holdsReaders: true }, {}, {}]).map(({ endsStay }) => endsStay)).toEqual([
    false,
    false,
    false,
    true,
  ]);
});

test.each<Partial<Check>>([{ size: 99 }, { hasRequests: true }, { holdsReaders: true }])(
  'gives up five idle checks after %o',
  (check) => {
    const steps = run([{}, {}, {}, check, {}, {}, {}, {}, {}]).map(({ next }) => next);
    expect(steps).toEqual([...Array(7).fill('wait'), 'ask-all', 'give-up']);
  },
);
