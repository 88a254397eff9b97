/** The hourly check of a login on its own, without a gateway's timers. `login-check.sim.test.ts` has whole connections. */
import { expect, test, vi } from 'vitest';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { NO_METADATA } from '../../src/base/metadata.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { Grant } from '../../src/gateway/access-control.js';
import type { AuthorizeInput } from '../../src/gateway/admission.js';
import { KeptRequest } from '../../src/gateway/kept-request.js';
import type { Account } from '../../src/gateway/limits/accounts.js';
import { CallbackQueue } from '../../src/gateway/limits/callback-queue.js';
import { LoginCheck } from '../../src/gateway/login-check.js';
import { Random } from '../../src/protocol/random.js';
import { Harness } from '../support/cluster-harness.js';

const HOUR = 3_600_000;

function start(authorize: AuthorizeInput, { hidesCookies = false, succeeds = () => true as boolean } = {}) {
  const { clock } = new Harness();
  const authorizeQueue = new CallbackQueue(clock, 'authorize', undefined);
  const host = { clock, random: new Random(1), authorize, authorizeQueue, mistake: vi.fn(), failed: vi.fn() };
  const claim = { id: '', tags: [], metadata: NO_METADATA, applicationVersion: '', ticket: 'ada' };
  const env = { codec: msgpack(), compressBytesMin: Infinity, limits: DEFAULT_LIMITS };
  const request = new KeptRequest({ headers: new Headers({ cookie: 'user=ada' }) }, claim, env);
  const renewNow = vi.fn();
  const [account, grant] = [{ keep: () => true } as unknown as Account, { renewNow } as unknown as Grant];
  const first = { admission: { user: 'ada' }, request, hidesCookies, account, grant };
  new LoginCheck({ host, readmit: async () => succeeds() }, first);
  return { clock, host, renewNow };
}

const fail = () => Promise.reject(new TypeError('no such user'));

test.each(['authorize', 'authorizeChannel'])('a day of exceptions in %s ends the access', async (name) => {
  const { clock, renewNow } = start(name === 'authorize' ? fail : () => ({ user: 'ada' }), { succeeds: () => false });
  await clock.advance(24 * HOUR);
  expect(renewNow).not.toHaveBeenCalled();
  await clock.advance(2 * HOUR);
  expect(renewNow).toHaveBeenCalledOnce();
});

test('outages with a success between them do not add up', async () => {
  let isDown = false;
  const { clock, renewNow } = start(() => (isDown ? fail() : { user: 'ada' }));
  for (isDown of [true, false, true]) await clock.advance(isDown ? 20 * HOUR : HOUR);
  expect(renewNow).not.toHaveBeenCalled();
});

test.each([false, true])('the cookies of a shared socket stay hidden: %s', async (hidesCookies) => {
  const seen: unknown[] = [];
  const authorize: AuthorizeInput = ({ cookies }) => seen.push(cookies.user) > 0 && { user: 'ada' };
  const { clock, host, renewNow } = start(authorize, { hidesCookies });
  await clock.advance(HOUR);
  expect(seen).toEqual([hidesCookies ? undefined : 'ada']);
  expect([renewNow, host.mistake].map(({ mock }) => mock.calls.length)).toEqual(hidesCookies ? [1, 1] : [0, 0]);
});
