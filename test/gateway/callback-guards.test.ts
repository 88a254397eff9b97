/** What must not raise the limit of a callback, or soften a ban. */
import { expect, test } from 'vitest';
import { DISCONNECTED } from '../../src/base/reasons.js';
import { AccessControl } from '../../src/gateway/access-control.js';
import { CallbackLimit } from '../../src/gateway/limits/callback-limit.js';

test.each([
  [0, 4],
  [5, 14],
])('ten results of %d ms each allow %d calls', (tookMs, expected) => {
  const limit = new CallbackLimit({ base: 4, max: 100, windowMs: 1000 });
  for (let count = 0; count < 10; count++) {
    const call = {};
    limit.started(call, 0);
    limit.ended(call, tookMs, tookMs, 'result');
  }
  while (limit.allows(tookMs)) limit.started({}, tookMs);
  expect(limit.running).toBe(expected);
});

test.each([true, false])('a ban during authorize disconnects (late: %j)', (isLate) => {
  const access = new AccessControl({ epochMs: 0, now: () => 0, schedule: () => () => {} }, () => {});
  const grant = access.open(() => {}, {});
  access.disconnect({ user: 'ada' }, isLate);
  const refusal = grant.admit({ id: crypto.randomUUID(), user: 'ada', expiresAt: undefined });
  expect(refusal?.[1]).toBe(DISCONNECTED);
});
