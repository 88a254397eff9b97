import { expect, test } from 'vitest';
import { plainClock } from '../../src/base/clock.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const DIRECT = defineMessage<number>('direct');
const ALL = defineMessage<number>('all');

test.each([
  [2, 'down', 3000],
  [3, 'down', 10_000],
  [2, 'silent', 1500],
  [3, 'silent', 10_000],
] as const)('%i members lose nothing when %s for %i ms', async (size, fault, ms) => {
  const [a, b] = await Promise.all([world.start(), world.start({ latencyMs: 20 })]);
  for (let n = 2; n < size; n++) createChannels(await pass(330).then(() => world.start()));
  const [sender, subscribed] = [createChannels(a), createChannels(b).subscribe('room')];
  // The hubs become idle, and the outage starts at another phase of the timers.
  await pass(12_000 + ms);
  const seen = { direct: [] as number[], all: [] as number[], room: [] as number[], faults: [] as unknown[] };
  const fail = (what: unknown) => void seen.faults.push(String(what));
  b.on(DIRECT, ({ data }) => void seen.direct.push(data));
  b.on(ALL, ({ data }) => void seen.all.push(data));
  (await subscribed).on(ALL, ({ data }) => seen.room.push(data));
  (await subscribed).on('gap', () => fail('gap'));
  for (const one of [a, b]) one.on('state', ({ member }) => member.state === 'dead' && fail('dead'));
  if (fault === 'down') world.backend.stop();
  else world.backend.fault = fault;
  const sent = Array.from({ length: 200 }, (_, n) => n);
  for (const n of sent) {
    if (n * 100 === ms) world.backend.fault = undefined;
    for (const call of [a.send(b.id, DIRECT, n), a.broadcast(ALL, n), sender.publish('room', ALL, n)]) call.catch(fail);
    await pass(100);
  }
  await pass(10_000);
  expect([...new Set(seen.faults)]).toEqual([]);
  expect(seen).toMatchObject({ direct: sent, all: sent, room: sent });
});

test('a crashed peer is still found dead within 5 s', async () => {
  const [a, b] = await Promise.all([world.start(), world.start({ latencyMs: 80 })]);
  await pass(2000);
  void a.close();
  await pass(5000);
  expect(b.member(a.id)?.state).toBe('dead');
});

test.each([300, 500])('a slow backend does not hide a crashed peer: %i ms', async (latencyMs) => {
  const [a, b] = await Promise.all([world.start(), world.start({ latencyMs })]);
  const states: string[] = [];
  b.on('state', ({ member }) => void states.push(member.state));
  // The listener's connect takes one of these seconds.
  await pass(21_000);
  // Probes time out at 500 ms, so the peer may be refuting a suspicion.
  if (states.at(-1) === 'suspect') await pass(2000);
  expect(states).not.toContain('dead');
  expect(b.member(a.id)?.state).toBe('alive');
  void a.close();
  await pass(60_000);
  expect(b.member(a.id)?.state).toBe('dead');
});

test('a suspect is not declared dead during an outage', async () => {
  const [a, b] = await Promise.all([world.start(), world.start()]);
  await pass(2000);
  void a.close();
  for (let count = 0; count < 100 && b.member(a.id)?.state === 'alive'; count++) await pass(50);
  world.backend.stop();
  await pass(10_000);
  expect(b.member(a.id)?.state).toBe('suspect');
  world.backend.fault = undefined;
  await pass(20_000);
  expect(b.member(a.id)?.state).toBe('dead');
});

test('repeated outages of the backend cause no death', async () => {
  const members = await Promise.all([world.start(), world.start()]);
  const states: string[] = [];
  for (const one of members) one.on('state', ({ member }) => void states.push(member.state));
  for (let count = 0; count < 5; count++) {
    await pass(4000);
    world.backend.stop();
    await pass(10_000);
    world.backend.fault = undefined;
  }
  expect(states).not.toContain('dead');
});

test.each([5000, 11_000])('connects that always take %i ms succeed', async (connectMs) => {
  world.backend.connectMs = connectMs;
  const members = await Promise.all([world.start(), world.start()]);
  await pass(2 * connectMs + 7000);
  expect(members.map((one) => [one.health().ready, one.members().length])).toEqual(Array(2).fill([true, 2]));
  expect(world.backend.links.size).toBe(4);
});

