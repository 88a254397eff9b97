/** What must not raise the limit of a callback, or soften a ban. */
import { expect, test } from 'vitest';
import { TEMPORARY_SUFFIX } from '../../src/base/reconnect.js';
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

test.each([
  [[true], true],
  [[false], false],
  [[true, false], false],
])('bans during authorize are temporary only if all are late (%j)', (bans, isTemporary) => {
  const access = new AccessControl({ epochMs: 0, now: () => 0, schedule: () => () => {} }, () => {});
  const grant = access.open(() => {});
  for (const isLate of bans) access.disconnect({ user: 'ada' }, isLate);
  const refusal = grant.admit({ id: crypto.randomUUID(), user: 'ada', expiresAt: undefined }, () => {});
  expect(refusal?.endsWith(TEMPORARY_SUFFIX)).toBe(isTemporary);
});
