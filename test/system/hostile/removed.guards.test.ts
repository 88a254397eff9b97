/** Mutation tests: removes one guard at a time from the source, and expects a history to detect it. */
import { expect, test } from 'vitest';
import { broken, type Guard } from './broken.js';
import { type CASES, GATEWAY_GUARDS } from './gateway-guards.js';
import { GUARDS } from './guards.js';
import { LOGIN_GUARDS, leaks } from './login-guards.js';

/** Each history detects a missing guard with a probability of at least 10%. */
const SEEDS_MAX = 60;

test.each(GUARDS)('$role detects a missing guard in $file', async ({ role, topic, ...guard }) => {
  const { play } = await broken<typeof import('./history.js')>('history.ts', guard);
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const troubles = await play(role, seed, topic).catch((error) => [String(error)]);
    expect(troubles.join()).not.toContain('no recorded packet');
    if (troubles.length > 0) return;
  }
  expect.fail('nobody found out');
});

// Each build has its own harness, which listens for unhandled rejections.
process.setMaxListeners(process.getMaxListeners() + GATEWAY_GUARDS.length);

const gatewayCases = async (guard: Guard) => (await broken<{ CASES: typeof CASES }>('gateway-guards.ts', guard)).CASES;

test('the gateway cases pass with all guards', async () => {
  const text = 'export function withSession<';
  const cases = await gatewayCases({ file: 'gateway/login-session.ts', text, without: text });
  for (const { name } of GATEWAY_GUARDS) await cases[name]('leaf');
});

test.each(GATEWAY_GUARDS)('the gateway case $name needs its guard', async ({ name, ...guard }) => {
  const cases = await gatewayCases(guard);
  await expect(cases[name]('leaf')).rejects.toThrow();
});

test('a login leaks nothing with all guards', async () => {
  expect(await leaks()).toEqual([]);
});

test.each(LOGIN_GUARDS)('a login leaks $leak without its guard', async ({ leak, ...guard }) => {
  const unguarded = await broken<typeof import('./login-guards.js')>('login-guards.ts', guard);
  expect(await unguarded.leaks()).toEqual([leak]);
});
