/** The guarantees of channels, checked on random histories of restarts, crashes, partitions and moves. */
import { expect } from 'vitest';
import { seeded } from '../../../support/sim/seeded.js';
import { Browser, type Server, World } from './world.js';

const each = seeded(5);
const CHANNELS = ['a', 'b', '__proto__'];

function setUp(seed: number, servers = 3 + (seed % 2)): World {
  const world = new World(seed);
  for (let i = 0; i < servers; i++) world.start();
  for (let i = 0; i < 7; i++) open(world);
  world.advance(3000);
  return world;
}

function open(world: World): void {
  const index = world.browsers.length;
  new Browser(world, `b${index}`, world.pick(CHANNELS) as string, `user${index % 4}`);
}

/** Lets browsers and servers publish, and browsers move and change their presence. */
function live(world: World, ms: number, awayMsMax = 2000): void {
  for (const endMs = world.nowMs + ms; world.nowMs < endMs; world.advance(world.random.below(60))) {
    const browser = world.pick(world.browsers) as Browser;
    const dice = world.random.below(100);
    if (dice < 50) browser.publish();
    else if (dice < 75) world.pick(world.serving)?.publish(browser.channel);
    else if (dice < 85) browser.setPresence(`state${dice}`);
    else if (dice < 90) browser.move(dice === 85 ? awayMsMax : 20);
  }
}

/** Waits until everything has settled, and checks all guarantees. */
async function check(world: World): Promise<void> {
  world.advance(130_000);
  for (const server of world.serving) for (const channel of CHANNELS) server.publish(channel);
  world.advance(3000);
  await world.drain();
  const browsers = world.browsers.filter(({ isClosed }) => !isClosed);
  for (const { name, channel, received, gapsMs, readyMs, unconfirmed, state } of browsers) {
    const last = new Map<string, number>();
    const disordered = received.filter((text) => {
      const [sender = '', number] = text.split('#');
      const previous = last.get(sender) ?? 0;
      last.set(sender, Number(number));
      return Number(number) <= previous || sender === name || world.sent.get(text)?.channel !== channel;
    });
    expect(disordered, `repeated, reordered or foreign at ${name}`).toEqual([]);
    const has = new Set(received);
    const sinceMs = Math.max(readyMs, ...gapsMs);
    const owed = [...world.sent.values()].filter(({ text }) => !world.stranded.has(text));
    const lost = owed.filter(
      (one) => one.channel === channel && one.sender !== name && one.atMs > sinceMs && !has.has(one.text),
    );
    expect(lost, `lost at ${name} without a later gap`).toEqual([]);
    expect(has.size).toBeGreaterThan(0);
    expect(unconfirmed.size, `unconfirmed at ${name}`).toBe(0);
    const present = browsers.filter((one) => one.channel === channel).map((one) => `${one.user} ${one.presence}`);
    const shown = [...state.subscription.users()].flatMap(([user, states]) => states.map((one) => `${user} ${one}`));
    expect(shown.sort(), `presence at ${name}`).toEqual(present.sort());
  }
  for (const browser of browsers) browser.close();
  world.advance(90_000);
  for (const { hub } of world.serving) {
    const wants = [...hub.mesh.links.values()].flatMap((link) => [...link.peer.wants]);
    expect([hub.rooms.all.size, hub.log.bytes, wants]).toEqual([0, 0, []]);
  }
}

each('graceful restarts cause no gap and no presence flicker', 30, async (seed) => {
  const world = setUp(seed);
  const flickers: string[] = [];
  const watch = () => {
    for (const { name, channel, state } of world.browsers) {
      const users = world.browsers.filter((one) => one.channel === channel).map(({ user }) => user);
      if (users.some((user) => !state.subscription.users().has(user))) flickers.push(`${name} at ${world.nowMs}`);
    }
    world.after(100, watch);
  };
  watch();
  for (let round = 0; round < 8; round++) {
    // The oldest servers are replaced, one or two at a time, with or without starting the new ones first.
    const old = world.serving.slice(0, 1 + world.random.below(2));
    const startsFirst = world.random.below(2) === 0;
    for (const _ of startsFirst ? old : []) world.start();
    live(world, world.random.below(1500));
    for (const server of old) server.leave();
    while (old.some(({ state }) => state !== 'stopped')) live(world, 100);
    for (const _ of startsFirst ? [] : old) world.start();
    live(world, 500 + world.random.below(3000));
  }
  world.advance(15_000);
  expect(world.browsers.flatMap(({ gapsMs }) => gapsMs)).toEqual([]);
  expect(flickers).toEqual([]);
  await check(world);
});

/** Replaces all servers four times. The old ones leave when `wait` returns. */
function replaceAll(world: World, wait: () => void): void {
  for (let round = 0; round < 4; round++) {
    const old = world.serving;
    for (const _ of old) world.start();
    wait();
    for (const server of old) server.leave();
    while (old.some(({ state }) => state !== 'stopped')) live(world, 30);
  }
}