test('closing a member ends its slow connects', async () => {
  world.backend.connectMs = 8000;
  const member = await world.start();
  await pass(4500);
  void member.close();
  await pass(20_000);
  expect(world.backend.links.size).toBe(0);
});

test('refused writes stop locks, and keep the connection', async () => {
  const member = await world.start();
  const acquired = (await createLocks(member)).acquire('job');
  await pass(17_000);
  const { backend } = world;
  const links = [...backend.links];
  Object.assign(backend, { fault: 'full', commands: 0 });
  await pass(13_000);
  for (let second = 0; second < 17; second++) {
    await pass(1000);
    expect(member.health()).toMatchObject({ ready: true, reasons: [expect.stringMatching(/OOM/)] });
  }
  expect([(await acquired).signal.aborted, links.map((link) => backend.links.has(link))]).toEqual([true, [true, true]]);
  expect(world.errors.filter((line) => line.includes('OOM'))).toHaveLength(1);
  expect(backend.commands).toBeLessThan(150);
  backend.fault = undefined;
  await pass(6000);
  expect(member.health().reasons).toEqual([]);
});

/** TCP's backoff makes the busy member's connection resume 1.5 s after the other's. */
test.each(Array.from({ length: 20 }, (_, n) => n * 50))(
  'a brief silence causes no death at phase %i',
  async (phaseMs) => {
    const [a, b] = await Promise.all([world.start(), world.start({ latencyMs: 20 })]);
    const states: string[] = [];
    b.on(DIRECT, () => {});
    for (const one of [a, b]) one.on('state', ({ member }) => void states.push(member.state));
    await pass(13_000 + phaseMs);
    world.backend.fault = 'silent';
    void a.send(b.id, DIRECT, 0);
    await pass(1500);
    world.backend.fault = undefined;
    await pass(10_000);
    expect(states).not.toContain('dead');
  },
);

test('a blocked event loop does not hide a crashed peer', async () => {
  const platform = plainClock();
  let blockedMs = 0;
  const clock = { ...platform, now: () => platform.now() + blockedMs };
  const [a, b] = await Promise.all([world.start(), world.start({ clock, latencyMs: 20 })]);
  // The watch sees some of these in flight.
  for (let n = 0; n < 100; n++) await pass(30).then(() => void b.broadcast(ALL, n));
  await pass(10_500);
  void a.close();
  void b.broadcast(ALL, 0);
  await pass(5);
  blockedMs = 1100;
  await pass(5500);
  expect(b.member(a.id)?.state).toBe('dead');
});

test('a reset connection of the relay fails no open request', async () => {
  const [a, b] = await Promise.all([world.start({ latencyMs: 20 }), world.start()]);
  const slow = defineRequest<number, number>('slow');
  b.handle(slow, ({ data }) => new Promise((resolve) => setTimeout(resolve, 500, data)));
  await pass(5000);
  const links = [...world.backend.links].filter(({ name }) => !name);
  const result = a.request(b.id, slow, 1).catch(({ code }) => code);
  // The stream polls after a second without an ack, as it does for a reconnect.
  for (const link of links) link.isDead = true;
  await pass(1300);
  for (const link of links) link.reset('ECONNRESET');
  await pass(5000);
  expect(await result).toBe(1);
});

test.each([true, false])('a new replica that ends in an outage causes one gap after it: %s', async (hasEnded) => {
  const a = await world.start();
  await pass(6000);
  // The outage starts before the other replica reads this one's entry.
  const b = await world.start();
  await pass(1000);
  const named: unknown[] = [];
  a.on('gap', ({ member }) => named.push(member?.id));
  world.backend.stop();
  await pass(90_000);
  expect([a.member(b.id)?.state, named]).toEqual(['dead', []]);
  if (hasEnded) void b.close();
  await pass(2000);
  world.backend.fault = undefined;
  await pass(60_000);
  expect(named).toEqual(hasEnded ? [b.id] : []);
});
