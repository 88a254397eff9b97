/** Processes that start and end. `simulate` also checks all guarantees, and the recovery. */
import { expect } from 'vitest';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { seeded } from '../../support/sim/seeded.js';
import { type Application, PORT, type Server, sleep } from './application.js';
import { crash, join, leave, pause, script } from './conditions.js';
import { simulate } from './simulate.js';
import { Broadcasts } from './workloads/broadcasts.js';
import { Membership } from './workloads/membership.js';
import { Messages } from './workloads/messages.js';
import { Leadership } from './workloads/voters.js';

const each = seeded();
const SERVERS_ONLY = { clients: 0, leaves: 0 };

seeded(4)('a joiner gets no old broadcasts after new ones', 12, async (seed) => {
  const faults = async (app: Application) => {
    const [sender, , paused] = app.servers as [Server, Server, Server];
    const sending = sender.run(async () => {
      for (let n = 0; n < 90; n++, await sleep(50)) await app.workload(Broadcasts).broadcast(sender, 200);
    });
    await app.sleep(1000);
    void pause(app, paused, 1500);
    await app.sleep(1200);
    await Promise.all([join(app), sending]);
  };
  await simulate(seed, faults, { ...SERVERS_ONLY, servers: 5, workloads: [Broadcasts] });
});

each('a handler that is 300 ms late misses nothing', 3, async (seed) => {
  const faults = async (app: Application) => {
    const sender = app.pick(app.servers);
    const worker = await join(app, 300);
    await sender.run(async () => {
      while (!sender.peers().includes(worker)) await sleep(5);
      for (let n = 0; n < 50; n++, await sleep(10)) await app.workload(Messages).send(sender, worker);
    });
  };
  await simulate(seed, faults, { ...SERVERS_ONLY, workloads: [Membership, Messages] });
});

const flush = defineMessage<string>('flush');
const ask = defineRequest<string, null>('ask');

/** What a script may do as its only call. The first server gets the name of the call. */
const FIRST_CALLS: Record<string, (cluster: Cluster, to: string) => Promise<unknown>> = {
  broadcast: (cluster) => cluster.broadcast(flush, 'broadcast'),
  send: (cluster, to) => cluster.send(to, flush, 'send'),
  request: (cluster, to) => cluster.request(to, ask, 'request'),
  publish: (cluster) => createChannels(cluster).publish('scripts', flush, 'publish'),
  set: async (cluster) => (await createStore(cluster, { name: 'scripts' })).set('set', 1),
};

/** Runs one script for each call. @returns the calls that arrived, and those that failed or logged a warning. */
async function runScripts(seed: number, isSeedDown: boolean) {
  const arrived: string[] = [];
  const reported: string[] = [];
  const faults = async (app: Application) => {
    const { cluster, channels } = app.servers[0] as Server;
    await app.servers[0]?.run(async () => {
      const record = ({ data }: { data: string }) => arrived.push(data) && null;
      cluster.on(flush, record);
      cluster.handle(ask, (request) => record(request) || null);
      (await channels.subscribe('scripts')).on(flush, record);
      (await createStore(cluster, { name: 'scripts' })).watch({ prefix: '' }, ({ key }) => arrived.push(key));
    });
    const options = isSeedDown ? { join: `127.77.255.1:${PORT}` } : {};
    for (const [name, call] of Object.entries(FIRST_CALLS)) {
      const { warnings } = await script(app, options, (own) => call(own, cluster.id).catch(() => reported.push(name)));
      // That the seed is down does not tell what became of the call.
      if (warnings.some((text) => !text.includes('could not join through'))) reported.push(name);
    }
  };
  await simulate(seed, faults, { ...SERVERS_ONLY, workloads: [Membership, Messages] });
  return { arrived, reported: [...new Set(reported)] };
}

each('the only call of a script arrives', 3, async (seed) => {
  const { arrived, reported } = await runScripts(seed, false);
  // Calls of different scripts have no common order.
  expect({ arrived: arrived.sort(), reported }).toEqual({
    arrived: Object.keys(FIRST_CALLS).sort(),
    reported: [],
  });
});

each('a script whose seed is down is told', 1, async (seed) => {
  expect(await runScripts(seed, true)).toEqual({ arrived: [], reported: Object.keys(FIRST_CALLS) });
});

each('replicas meet although a balancer routes them to themselves', 5, async (seed) => {
  const balancer = '127.77.255.1';
  const prepare = (app: Application) => {
    const served = new Set<unknown>();
    app.world.balancers.set(balancer, (from) => (served.has(from) ? app.pick(app.servers) : served.add(from) && from));
  };
  const cluster = { join: `${balancer}:${PORT}` };
  await simulate(seed, async () => {}, { ...SERVERS_ONLY, servers: 2, workloads: [Membership], cluster, prepare });
});

for (const how of ['kill', 'powerOff'] as const) {
  each(`the leader crashes (${how}) and is replaced`, 3, async (seed) => {
    await simulate(seed, async (app) => {
      crash(app, app.workload(Leadership).latest, how);
      await app.sleep(5000);
      await join(app);
    });
  });
}

each('a server is killed during leave()', 5, async (seed) => {
  await simulate(seed, async (app) => {
    const victim = app.pick(app.servers);
    await leave(app, victim, app.random.unit() * 10);
    expect(victim.hasCrashed).toBe(true);
  });
});
