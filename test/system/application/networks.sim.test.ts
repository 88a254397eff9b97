/** Bad networks. `simulate` also checks all guarantees, and the recovery. */
import { expect } from 'vitest';
import { seeded } from '../../support/sim/seeded.js';
import { type Application, type Member, type Server, sleep } from './application.js';
import { drop, jitter, lossyLink, partition, silentConnections, slowLink } from './conditions.js';
import { simulate } from './simulate.js';
import { Broadcasts } from './workloads/broadcasts.js';
import { Messages } from './workloads/messages.js';
import { Leadership } from './workloads/voters.js';

const each = seeded();
const leader = (app: Application) => app.workload(Leadership).latest;
/** The leader, a client and the leaf. */
const victims = (app: Application) => [leader(app), app.pick(app.browsers), app.pick(app.leaves)];

const FAULTS: Record<string, (app: Application) => Promise<unknown>[]> = {
  '100 ms with 2 % loss': (app) => victims(app).map((victim) => lossyLink(app, victim, 8000)),
  'jitter of 300 ms': (app) => victims(app).map((victim) => jitter(app, victim, 8000)),
  '128 kbit/s': (app) => victims(app).map((victim) => slowLink(app, victim, 8000)),
  'silent connections': (app) => victims(app).map((victim) => silentConnections(app, victim)),
  'a partition': (app) => victims(app).map((victim) => partition(app, [victim], 15_000)),
  'dropped UDP': (app) => [drop(app, leader(app), 'UDP', 15_000)],
  'dropped large packets': (app) => [drop(app, leader(app), 'large packets', 15_000)],
};

for (const [name, faults] of Object.entries(FAULTS)) {
  each(`the application recovers from ${name}`, 3, async (seed) => {
    await simulate(seed, (app) => Promise.all(faults(app)));
  });
}

each('a slow member costs a leaf no broadcast', 1, async (seed) => {
  const faults = async (app: Application) => {
    const leaf = app.leaves[0] as Member;
    const gateway = app.memberOf(leaf.cluster.self.via) as Server;
    const slow = app.servers.find((server) => server !== gateway) as Server;
    const broadcasts = app.workload(Broadcasts);
    const errors: unknown[] = [];
    const before = broadcasts.received(gateway, leaf);
    const sending = gateway.run(async () => {
      for (let n = 0; n < 400; n++, await sleep(50))
        broadcasts.broadcast(gateway, 80_000).catch((error) => errors.push(error.code));
    });
    await Promise.all([sending, slowLink(app, slow, 22_000, 3_000_000)]);
    expect(errors).toHaveLength(0);
    expect(broadcasts.received(gateway, leaf) - before).toBeGreaterThanOrEqual(400);
  };
  await simulate(seed, faults, { servers: 2, clients: 0, workloads: [Broadcasts] });
});

each('a busy connection that goes silent is replaced', 2, async (seed) => {
  const faults = async (app: Application) => {
    const [from, to] = app.servers as [Server, Server];
    const messages = app.workload(Messages);
    const send = (count: number) =>
      from.run(async () => {
        for (let n = 0; n < count; n++, await sleep(100)) await messages.send(from, to, 2000);
      });
    await send(100);
    await silentConnections(app, to);
    await send(150);
    expect(messages.missing(from, to)).toBeLessThan(5);
  };
  await simulate(seed, faults, { clients: 0, leaves: 0, workloads: [Messages] });
});
