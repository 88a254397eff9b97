import { expect, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { registerOf } from '../../src/modules/backend-register.js';
import { createElection } from '../../src/modules/election/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const NOTE = defineMessage<number>('note');
const alive = (cluster: Cluster) => cluster.members({ state: 'alive' }).length;
const reasons = (cluster: Cluster) => cluster.health().reasons.join('\n');

test('members that start together meet over the relay', async () => {
  const members = await Promise.all([world.start(), world.start(), world.start()]);
  await pass(200);
  expect(members.map(alive)).toEqual([3, 3, 3]);
  expect(members.map((one) => one.health())).toMatchObject(Array(3).fill({ ready: true, reasons: [] }));
});

test('members with addresses find each other without seeds', async () => {
  const network = createMemoryNetwork();
  const members = await Promise.all([1, 2].map(() => world.start({ transport: network.transport() })));
  await pass(200);
  expect(members.map(alive)).toEqual([2, 2]);
  expect(world.backend.listeners.length).toBe(0);
});

test('a leaving member removes its entry, connection and timers', async () => {
  const member = await world.start();
  await pass(200);
  const left = member.leave();
  await pass(2000);
  await left;
  expect([...world.backend.entries.values()].filter(({ untilMs }) => untilMs > Date.now())).toEqual([]);
  expect([world.backend.links.size, vi.getTimerCount()]).toEqual([0, 0]);
});

test('a member is not ready until it reaches the backend', async () => {
  const network = createMemoryNetwork();
  const seed = await world.start({ transport: network.transport() });
  await pass(200);
  world.backend.stop();
  const late = await world.start({ transport: network.transport(), join: seed.address });
  await pass(30_000);
  expect([seed, late].map((one) => [alive(one), one.health().ready])).toEqual([
    [2, true],
    [2, false],
  ]);
  for (const one of [seed, late]) expect(reasons(one)).toMatch(/backend simulated:\/\/database: ECONNREFUSED/);
  expect(world.errors).toHaveLength(2);
  world.backend.fault = undefined;
  await pass(2000);
  expect(late.health().ready).toBe(true);
  expect(reasons(seed)).not.toMatch(/ECONNREFUSED/);
});

test.each([20, 21, 22, 23])('after an outage of %i s, a new member waits for old ones', async (seconds) => {
  await world.start();
  await pass(200);
  world.backend.fault = 'silent';
  await pass(2000);
  const late = await world.start();
  await pass(seconds * 1000);
  world.backend.fault = undefined;
  const since = Date.now();
  while (!late.health().ready && Date.now() - since < 10_000) await pass(20);
  expect([late.health().ready, alive(late)]).toEqual([true, 2]);
});

test('a leaving member hands its store to one that missed its entry', async () => {
  const old = await world.start();
  const notes = createStore(old, { durable: false });
  await pass(6000);
  (await notes).set('note', 1);
  world.backend.entries.clear();
  const fresh = await world.start();
  const copy = createStore(fresh, { durable: false });
  await pass(500);
  expect([fresh.health().ready, alive(fresh)]).toEqual([true, 1]);
  void old.leave();
  await pass(3000);
  expect((await copy).get('note')).toBe(1);
});

/** Starts a replica with one note, on a network that refuses connections to all others. */
async function isolated(address: string, durable = false): Promise<Cluster> {
  const member = await world.start({ transport: createMemoryNetwork().transport({ address }) });
  const written = createStore(member, { durable }).then((store) => store.set('note', 1));
  await pass(1000);
  await written;
  return member;
}

/** @returns how long it took. */
async function leave(member: Cluster): Promise<number> {
  const sinceMs = Date.now();
  let tookMs: number | undefined;
  void member.leave().then(() => (tookMs = Date.now() - sinceMs));
  while (tookMs === undefined) await pass(20);
  return tookMs;
}

test('the last replica reports a registered one that refuses it', async () => {
  const old = await isolated('old');
  await isolated('new');
  await leave(old);
  expect(world.errors).toEqual([expect.stringMatching(/could not hand over its data to new; .* is lost/)]);
});

test('the last replica reports an older one that stays registered', async () => {
  await isolated('old');
  const fresh = await isolated('new');
  await pass(21_000);
  await leave(fresh);
  expect(world.errors).toEqual([expect.stringContaining('could not hand over its data to old')]);
});

test('a durable store does not report unreachable replicas', async () => {
  await import('../../src/modules/store/durable.js');
  const old = await isolated('old', true);
  await isolated('new', true);
  await leave(old);
  expect(world.errors).toEqual([]);
});

test("a lone replica ignores its crashed predecessor's entry", async () => {
  const crashed = await isolated('old');
  const entries = [...world.backend.entries];
  await leave(crashed);
  for (const [key, entry] of entries) world.backend.entries.set(key, entry);
  await leave(await isolated('new'));
  expect(world.errors).toEqual([]);
});

test('leave() does not wait for a caller that has left', async () => {
  const work = defineRequest('work');
  const [caller, worker] = await Promise.all([world.start(), world.start()]);
  worker.handle(work, () => new Promise((resolve) => setTimeout(resolve, 8000)));
  await pass(200);
  caller.request(worker.id, work, null).catch(() => {});
  await pass(100);
  const [, tookMs] = await Promise.all([caller.leave(), leave(worker)]);
  expect(tookMs).toBeGreaterThan(7800);
  expect(tookMs).toBeLessThan(8100);
});

test.each(['down', 'silent'] as const)('the relay heals within 10 s after being %s', async (fault) => {
  const [a, b] = await Promise.all([world.start(), world.start()]);
  await pass(200);
  if (fault === 'down') world.backend.stop();
  else world.backend.fault = fault;
  await pass(60_000);
  expect([a, b].map((one) => [alive(one), one.health().ready])).toEqual(Array(2).fill([1, true]));
  world.backend.fault = undefined;
  await pass(10_000);
  expect([a, b].map(alive)).toEqual([2, 2]);
});

test('messages lost while the receiver reconnects are repeated', async () => {
  const [a, b] = await Promise.all([world.start(), world.start()]);
  const received: number[] = [];
  b.on(NOTE, ({ data }) => void received.push(data));
  await pass(2000);
  for (let n = 0; n < 50; n++) {
    if (n === 10) world.backend.listeners[1]?.reset();
    void a.send(b.id, NOTE, n, { reliable: true });
    await pass(1);
  }
  await pass(10_000);
  expect(received).toEqual(Array.from({ length: 50 }, (_, n) => n));
});

test('a listener that goes silent is replaced', async () => {
  const member = await world.start();
  await pass(200);
  for (const link of world.backend.listeners) link.name = undefined;
  await pass(10_000);
  const other = await world.start();
  await pass(200);
  expect([member, other].map(alive)).toEqual([2, 2]);
});

test('a silent listener is replaced soon after a send', async () => {
  await Promise.all([world.start(), world.start()]);
  await pass(5500);
  for (const link of world.backend.listeners) link.name = undefined;
  await pass(6500);
  expect(world.backend.listeners.length).toBe(2);
});

test('behind a pooler, the error names the right URL', async () => {
  world.backend.fault = 'pooler';
  const member = await world.start();
  await pass(20_000);
  expect(member.health().ready).toBe(false);
  expect(world.errors).toEqual([expect.stringMatching(/PgBouncer.*direct URL/)]);
});

test('malformed relay messages are counted and dropped', async () => {
  const member = await world.start();
  await pass(200);
  const [listener] = world.backend.listeners;
  const head = [1, ...Array(16).fill(7)];
  for (const bytes of [[], [2, ...head], [...head, 0], [...head, 0, 0, 0, 9, 1], [...head, 0, 0, 0, 0]])
    listener?.receive(Uint8Array.from(bytes));
  expect(member.stats()).toMatchObject({ 'transport.badFrames': 5 });
});

test('health names a registered member that cannot be reached', async () => {
  const [a, b] = await Promise.all(
    [1, 2].map((n) => world.start({ transport: createMemoryNetwork().transport({ address: `host-${n}` }) })),
  );
  await pass(21_000);
  expect(reasons(a as Cluster)).toMatch(/member at host-2 is registered at the backend, but cannot be reached/);
  void b?.close();
  await pass(6000);
  expect(reasons(a as Cluster)).not.toMatch(/is registered/);
});

test('a worker on the relay hears that it needs a port', async () => {
  const server = await world.start({ tags: ['api'], transport: createMemoryNetwork().transport({ address: 'host' }) });
  await pass(200);
  const worker = await world.start();
  await pass(200);
  const [ask, group, ring] = [
    defineRequest('ask'),
    createGroup(worker, { tag: 'api' }),
    createRing(worker, { tag: 'api' }),
  ];
  const failures = async () => {
    const calls = [group.requestAny(ask, 1), ring.request('key', ask, 1)].map((call) => call.catch((error) => error));
    await pass(12_000);
    return Promise.all(calls);
  };
  const fix = expect.stringMatching(/this member uses the backend's relay, and the member at host.*set ISOGOSSIP_BIND/);
  expect(world.errors).toEqual([fix]);
  expect(await failures()).toMatchObject(Array(2).fill({ code: 'ERR_UNKNOWN_MEMBER', temporary: true, message: fix }));
  const cancel = new AbortController();
  const aborted = group.requestAny(ask, 1, { signal: cancel.signal, waitMs: 60_000 }).catch((error) => error);
  await pass(10_000);
  cancel.abort();
  expect(await aborted).toMatchObject({ code: 'ERR_ABORTED', message: expect.not.stringContaining('ISOGOSSIP_BIND') });
  expect(world.errors).toEqual([fix, expect.stringMatching(/another member uses the backend's relay.*ISOGOSSIP_BIND/)]);
  void server.close();
  await pass(6000);
  expect(String(await failures())).not.toContain('ISOGOSSIP_BIND');
});

test('a crashed member on the relay causes no error', async () => {
  world.backend.entries.set('gone', { id: 'gone', address: `relay://${'a'.repeat(32)}`, untilMs: Date.now() + 15_000 });
  const member = await world.start({ transport: createMemoryNetwork().transport() });
  await pass(1000);
  expect(registerOf(member)?.mismatch()).toBeDefined();
  await pass(30_000);
  expect(world.errors).toEqual([]);
});

test('the entry of a crashed member is not reported', async () => {
  const member = await world.start();
  world.backend.entries.set('gone', { id: 'gone', address: `relay://${'a'.repeat(32)}`, untilMs: Date.now() + 15_000 });
  for (let second = 0; second < 30; second++) {
    await pass(1000);
    expect(reasons(member)).not.toMatch(/is registered/);
  }
  expect(member.health().ready).toBe(true);
});

test('equal cluster names with different keys are reported', async () => {
  const first = await world.start();
  await pass(200);
  await world.start({ cipher: aesGcm([new Uint8Array(32).fill(2)]) });
  for (let second = 0; second < 12; second++) await pass(1000).then(() => vi.dynamicImportSettled());
  expect(reasons(first)).toMatch(/same cluster name and another key.*ISOGOSSIP_CLUSTER_NAME/);
});

test('automatic voters are refused over the relay', async () => {
  const member = await world.start({ tags: ['api'] });
  const opened = createElection(member, { name: 'main', voters: { tag: 'api', expect: 1 } });
  await expect(opened).rejects.toMatchObject({ code: 'ERR_OPTION', message: expect.stringMatching(/relay/) });
});
