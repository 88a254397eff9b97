import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { defineMessage } from '../../../src/index.node.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { startServer } from '../../../src/server/server.node.js';
import { PASSWORD, SECRET, startPostgres } from '../../support/io/databases.js';
import { KINDS, newName, type Running, VARIANTS } from './kinds.js';
import { alive, echo, formed, log, optionsFor, reasons, record, SHORT, SOON, start, startPair } from './members.js';

describe.each([...KINDS, ...VARIANTS])('$name', (kind) => {
  let server: Running;
  beforeAll(async () => {
    server = await kind.start();
  });
  afterAll(() => server.close());
  const isPooled = kind.isServer && !kind.hasRelay;

  test('two members exchange a large request and share a lock', async () => {
    const [a, b] = await startPair(server.url, isPooled ? { bind: '127.0.0.1:0' } : {});
    expect(a.address).toMatch(kind.hasRelay ? /^relay:/ : /^127\.0\.0\.1:/);
    const text = Array.from({ length: 3000 }, newName).join('');
    expect(await a.request(b.id, echo, text)).toBe(text);
    const [ofA, ofB] = await Promise.all([createLocks(a, SHORT), createLocks(b, SHORT)]);
    const first = await ofA.acquire('job');
    expect(await ofB.tryAcquire('job')).toBeUndefined();
    await a.close();
    expect((await ofB.acquire('job')).token).toBeGreaterThan(first.token);
  });

  if (isPooled) {
    test('the relay fails its test, and names the URL to use', async () => {
      const cluster = await start(server.url, newName());
      await expect.poll(() => reasons(cluster), SOON).toMatch(/pooler in transaction mode.*direct URL/);
      expect(cluster.health().ready).toBe(false);
    });
  }
  if (!KINDS.includes(kind)) return;

  test('ten members start at once, with two connections each', async () => {
    await server.empty();
    const all = await Promise.all(Array.from({ length: 10 }, () => start(server.url, 'ten')));
    for (const cluster of all) await Promise.all(['one', 'two'].map((name) => createLocks(cluster, { name })));
    await formed(all);
    expect(await server.connections()).toBe(kind.isServer ? 20 : 0);
    expect(log).not.toMatch(/cannot use the backend/);
    await Promise.all(all.map((cluster) => cluster.leave()));
    await expect.poll(() => server.connections(), SOON).toBe(0);
  });

  test('cluster names separate applications, and another key is reported', async () => {
    const name = newName();
    const [shop, blog] = [await start(server.url, name), await start(server.url, `${name} blog`)];
    await start(server.url, name, { key: 'cd'.repeat(32) });
    await Promise.all([shop, blog].map(async (cluster) => (await createLocks(cluster, SHORT)).acquire('job')));
    await expect.poll(() => log, SOON).toMatch(/same cluster name and another key/);
    expect([alive(shop), alive(blog), reasons(blog)]).toEqual([0, 0, '']);
  });

  test('two servers share their channels', async () => {
    const name = newName();
    const [a, b] = await Promise.all([1, 2].map(() => startServer(optionsFor(server.url, name))));
    if (!a || !b) return expect.unreachable();
    onTestFinished(async () => void (await Promise.all([a.close(), b.close()])));
    await formed([a.cluster, b.cluster]);
    const chat = defineMessage<number>('chat');
    const received: number[] = [];
    (await b.channels.subscribe('room')).on(chat, ({ data }) => received.push(data));
    const sent = Array.from({ length: 200 }, (_, i) => i);
    for (const number of sent) await a.channels.publish('room', chat, number);
    await expect.poll(() => received, SOON).toEqual(sent);
  });

  if (!kind.isServer) return;

  test('a wrong password keeps a member unready, and names the fix', async () => {
    const cluster = await start(server.url.replace(SECRET, `${SECRET}x`), newName());
    await expect.poll(() => reasons(cluster), SOON).toMatch(/Check the user and password/);
    expect([cluster.health().ready, log]).toEqual([false, expect.stringMatching(/Check the user and password/)]);
    record(cluster.health(), cluster.stats(), cluster);
  });

  test('a member becomes ready when its backend starts', async () => {
    await server.stop();
    const cluster = await start(server.url, newName());
    await expect.poll(() => reasons(cluster), SOON).toMatch(/ECONNREFUSED/);
    expect(cluster.health().ready).toBe(false);
    await server.start();
    await expect.poll(() => cluster.health().ready, SOON).toBe(true);
  });
});

test('a member becomes ready after the SQL from its log has run', async () => {
  const server = await startPostgres();
  onTestFinished(server.close);
  await server.sql(`create role app login password '${PASSWORD}'; revoke create on schema public from public`);
  const cluster = await start(server.urlOf('app', 'postgres'), 'shop');
  await expect.poll(() => log, SOON).toMatch(/permission denied/);
  expect(cluster.health().ready).toBe(false);
  await server.sql(/run: (.*delete on \S+ to \S+;)/.exec(log)?.[1] ?? expect.unreachable(log));
  await expect.poll(() => cluster.health().ready, SOON).toBe(true);
  expect((await (await createLocks(cluster, SHORT)).acquire('job')).token).toBeGreaterThan(0);
});
