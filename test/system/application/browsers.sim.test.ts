/** What happens to browsers. `simulate` also checks that nothing is lost without a gap, and the recovery. */
import { expect, onTestFinished, vi } from 'vitest';
import { SharedChannels } from '../../../src/adapters/react/channels.js';
import { defineMessage } from '../../../src/index.js';
import { seeded } from '../../support/sim/seeded.js';
import {
  type Application,
  type ApplicationOptions,
  type Browser,
  type Process,
  type Server,
  sleep,
} from './application.js';
import { crash } from './conditions.js';
import { HIDDEN_TIMER_MS, openPages } from './platform/page.js';
import { simulate } from './simulate.js';
import { ChannelTraffic } from './workloads/channels.js';
import { Logins, USERS } from './workloads/logins.js';

const each = seeded();
const price = defineMessage<string>('price');

interface Scene {
  app: Application;
  traffic: ChannelTraffic;
  server: Server;
  browser: Browser;
  pageOf: ReturnType<typeof openPages>;
}

/** Runs a scenario with the channel workload. @returns the processes that got a `gap` after the start. */
async function scenario(
  seed: number,
  faults: (scene: Scene) => Promise<unknown>,
  options: Partial<ApplicationOptions> = {},
) {
  let pageOf: Scene['pageOf'];
  const prepare = (app: Application) => {
    pageOf = openPages(app.world, ({ name }) => !name.startsWith('server'));
  };
  const play = (app: Application) => {
    const traffic = app.workload(ChannelTraffic);
    traffic.gaps.length = 0;
    return faults({ app, traffic, server: app.servers[0] as Server, browser: app.browsers[0] as Browser, pageOf });
  };
  const app = await simulate(seed, play, { servers: 2, workloads: [ChannelTraffic], prepare, ...options });
  return app.workload(ChannelTraffic).gaps;
}

/** Both ends see the connections break, and what was in flight is lost. */
function resetConnections(victim: Process): void {
  for (const socket of [...victim.sockets]) socket.reset();
}

/** The old connections go silent, and the page learns that it is online. */
function changeNetwork({ pageOf }: Scene, victim: Process): void {
  for (const socket of victim.sockets) socket.isSilent = true;
  pageOf(victim).emit('online');
}

each('all browsers reconnect at once without a gap', 3, async (seed) => {
  const faults = async ({ app, traffic }: Scene) => {
    const browsers = [...app.browsers, ...app.leaves];
    for (const browser of browsers) resetConnections(browser);
    expect(await traffic.msUntilDelivery(browsers)).toBeLessThan(2000);
  };
  expect(await scenario(seed, faults, { clients: 10 })).toEqual([]);
});

each('all browsers move when their gateway crashes', 3, async (seed) => {
  const faults = async ({ app, traffic, server }: Scene) => {
    crash(app, server);
    await app.sleep(10);
    expect(await traffic.msUntilDelivery([...app.browsers, ...app.leaves])).toBeLessThan(5000);
  };
  await scenario(seed, faults, { servers: 3, clients: 5 });
});

each('a short break in a busy room loses nothing', 3, async (seed) => {
  const faults = async ({ app, traffic, server, browser }: Scene) => {
    const victims = [browser, ...app.leaves];
    const publishing = server.run(async () => {
      for (let n = 0; n < 6 * 50; n++, await sleep(20))
        for (let k = 0; k < 12; k++) await traffic.publish(server, 1000);
    });
    // The second break comes when more has been delivered since the resume than a replay may hold.
    for (const pauseMs of [200, 3500]) {
      await app.sleep(pauseMs);
      const cut = new Set(victims);
      app.world.partitions.add(cut);
      for (const victim of victims) resetConnections(victim);
      await app.sleep(300);
      app.world.partitions.delete(cut);
      expect(await traffic.msUntilDelivery(victims)).toBeLessThan(2500);
    }
    await publishing;
  };
  expect(await scenario(seed, faults, { clients: 1 })).toEqual([]);
});

