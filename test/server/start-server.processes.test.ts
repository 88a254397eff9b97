import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server as HttpServer } from 'node:http';
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer } from 'node:net';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { PLATFORM_CLOCK } from '../../src/base/io-clock.js';
import { connect as connectCli } from '../../src/cli/connect.js';
import { connect } from '../../src/client/index.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { adminOf } from '../../src/modules/admin/admin.js';
import { Jobs, SERVER_TAG } from '../../src/server/jobs.js';
import { onePortAddresses, ownAddressProblem } from '../../src/server/one-port.node.js';
import { Reloads } from '../../src/server/reloads.js';
import { type StartServerOptions, startCluster, startServer } from '../../src/server/server.node.js';
import { builtSources } from '../support/io/built-sources.js';
// Loaded now, so that compiling it does not count toward the first test's timeout.
import '../../src/server/start-server.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { freePort } from '../support/io/free-port.js';

const key = 'ab'.repeat(32);
const bind = '127.0.0.1:0';
const note = defineMessage<string>('note');
const version = defineRequest<null, number>('version');
const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const WAIT = { timeout: 15_000 };
const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(options: StartServerOptions = {}) {
  const server = await startServer({ env: {}, logger: quiet, ...options });
  cleanups.push(() => server.cluster.close());
  return server;
}

async function serve(server: { attach(http: HttpServer): void }, port = 0) {
  const http = createServer();
  server.attach(http);
  http.on('request', (_request, response) => response.end('mine'));
  await once(http.listen(port, '127.0.0.1'), 'listening');
  cleanups.push(() => http.close().closeAllConnections());
  return `127.0.0.1:${(http.address() as AddressInfo).port}`;
}

function browser(url: string) {
  const client = connect({ gateways: url, logger: {} });
  cleanups.push(() => client.close());
  return client;
}

test('the entry loads the server only on demand', () => {
  const files = new Set([new URL('../../dist/server/server.node.js', import.meta.url).href]);
  for (const file of files) {
    const text = readFileSync(new URL(file), 'utf8');
    for (const [, path] of text.matchAll(/^(?:import|\} from|import .* from) "(\..*)";$/gm))
      files.add(new URL(path as string, file).href);
  }
  const loaded = Object.entries(builtSources()).flatMap(([file, sources]) =>
    files.has(new URL(`../../dist/${file}`, import.meta.url).href) ? sources : [],
  );
  expect(loaded).toContain('src/transport/socket/socket.node.ts');
  expect(
    loaded.filter((path) => /^src\/(gateway\/|modules\/(channel|lock|schedule)\/|server\/(router|jobs))/.test(path)),
  ).toEqual([]);
});

