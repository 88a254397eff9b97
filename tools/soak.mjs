/**
 * `npm run soak [MINUTES]`: looks for new failures with a random seed, and runs the suites that are too slow for `.ci/run`.
 * MINUTES is the time for random fault plans (default 5).
 * Prints the command that repeats each failed step.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';

const [minutes = '5', ...extra] = process.argv.slice(2);
if (!(Number(minutes) > 0 && /^[\d.]+$/.test(minutes)) || extra.length > 0) {
  console.error('usage: npm run soak [MINUTES]');
  process.exit(2);
}

const seed = randomInt(1_000, 900_000_000);
const steps = [
  { env: { FROM: seed }, command: 'npx vitest run --project unit --project sim' },
  { env: { FROM: seed, SEEDS: 20_000 }, command: 'npx vitest run test/modules/quorum/replicas.sim' },
  { env: { FROM: seed, SEEDS: 5000 }, command: 'npx vitest run test/system/application/deployments.sim' },
  { env: { FROM: seed, SEEDS: 2000 }, command: 'npx vitest run test/system/application/backend.sim -t jobs' },
  { env: { FROM: seed }, command: 'npm run test:field' },
  // `test:field` has built `dist/`.
  { env: {}, command: 'npx vitest run --project browsers-idle' },
  { env: {}, command: 'npx vitest run --project interop-idle' },
  { env: {}, command: 'npx vitest run --project guards' },
  { env: {}, command: 'npm run sim -- --plans 300' },
  { env: {}, command: `npm run sim -- --soak ${minutes} --seed ${seed}` },
];

const failed = [];
for (const { env, command } of steps) {
  const line = [...Object.entries(env).map((entry) => entry.join('=')), command].join(' ');
  console.log(`\n=== ${line}`);
  const { status, signal } = spawnSync(command, { shell: true, stdio: 'inherit', env: { ...process.env, ...env } });
  if (signal) process.exit(1);
  if (status !== 0) failed.push(line);
}
console.log(`\nsoak with seed ${seed}: ${failed.length} of ${steps.length} steps failed`);
for (const line of failed) console.log(`replay: ${line}`);
process.exitCode = failed.length === 0 ? 0 : 1;
