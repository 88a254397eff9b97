/** Hundreds of schedules in an outage, and a database that loses writes. */
import type { Locks } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { seeded } from '../../support/sim/seeded.js';
import { outage, randomFaults, rollBack } from './backends/faults.js';
import { runJobs } from './backends/scenarios.js';
import type { Site } from './backends/site.js';
import { BackendJobs } from './backends/workloads.js';
import { partition } from './conditions.js';
import type { Deployment } from './deployments/deployment.js';
import { deploy } from './deployments/plan.js';
import { Tenants } from './workloads/schedules.js';

seeded()('200 schedules resume after a minute without the backend', 4, (seed) => {
  const faults = async (site: Site) => {
    const tenants = new Tenants(site.app);
    const jobs = site.app.workload(BackendJobs);
    await site.app.sleep(1000);
    for (const server of site.running) server.spawn(() => tenants.start((...args) => jobs.cron(server, ...args)));
    await tenants.interrupt(() => outage(site, site.oneOf(['refused', 'silent']), undefined, 60_000));
  };
  return runJobs(seed, faults, { replicas: 2 - (seed % 2), latenciesMs: [2] });
});

seeded()('200 schedules resume after a minute without a majority', 2, async (seed) => {
  const play = async ({ app, running, service: { schedules } }: Deployment) => {
    const tenants = new Tenants(app);
    const pod = app.pick(running);
    pod.spawn(() => tenants.start((...args) => schedules.add(pod, once(pod.locks as Locks, ...args))));
    await tenants.interrupt(() => partition(app, [pod], 60_000));
    await schedules.expectIdle();
  };
  const job = { cron: '@yearly', options: {}, run() {} };
  await deploy(seed, play, { replicas: 3, seed: 'all', autoRecover: false, lagMs: 0, leaseMs: 2000, job });
});

seeded(3)('jobs stay safe and resume after the database rolls back', 20, (seed) => runJobs(seed, rollBack));

seeded(2)('jobs resume after a rollback to before other faults', 20, (seed) =>
  runJobs(seed, (site) => rollBack(site, () => randomFaults(site).then(() => site.app.sleep(25_000)))),
);
