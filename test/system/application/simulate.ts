/** Runs one scenario: starts the application, injects the faults, and checks that everything recovers. */
import { onTestFinished } from 'vitest';
import { Application, type ApplicationOptions } from './application.js';
import { replacePlatform } from './platform/node.js';
import { WORKLOADS } from './workloads/index.js';

/** Every operation works again this long after the last fault, and after the start. */
const RECOVERY_MS = 30_000;
/** Operations and load are observed over this long. */
const WINDOW_MS = 5000;
const STEP_MS = 1000;
/** Load is normal up to this multiple of the load before the faults. */
const LOAD_FACTOR = 1.5;
/** After the workloads stop, what is in flight gets this long to arrive. */
const SETTLE_MS = 5000;
/** A scenario that takes longer is stuck. */
const RUN_MS_MAX = 1_200_000;
const LINES_SHOWN = 40;

type Load = Application['world']['traffic'];

/**
 * @param faults - runs once every operation works. The faults must be over when it resolves.
 * @throws with the end of the log, if a guarantee is violated. `LOG=1` prints the whole log.
 */
export async function simulate(
  seed: number,
  faults: (app: Application) => Promise<unknown>,
  options: Partial<ApplicationOptions> = {},
): Promise<Application> {
  const app = new Application(seed, { workloads: WORKLOADS, ...options });
  await run(app, () => play(app, faults), onTestFinished);
  return app;
}

/**
 * Runs a scenario in virtual time, until it ends or a guarantee is violated.
 * @param onStart - gets the function that ends the run early.
 */
export async function run(app: Application, scenario: () => Promise<unknown>, onStart?: (end: () => void) => void) {
  const restore = replacePlatform(app.world);
  let isDone = false;
  const finish = () => {
    isDone = true;
    restore();
  };
  onStart?.(finish);
  app.world.time.at(RUN_MS_MAX, () => app.fail('the scenario does not end'));
  void scenario()
    .catch((error) => app.fail(`the scenario threw ${error?.stack}`))
    .then(finish);
  try {
    await app.world.time.run(() => isDone || app.violations.length > 0);
  } finally {
    finish();
  }
  if (process.env.LOG) console.log(app.lines.join('\n'));
  if (app.violations.length === 0) return;
  const lines = app.lines.slice(-LINES_SHOWN).join('\n');
  throw new Error(`${app.violations.slice(0, 5).join('\n')}\n\nThe end of the log (LOG=1 prints all):\n${lines}`);
}

async function play(app: Application, faults: (app: Application) => Promise<unknown>): Promise<void> {
  const { servers = 3, clients = 2, leaves = 1, prepare } = app.options;
  prepare?.(app);
  for (let n = 0; n < servers; n++) app.addServer();
  await app.sleep(100);
  for (let n = 0; n < clients; n++) app.addClient();
  for (let n = 0; n < leaves; n++) app.addLeaf();
  const normal = await recover(app, 'the start');
  await faults(app);
  app.log('the faults are over');
  await recover(app, 'the last fault', normal);
  app.isStopping = true;
  await app.sleep(SETTLE_MS);
  await Promise.all(app.workloads.map((workload) => workload.verify?.()));
}

/** Waits for a window in which every operation succeeds. @returns its load per active process. */
async function recover(app: Application, after: string, normal?: Load): Promise<Load> {
  const { traffic } = app.world;
  const deadlineMs = app.nowMs + RECOVERY_MS;
  const samples: (Load & { atMs: number })[] = [];
  for (; ; await app.sleep(STEP_MS)) {
    samples.push({ ...traffic, atMs: app.nowMs });
    const start = samples.at(-1 - WINDOW_MS / STEP_MS);
    if (!start) continue;
    const problems = app.operations.problemsSince(start.atMs);
    const { length } = app.processes.filter(({ isActive }) => isActive);
    const load = { packets: (traffic.packets - start.packets) / length, bytes: (traffic.bytes - start.bytes) / length };
    for (const unit of ['packets', 'bytes'] as const) {
      const factor = load[unit] / (normal ?? load)[unit];
      if (factor > LOAD_FACTOR) problems.push(`the load in ${unit} is ${factor.toFixed(1)} times as high as before`);
    }
    if (problems.length === 0) app.log(`everything works after ${after}`);
    else if (start.atMs >= deadlineMs) app.fail(`${RECOVERY_MS / 1000} s after ${after}: ${problems.join('; ')}`);
    else continue;
    return load;
  }
}
