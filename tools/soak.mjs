/**
 * `npm run soak [MINUTES]`: looks for new failures with a random seed, and runs the suites that are too slow for `.ci/run`.
 * MINUTES is the time for random fault plans (default 5). `FROM=n` repeats the soak that had seed n.
 * Prints each step's seconds, and the commands that repeat what failed.
 */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { GO_PEER, missingForGo } from './go.mjs';

const [minutes = '5', ...extra] = process.argv.slice(2);
// Only the steps that name it get `FROM`, so that a repeated soak is the same.
const { FROM = randomInt(1_000, 900_000_000), ...inherited } = process.env;
if (!(Number(minutes) > 0 && /^[\d.]+$/.test(minutes) && /^\d+$/.test(FROM)) || extra.length > 0) {
  console.error('usage: [FROM=SEED] npm run soak [MINUTES]');
  process.exit(2);
}

const seed = Number(FROM);
// Stale guards and new seeds cause most failures, so those steps come first.
const steps = [
  { env: {}, command: 'npx vitest run --project guards' },
  { env: {}, command: `npm run sim -- --soak ${minutes} --seed ${seed}` },
  { env: { FROM: seed }, command: 'npx vitest run --project unit --project slow --project sim' },
  { env: { FROM: seed }, command: 'npm run test:field' },
  // `test:field` has built `dist/`.
  { env: { CI: 1, ROUNDS: 20 }, command: 'npx vitest run scale-down.versions' },
  { env: {}, command: 'npm run sim -- --plans 300' },
];

/** These only compute, and have no time limit. They run at a low priority beside the steps, most of which wait. */
const ranges = [
  { env: { FROM: seed, SEEDS: 300 }, command: 'npx vitest run test/system/application/promise' },
  { env: { FROM: seed, SEEDS: 20_000 }, command: 'npx vitest run test/modules/quorum/replicas.sim' },
  { env: { FROM: seed, SEEDS: 5000 }, command: 'npx vitest run test/system/application/deployments.sim' },
  { env: { FROM: seed, SEEDS: 300 }, command: 'npx vitest run test/system/application/deployments-handover' },
  { env: { FROM: seed, SEEDS: 2000 }, command: 'npx vitest run test/system/application/backend.sim -t jobs' },
  { env: { FROM: seed, SEEDS: 2000 }, command: 'npx vitest run test/modules/store/durable.sim' },
];

/** These need the machine to themselves, and run last. */
const idle = [
  { env: {}, command: 'npx vitest run --project browsers-idle' },
  { env: {}, command: 'npx vitest run --project interop-idle', missing: missingForGo(GO_PEER) },
];

/** A test runs its seeds on one core, so each core gets a process with a part of the range. */
function split(env) {
  if (!env.SEEDS) return [env];
  const length = availableParallelism();
  const SEEDS = Math.ceil(env.SEEDS / length);
  return Array.from({ length }, (_, at) => ({ FROM: env.FROM + at * SEEDS, SEEDS }));
}

const replays = [];

/** @returns {Promise<'done' | 'FAILED'>} */
async function run(command, env) {
  const line = [...Object.entries(env).map((entry) => entry.join('=')), command].join(' ');
  console.log(`\n=== ${line}`);
  const niced = env.SEEDS ? `nice -n 19 ${command}` : command;
  const child = spawn(niced, { shell: true, stdio: 'inherit', env: { ...inherited, ...env } });
  const [status] = await once(child, 'exit');
  if (status !== 0) replays.push(line);
  return status === 0 ? 'done' : 'FAILED';
}

/**
 * @param {{ env: object, command: string, missing?: string | undefined }[]} list - `missing` says why all tests
 *   of a step would skip themselves, which vitest reports as a success.
 * @returns {Promise<string[]>} the result of each.
 */
async function runInOrder(list) {
  const results = [];
  for (const { env, command, missing } of list) {
    if (missing) {
      console.log(`\n=== skipped: ${command}: ${missing}`);
      results.push('skipped');
      continue;
    }
    const startedMs = performance.now();
    const parts = await Promise.all(split(env).map((part) => run(command, part)));
    const result = parts.includes('FAILED') ? 'FAILED' : parts[0];
    results.push(result);
    console.log(`=== ${result} in ${Math.round((performance.now() - startedMs) / 1000)} s: ${command}`);
  }
  return results;
}

const results = (await Promise.all([steps, ranges].map(runInOrder))).flat();
results.push(...(await runInOrder(idle)));
const failed = results.filter((result) => result === 'FAILED').length;
const skipped = results.filter((result) => result === 'skipped').length;
console.log(`\nsoak with seed ${seed}: ${failed} of ${results.length} steps failed, ${skipped} skipped`);
for (const line of replays) console.log(`replay: ${line}`);
process.exitCode = failed === 0 ? 0 : 1;