each('servers may leave as soon as they know their successors', 30, async (seed) => {
  const world = setUp(seed, 1 + (seed % 2));
  const knowsAll = ({ hub }: Server) =>
    world.serving.every((one) => one.hub === hub || hub.mesh.ids().includes(one.name));
  live(world, 1000);
  replaceAll(world, () => {
    while (!world.serving.every(knowsAll)) world.advance(1);
  });
  await check(world);
  expect(world.browsers.flatMap(({ gapsMs }) => gapsMs)).toEqual([]);
});

each('servers that leave before any successor lose nothing silently', 30, async (seed) => {
  const world = setUp(seed);
  live(world, 1000);
  replaceAll(world, () => live(world, world.random.below(100)));
  await check(world);
});

each('an heir learns of a loss after the log was sent', 5, (seed) => {
  const world = setUp(seed, 3);
  const leaving = world.serving[0] as Server;
  const [other, heir] = [...leaving.hub.mesh.links.keys()].map((id) =>
    world.servers.find(({ name }) => name === id),
  ) as [Server, Server];
  leaving.publish('a');
  world.partition(leaving, heir, 500);
  leaving.leave();
  world.advance(10);
  leaving.hub.mesh.gone(other.name, true);
  world.advance(2000);
  expect(heir.hub.log.read('a', 0, 1000).floor).toBeGreaterThan(0);
});

each('a browser that is away for a minute misses nothing', 5, async (seed) => {
  const world = setUp(seed);
  live(world, 100_000, 60_000);
  await check(world);
  expect(world.browsers.flatMap(({ gapsMs }) => gapsMs)).toEqual([]);
});

each('under faults, messages arrive once and in order, or a gap follows', 60, async (seed) => {
  const world = setUp(seed);
  for (let round = 0; round < 1 + (seed % 6); round++) {
    const [server, other] = [world.pick(world.serving), world.pick(world.serving)];
    const dice = world.random.below(8);
    if (dice === 0) server?.crash();
    else if (dice === 1) server?.leave();
    else if (dice === 2) for (const one of world.serving) one[seed % 2 ? 'crash' : 'leave']();
    else if (dice === 3 && server) server.losesFrame = true;
    else if (dice === 4) world.pick(world.browsers)?.close();
    else if (server && other) world.partition(server, other, world.random.below(dice === 5 ? 4000 : 30_000));
    open(world);
    live(world, world.random.below(3000));
    while (world.serving.length < 3) world.start();
    live(world, world.random.below(15_000), seed % 3 ? 2000 : 100_000);
  }
  await check(world);
});

each('a new server does not vouch for one side of a partition', 5, async (seed) => {
  const world = setUp(seed);
  const [a, b, ...others] = world.serving as [Server, Server, ...Server[]];
  for (const server of others) server.leave();
  world.partition(a, b, 40_000);
  live(world, 25_000);
  const started = world.start();
  live(world, 3000);
  // Their last gap was long ago, and they will not see the partition heal.
  while (world.browsers.some(({ server }) => server !== started)) {
    for (const browser of world.browsers) if (browser.server !== started) browser.move(20);
    world.advance(100);
  }
  await check(world);
});

each('a server that starts cut off from another causes a gap there', 5, async (seed) => {
  const world = setUp(seed);
  const old = world.serving[1] as Server;
  world.partition(old, world.start(), 40_000);
  live(world, 20_000);
  while (world.browsers.some(({ server }) => !server || server === old)) {
    for (const browser of world.browsers) if (browser.server === old) browser.move(20);
    world.advance(100);
  }
  await check(world);
});

/** Moves the browsers until they are at one server, while another one publishes. */
function gather(world: World, at: Server, publisher: Server, ms: number): void {
  for (const endMs = world.nowMs + ms; world.nowMs < endMs; world.advance(100)) {
    if (publisher.state === 'serving') publisher.publish(world.pick(CHANNELS) as string);
    for (const browser of world.browsers) if (browser.server !== at) browser.move(20);
  }
}

each('a new server reports what another missed before a crash', 150, async (seed) => {
  const world = setUp(seed);
  const [cutOff, , crashing] = world.serving as [Server, Server, Server];
  world.partition(cutOff, crashing, 60_000);
  gather(world, cutOff, crashing, 10_000 + world.random.below(15_000));
  const crashesFirst = seed % 3 === 0;
  if (crashesFirst) crashing.crash();
  const started = world.start();
  world.partition(started, crashing, 60_000);
  gather(world, started, crashing, 1000 + world.random.below(7000));
  if (!crashesFirst) crashing.crash();
  await check(world);
});

each('a cut-off server reports the later crash only once', 5, (seed) => {
  const world = setUp(seed, 5);
  const [cutOff, crashing] = world.serving as [Server, Server];
  world.partition(cutOff, crashing, 60_000);
  gather(world, cutOff, crashing, 25_000);
  const crashMs = world.nowMs;
  crashing.crash();
  world.advance(20_000);
  const gaps = world.browsers.map(({ gapsMs }) => gapsMs.filter((ms) => ms > crashMs).length);
  expect(gaps).toEqual(world.browsers.map(() => 1));
});