each('a hidden page stays connected, and notices a silent gateway', 3, async (seed) => {
  const faults = async ({ app, traffic, browser, pageOf }: Scene) => {
    const [socket] = browser.sockets;
    pageOf(browser).setHidden(true);
    await app.sleep(2 * HIDDEN_TIMER_MS + app.random.below(HIDDEN_TIMER_MS));
    expect([...browser.sockets].map((one) => one === socket)).toEqual([true]);
    expect(await traffic.msUntilDelivery([browser])).toBeLessThan(2000);
    expect(traffic.gaps).toEqual([]);
    for (const one of browser.sockets) one.isSilent = true;
    await app.sleep(10);
    // One timer sends the ping, and the next finds it unanswered.
    expect(await traffic.msUntilDelivery([browser])).toBeLessThan(2 * HIDDEN_TIMER_MS + 15_000);
    pageOf(browser).setHidden(false);
    await app.sleep(HIDDEN_TIMER_MS);
  };
  await scenario(seed, faults, { clients: 1, leaves: 0 });
});

each('a change of network costs seconds and leaves no ghost', 3, async (seed) => {
  const faults = async (scene: Scene) => {
    const { app, traffic, browser } = scene;
    const victims = [browser, ...app.leaves];
    const shown = () =>
      app.servers.flatMap((server) => victims.flatMap(({ name }) => traffic.roomOf(server).users().get(name) ?? []));
    const setPresence = (state: unknown) =>
      Promise.all(victims.map((victim) => victim.run(() => traffic.roomOf(victim).setPresence(state))));
    for (const victim of victims) changeNetwork(scene, victim);
    await app.sleep(10);
    expect(await traffic.msUntilDelivery(victims)).toBeLessThan(8000);
    await setPresence(undefined);
    await app.sleep(500);
    for (let s = 0; s < 45; s++, await app.sleep(1000)) expect(shown()).toEqual([]);
    await setPresence(1);
  };
  // With three servers, the balancer gives both browsers another gateway.
  expect(await scenario(seed, faults, { servers: 3, clients: 1 })).toEqual([]);
});

each('navigation swaps 80 subscriptions, also in quick succession', 3, async (seed) => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const faults = async ({ app, server, browser }: Scene) => {
    const shared = new SharedChannels({
      subscribe: (name, options) => browser.client.subscribe(name, options),
      onStatus: () => () => {},
    });
    const received: string[] = [];
    let rows: ReturnType<SharedChannels['hold']>[] = [];
    const names = (page: number) => Array.from({ length: 80 }, (_, row) => `${page}:${row}`);
    /** As the hooks do it. @returns how long the rows take to receive, if the user waits. */
    const show = async (page: number, waitMs: number) => {
      const startMs = app.nowMs;
      await browser.run(() => {
        for (const { release } of rows) release();
        rows = names(page).map((name) => shared.hold(name));
        for (const { channel } of rows) channel.listen((room) => room.on(price, ({ data }) => received.push(data)));
      });
      while (app.nowMs < startMs + waitMs && rows.some(({ channel }) => !channel.state.receiving)) await app.sleep(20);
      return app.nowMs - startMs;
    };
    expect(await show(0, 60_000)).toBeLessThan(3000);
    await app.sleep(10_000);
    expect(await show(1, 60_000)).toBeLessThan(3000);
    expect(warn).not.toHaveBeenCalled();
    for (const page of [2, 3, 4]) await show(page, 300);
    expect(await show(5, 60_000)).toBeLessThan(15_000);
    await server.run(async () => {
      for (const name of [...names(4), ...names(5)]) await server.channels.publish(name, price, name);
    });
    await app.sleep(500);
    expect(received).toEqual(names(5));
  };
  const gateway = { expose: [price, defineMessage('chat')] };
  expect(await scenario(seed, faults, { clients: 1, leaves: 0, gateway })).toEqual([]);
  warn.mockClear();
});

async function logInAndOut(seed: number, clients: number, leaves: number): Promise<void> {
  const faults = async (app: Application) => {
    const logins = app.workload(Logins);
    const devices = [...app.browsers, ...app.leaves];
    for (let step = 0; step < 20; step++) {
      const user = [...USERS, undefined][app.random.below(USERS.length + 1)];
      await logins.change(app.pick(devices), user, app.random.below(2) ? app.pick(app.servers) : undefined);
      if (step % 5 === 4) resetConnections(app.pick(devices));
      await app.sleep(app.random.below(2) ? 5 : 3000);
    }
    for (const browser of devices) await logins.change(browser, USERS[0]);
  };
  await simulate(seed, faults, { servers: 2, clients, leaves, workloads: [Logins] });
}

each('users log in and out, and see only their own notices', 3, (seed) => logInAndOut(seed, 3, 0));
each('users log in and out on leaves that use a ring', 3, (seed) => logInAndOut(seed, 1, 3));