describe('HTTP', () => {
  test('denies requests and channels by default', async () => {
    const server = await start();
    server.cluster.handle(version, () => 1);
    const client = browser(`ws://${await serve(server)}/gossip`);
    await expect(client.request(version, null)).rejects.toMatchObject({ code: 'ERR_REFUSED' });
    await expect(client.subscribe('room')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
    expect(server.cluster.stats()['gateway.exposeSet']).toBe(1);
  });

  test('serves probes without reasons, and leaves other paths alone', async () => {
    const server = await start({ path: '/live/', join: `127.0.0.1:${await freePort()}` });
    const host = await serve(server);
    const get = (path: string) => fetch(`http://${host}${path}`).then(async (one) => [one.status, await one.text()]);
    expect(await get('/live/ready?probe')).toEqual([503, '{"status":"connecting"}']);
    expect(await get('/live/live')).toEqual([200, '{"status":"connecting"}']);
    expect(await get('/gossip/ready')).toEqual([200, 'mine']);
    expect(server.fetch(new Request('http://host/live/other')).status).toBe(404);
    await server.close({ timeoutMs: 0 });
    expect(await get('/live/live')).toEqual([503, '{"status":"closed"}']);
  });

  test('reports once that fetch cannot upgrade on Node', async () => {
    const error = vi.fn();
    const { fetch } = await start({ logger: { ...quiet, error } });
    const upgrade = () => fetch(new Request('http://host/gossip', { headers: { upgrade: 'websocket' } })).status;
    expect([upgrade(), upgrade()]).toEqual([501, 501]);
    expect(error.mock.calls).toEqual([expect.arrayContaining([expect.stringContaining('server.attach')])]);
  });

  test('turns off the idle timer of Deno', async () => {
    const { fetch } = await start();
    const upgradeWebSocket = vi.fn();
    vi.stubGlobal('Deno', { upgradeWebSocket });
    fetch(new Request('http://host/gossip', { headers: { upgrade: 'websocket' } }));
    vi.unstubAllGlobals();
    expect(upgradeWebSocket).toHaveBeenCalledWith(expect.any(Request), { idleTimeout: 0 });
  });

  test('a listener waits for a server that is binding', async () => {
    const cluster = await startCluster({ env: {}, bind });
    cleanups.push(() => cluster.close());
    const server = createServer().listen(0, '127.0.0.1');
    cleanups.push(() => server.close());
    const gateway = await createGateway(cluster, {
      authorize: () => true,
      listen: webSocketListener({ server }),
      expose: [],
    });
    expect(gateway.url).toBe(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  });
});

test.each([
  [{ jion: 'a' }, /option jion is unknown; .*\bjoin\b.*\bauthorize\b/],
  [{ connectionLimits: { nope: 1 } }, /^option connectionLimits\.nope is unknown/],
  [{ listen: () => {} }, /option listen is set by startServer/],
  [{ env: { ISOGOSSIP_REPLICAS: 'three' } }, /^ISOGOSSIP_REPLICAS must be a whole number/],
  [{ join: 'ws://127.0.0.1:1', allowUnencrypted: true }, /without a key/],
  [{ join: 'ws://127.0.0.1:1/gossip', key }, /is the path for browsers/],
  [{ join: 'ws://127.0.0.1:1/gossip/', key }, /is the path for browsers/],
  [{ join: 'ws://127.0.0.1:1/gossip', advertise: 'ws://127.0.0.1:2/own', key }, /is the path for browsers/],
  [{ join: 'http://127.0.0.1:1', key }, /HTTP URL.*write ws:\/\/127.0.0.1:1 in ISOGOSSIP_JOIN/],
  [{ join: 'ws://127.0.0.1:1', advertise: '3001', key }, /not host, host:port.*ISOGOSSIP_ADVERTISE/],
  [{ join: 'ws://127.0.0.1:1', advertise: '127.0.0.1:2/', key }, /not host, host:port.*ISOGOSSIP_ADVERTISE/],
  [{ join: 'ws://127.0.0.1:1', advertise: '0.0.0.0:2', key }, /wildcard.*ISOGOSSIP_ADVERTISE/],
  [{ join: 'ws://127.0.0.1:1', advertise: 'ws://[::]:2', key }, /wildcard.*ISOGOSSIP_ADVERTISE/],
  [{ join: 'ws://127.0.0.1:1, 127.0.0.1:2', key }, /use one kind/],
  [{ join: 'ws://127.0.0.1:1, ws://127.0.0.1:2', key }, /do not tell the port.*ISOGOSSIP_ADVERTISE/],
])('refuses invalid options, case %#', async (options, message) => {
  await expect(start(options as StartServerOptions)).rejects.toThrow(message);
});

describe('one port', () => {
  test.each([
    ['ws://localhost:3000', undefined, {}, 'ws://127.0.0.1:3000/gossip/members'],
    ['ws://127.0.0.1:3000/', undefined, { PORT: '3001' }, 'ws://127.0.0.1:3001/gossip/members'],
    ['ws://shop:3000', '10.0.0.5', { PORT: '1' }, 'ws://10.0.0.5:3000/gossip/members'],
    ['ws://shop:3000/peers', '[fd00::1]:4000', {}, 'ws://[fd00::1]:4000/peers'],
    ['ws://shop', 'fd00::1', {}, 'ws://[fd00::1]/gossip/members'],
    ['wss://shop', 'wss://a.shop', {}, 'wss://a.shop/gossip/members'],
  ])('completes the seed %s and the address %s', (seed, advertise, env, expected) => {
    expect(onePortAddresses([seed], advertise, env)?.advertise).toBe(expected);
  });

  test('the CLI finds servers, and members that listen at /', async () => {
    const port = await freePort();
    const env = { ISOGOSSIP_JOIN: `ws://127.0.0.1:${port}`, ISOGOSSIP_KEY: key };
    const server = await start({ env });
    await serve(server, port);
    const plain = await createCluster({ transport: webSocketTransport({ listen: webSocketListener({ bind }) }) });
    cleanups.push(() => plain.close());
    for (const [variables, { id }] of [
      [env, server.cluster],
      [{ ISOGOSSIP_JOIN: plain.address }, plain],
    ] as const) {
      const admin = await connectCli({ timeout: '15000' }, variables);
      cleanups.push(() => admin.close());
      expect(await admin.members()).toMatchObject([{ id }]);
    }
    expect(plain.health().reasons).toEqual([]);
  });

  test('the CLI reports that it was given a gateway', async () => {
    const host = await serve(await start());
    const admin = await connectCli({ timeout: '300' }, { ISOGOSSIP_JOIN: `ws://${host}/gossip` });
    cleanups.push(() => admin.close());
    await vi.waitFor(() => expect(admin.members()).rejects.toThrow(/is a gateway.*ISOGOSSIP_JOIN/), WAIT);
  });

  test('finds an advertised address that is a load balancer', async () => {
    const ports = [await freePort(), await freePort()];
    for (const port of ports) await serve(await start({ key, advertise: `ws://127.0.0.1:${port}` }), port);
    let turn = 0;
    const balancer = createTcpServer((socket) => {
      const target = connectTcp(ports[turn++ % 2] as number, '127.0.0.1');
      for (const end of [socket, target]) end.on('error', () => {});
      socket.pipe(target).pipe(socket);
    });
    await once(balancer.listen(0, '127.0.0.1'), 'listening');
    cleanups.push(() => void balancer.close());
    const at = (port: unknown) => `ws://127.0.0.1:${port}/gossip/members`;
    const own = (await fetch(at(ports[0]).replace('ws', 'http'))).headers.get('isogossip-process') as string;
    expect(await ownAddressProblem(at(ports[0]), own)).toBeUndefined();
    expect(await ownAddressProblem(at((balancer.address() as AddressInfo).port), own)).toMatch(/another replica/);
    expect(await ownAddressProblem(at(await freePort()), own)).toMatch(/does not respond .*; listen there, or set/);
  });
});

describe('mistakes', () => {
  const warningsOf = async (options: StartServerOptions, http?: HttpServer) => {
    const lines: string[] = [];
    const server = await start({
      ...options,
      logger: { warn: (text, fields) => lines.push(`${text} ${fields?.detail}`) },
    });
    if (http) server.attach(http);
    return lines;
  };

  test.each([
    [{ port: 3000 }, /opens no HTTP port; .*attach/],
    [{ join: 'ws:/host:3000' }, /slash .* write ws:\/\/host:3000/],
    [{ join: ['ws://host:3000', 'ws//other:3000'] }, /write ws:\/\/other:3000/],
  ])('names the fix for %j', async (options, fix) => {
    await expect(start(options as StartServerOptions)).rejects.toThrow(fix);
  });

  test('reports that a seed at an HTTP port needs ws://', async () => {
    const lines = await warningsOf({ bind, join: await serve({ attach() {} }) });
    await vi.waitFor(() => expect(lines.join()).toMatch(/speaks HTTP.*write ws:\/\//), WAIT);
  });

  test('reports that a UDP and TCP seed needs no ws://', async () => {
    const address = `127.0.0.1:${await freePort()}`;
    const lines = await warningsOf({ bind: address });
    await start({ key, join: `ws://${address}`, advertise: `127.0.0.1:${await freePort()}` });
    await vi.waitFor(() => expect(lines.join()).toContain('without ws://'), WAIT);
  });

  test('reports that attach was never called, unless it was', async () => {
    const at = (host: string) => ({ key, join: `ws://${host}`, advertise: host });
    const never = await warningsOf(at(await serve({ attach() {} })));
    const elsewhere = await warningsOf(at(await serve({ attach() {} })), createServer());
    const expected = ['call server.attach', 'ISOGOSSIP_ADVERTISE'].map((fix) => [expect.stringContaining(fix)]);
    await vi.waitFor(() => expect([never, elsewhere]).toEqual(expected), WAIT);
  }, 20_000);

  test('a worker of node:cluster warns, and refuses jobs', async () => {
    const program = `
      const cluster = require('node:cluster');
      import('${new URL('../../dist/server/server.node.js', import.meta.url)}').then(async ({ startServer }) => {
        const server = await startServer();
        try {
          server.whileLeader('sweeper', () => {});
          console.log('started');
        } catch (error) {
          console.log(error.message);
        }
        await server.close();
        if (cluster.isPrimary) cluster.fork();
        else process.exit();
      });`;
    const folder = mkdtempSync(`${tmpdir()}/worker-`);
    cleanups.push(() => rmSync(folder, { recursive: true }));
    writeFileSync(`${folder}/main.cjs`, program);
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [`${folder}/main.cjs`], { env: {} });
    expect(stdout).toMatch(/^started\nwhileLeader .*worker of node:cluster.*ISOGOSSIP_BACKEND/);
    expect(stderr.match(/worker of node:cluster/g)).toHaveLength(1);
  }, 20_000);
});

describe('jobs', () => {
  test('throws at once for a mistake, and without replicas', async () => {
    const server = await start({ join: `127.0.0.1:${await freePort()}` });
    expect(() => server.cron('report', '61 * * * *', () => {})).toThrow(/cron expression/);
    expect(() => server.cron('report', '@daily', () => {})).toThrow(/ISOGOSSIP_REPLICAS/);
    expect(() => server.whileLeader('sweeper', () => {})).toThrow(/ISOGOSSIP_REPLICAS/);
  });

  test('replicas vote only once one of them has a job', async () => {
    const idle = await start({ bind });
    const busy = await start({ bind, join: idle.cluster.address, replicas: 2 });
    await idle.cluster.waitFor({ members: 2 });
    expect((await adminOf(idle.cluster).status()).quorums).toEqual([]);
    // The first quorum needs both replicas.
    await new Promise((resolve) => busy.whileLeader('sweeper', resolve));
  });

  test('a leaf cannot make the replicas vote', () => {
    const opens = (via: string | undefined) => {
      const member = { via, state: 'alive', tags: [SERVER_TAG], metadata: { 'isogossip.replicas': 3 } };
      const closed = new AbortController().signal;
      const shell = { status: { include() {} }, options: { ioClock: PLATFORM_CLOCK } };
      const cluster = { on() {}, members: () => [member], closed, logger: quiet, shell };
      const autoRecover = vi.fn(() => false);
      // Only opening the voters reads this setting.
      const settings = Object.defineProperty({ replicas: 1, autoRecover: false }, 'autoRecover', { get: autoRecover });
      new Jobs(cluster as never, new Reloads(), settings);
      return autoRecover.mock.calls.length > 0;
    };
    expect([opens('gateway'), opens(undefined)]).toEqual([false, true]);
  });

  test('the reason for too few replicas names the option', async () => {
    const server = await start({ bind: `127.0.0.1:${await freePort()}`, replicas: 2 });
    server.whileLeader('sweeper', () => {});
    await vi.waitFor(() => expect(server.cluster.health().reasons.join()).toMatch(/replicas in startServer/), WAIT);
  });

  test('calls a failed leader again, and aborts it at close', async () => {
    const error = vi.fn();
    const server = await start({ logger: { ...quiet, error } });
    const runs: { signal: AbortSignal; token: number }[] = [];
    server.whileLeader('sweeper', (run) => {
      if (runs.push(run) === 1) throw new Error('no database');
    });
    expect(() => server.whileLeader('sweeper', () => {})).toThrow(/already runs/);
    await vi.waitUntil(() => runs.length === 2, WAIT);
    expect(runs.map(({ signal }) => signal.aborted)).toEqual([true, false]);
    expect(runs[1]?.token).toBeGreaterThan(runs[0]?.token as number);
    await server.close();
    expect(runs[1]?.signal.aborted).toBe(true);
    expect(error.mock.calls.map(([message]) => message)).toEqual([expect.stringContaining('no database')]);
  });

  test('logs each failure of a leader once, whatever it throws', async () => {
    const error = vi.fn();
    const server = await start({ logger: { ...quiet, error } });
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const failure = new TypeError('fetch failed', { cause: new Error('other side closed') });
    const thrown = [proxy, failure, failure];
    await new Promise<void>((resolve) =>
      server.whileLeader('sweeper', () => {
        if (thrown.length > 0) throw thrown.shift();
        resolve();
      }),
    );
    expect(error.mock.calls.map(([message]) => message)).toEqual([
      expect.stringContaining('unprintable error'),
      expect.stringContaining('fetch failed: other side closed'),
    ]);
  });
});

test('a hot reload replaces rules, handlers and jobs', async () => {
  const calls: string[] = [];
  const load = async (number: number) => {
    const server = await start({
      authorize: () => true,
      expose: [note, version],
      authorizeChannel: (_, name) => name !== `not ${number}`,
    });
    server.cluster.handle(version, () => number);
    server.cluster.on(note, () => calls.push(`message ${number}`));
    (await server.channels.subscribe('room')).on(note, () => calls.push(`channel ${number}`));
    server.whileLeader('sweeper', ({ signal }) => {
      calls.push(`lead ${number}`);
      signal.addEventListener('abort', () => calls.push(`stop ${number}`));
    });
    return { server, schedule: await server.cron('report', '@daily', () => {}) };
  };
  const first = await load(1);
  const client = browser(`ws://${await serve(first.server)}/gossip`);
  const received: string[] = [];
  (await client.subscribe('room')).on(note, ({ data }) => received.push(data));
  await vi.waitUntil(() => calls.length > 0, WAIT);

  const { server, schedule } = await load(2);
  expect(server).toBe(first.server);
  expect([first.schedule.next, schedule.next]).toEqual([undefined, expect.any(Date)]);
  await vi.waitFor(() => expect(calls).toEqual(['lead 1', 'stop 1', 'lead 2']), WAIT);
  await server.cluster.send(server.cluster.id, note, 'direct');
  await server.channels.publish('room', note, 'after');
  await vi.waitFor(() => expect(received).toEqual(['after']), WAIT);
  expect(calls.slice(3).sort()).toEqual(['channel 2', 'message 2']);
  expect(await client.request(version, null)).toBe(2);
  await expect(client.subscribe('not 2')).rejects.toMatchObject({ code: 'ERR_REFUSED' });

  const { gateway } = server;
  expect((await startServer()).gateway).toBe(gateway);
});

describe('a second call', () => {
  test('without options keeps listeners, and may replace jobs', async () => {
    await start({ authorize: () => true, expose: [note] });
    const calls: string[] = [];
    for (const name of ['a', 'b']) {
      const server = await startServer();
      server.cluster.on(note, () => calls.push(`message ${name}`));
      (await server.channels.subscribe('room')).on(note, () => calls.push(`channel ${name}`));
      server.whileLeader('sweeper', () => {});
    }
    const { cluster, channels } = await startServer();
    await cluster.send(cluster.id, note, 'direct');
    await channels.publish('room', note, 'published');
    await vi.waitUntil(() => calls.includes('channel b') && calls.includes('message b'), WAIT);
    expect(calls.sort()).toEqual(['channel a', 'channel b', 'message a', 'message b']);
  });

  test('without options finds the server beside another member', async () => {
    const other = await startCluster({ bind: `127.0.0.1:${await freePort()}`, env: {}, logger: quiet });
    cleanups.push(() => other.close());
    const { gateway } = await start({ bind: `127.0.0.1:${await freePort()}`, authorize: () => 'please log in' });
    expect((await startServer()).gateway).toBe(gateway);
  });

  test('with options throws after a first one without', async () => {
    Reflect.deleteProperty(globalThis, Symbol.for('isogossip.server.latest'));
    const { cluster } = await startServer();
    cleanups.push(() => cluster.close());
    await expect(start({ clusterName: 'shop' })).rejects.toThrow(/make the call with options run first/);
  });

  test('without options starts no server after close', async () => {
    const server = await start({ authorize: () => true, expose: [note] });
    await server.close();
    expect(await startServer()).toBe(server);
  });

  test('with another path throws, and changes nothing', async () => {
    const cleanup = vi.fn();
    const server = await start({ path: '/public', setup: () => cleanup });
    const { gateway } = server;
    await expect(start({ path: '/internal' })).rejects.toThrow(/already runs at \/public.*restart the process/);
    expect(server.gateway).toBe(gateway);
    expect(server.fetch(new Request('http://host/public/ready')).status).toBe(200);
    expect(cleanup).not.toHaveBeenCalled();
    expect(await start({ path: '/internal', bind })).not.toBe(server);
  });

  test('with options warns once that it replaces the gateway', async () => {
    const warn = vi.fn();
    await start({ logger: { ...quiet, warn } });
    await startServer();
    expect(warn).not.toHaveBeenCalled();
    await start();
    await start();
    expect(warn.mock.calls.map(([message]) => message)).toEqual([expect.stringContaining('replace the gateway')]);
  });

  test('with invalid options leaves the server not ready', async () => {
    const { fetch } = await start();
    const probes = () => ['ready', 'live'].map((name) => fetch(new Request(`http://host/gossip/${name}`)).status);
    await expect(start({ autorize() {} } as StartServerOptions)).rejects.toThrow(/autorize/);
    expect(probes()).toEqual([503, 200]);
    await start();
    expect(probes()).toEqual([200, 200]);
  });
});
