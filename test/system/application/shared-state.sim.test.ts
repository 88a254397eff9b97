/** Shared state during faults. The workload has the checks. */
import { expect } from 'vitest';
import type { GatewayInput } from '../../../src/gateway/gateway.js';
import { seeded } from '../../support/sim/seeded.js';
import type { Application } from './application.js';
import { crash, join, leave, slowLink } from './conditions.js';
import { randomPlan } from './plans.js';
import { simulate } from './simulate.js';
import { WORKLOADS } from './workloads/index.js';
import { SharedStates } from './workloads/shared-state.js';

const each = seeded();
/** `SEEDS=n` may take any time. */
const NO_TIMEOUT = 0;

async function changeUsers(app: Application): Promise<void> {
  for (let round = 0; round < 12; round++) {
    await app.workload(SharedStates).changeUser(app.pick(app.browsers));
    await app.sleep(app.random.below(2) * app.random.below(2000));
  }
}

const FAULTS = {
  async 'a rolling update'(app: Application) {
    for (const server of [...app.servers]) {
      await join(app);
      await leave(app, server);
    }
  },
  async 'three crashes'(app: Application) {
    for (const server of [...app.servers]) {
      crash(app, server);
      await join(app);
      await app.sleep(3000);
    }
  },
  async 'renewals beside a slow reader'(app: Application) {
    const states = app.workload(SharedStates);
    const { accessMs, admissions } = states;
    states.accessMs = 10_000;
    for (const browser of app.browsers) await browser.run(() => browser.client.reconnect());
    await slowLink(app, app.pick(app.browsers), 25_000);
    states.accessMs = accessMs;
    expect(states.admissions - admissions).toBeGreaterThan(2 * app.browsers.length);
  },
  'changes of user on a slow link': (app: Application) =>
    Promise.all([slowLink(app, app.pick(app.browsers), 15_000), changeUsers(app)]),
};

for (const [name, faults] of Object.entries(FAULTS)) {
  const run = async (seed: number) =>
    void (await simulate(seed, faults, { clients: 3, leaves: 0, workloads: [SharedStates] }));
  each(`browsers follow their replica through ${name}`, 2, run, NO_TIMEOUT);
}

each(
  'browsers follow their replica through random faults',
  1,
  async (seed) => {
    // The plans add traffic to the other workloads, in which each browser is a user of its own.
    const gateway: GatewayInput = { authorize: ({ ticket }) => ({ user: ticket }) };
    await simulate(seed, randomPlan, { leaves: 0, workloads: [...WORKLOADS, SharedStates], gateway });
  },
  NO_TIMEOUT,
);
