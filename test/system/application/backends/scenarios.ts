/** The two applications that run on a backend. */
import { Application } from '../application.js';
import { run, simulate } from '../simulate.js';
import { WORKLOADS } from '../workloads/index.js';
import { Jobs, Leadership } from '../workloads/voters.js';
import { type Setup, Site } from './site.js';
import { BackendJobs, Reach } from './workloads.js';

type Faults = (site: Site) => Promise<unknown>;

/** Replicas that only run jobs. In a fifth of the runs, the faults begin while they start. */
export async function runJobs(seed: number, faults: Faults, setup?: Partial<Setup>): Promise<void> {
  const app = new Application(seed, { clients: 0, workloads: [BackendJobs, Reach] });
  const site = new Site(app, setup);
  await run(app, async () => {
    for (let n = 0; n < site.setup.replicas; n++) await app.sleep(site.between(0, 300)).then(() => site.start());
    await app.sleep(site.between(0, 4) === 0 ? 10 : 17_000);
    await faults(site);
    await site.expectRecovery();
    await app.workload(BackendJobs).verify();
  });
}

/** All workloads and browsers on the relay, with jobs on the backend in place of voters. */
export async function runOnRelay(seed: number, faults: Faults): Promise<void> {
  const workloads = [...WORKLOADS.filter((one) => one !== Leadership && one !== Jobs), BackendJobs, Reach];
  const replicas = 2 + (seed % 2);
  let site: Site;
  const prepare = (app: Application) => {
    site = new Site(app, { replicas, usesRelay: true });
  };
  const options = { servers: replicas, workloads, prepare, hasShortPath: false };
  await simulate(seed, () => faults(site).then(() => site.expectRecovery()), options);
}
