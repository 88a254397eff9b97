/** One unchanged application of `startServer` as replicas on Node, Bun and Deno, each with one port. */
import { createConnection } from 'node:net';
import { expect, test, vi } from 'vitest';
import { connect as connectCli } from '../../../src/cli/connect.js';
import { connect } from '../../../src/client/index.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { after, BUN, bundleForProcess, DENO, runInBun, runInDeno, startProcess } from './members-hosts.js';

const note = defineMessage<string>('note');
const whoAmI = defineRequest<null, string>('whoAmI');
const KEY = 'ab'.repeat(32);
const UPGRADE = 'Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13';
const HANDSHAKE = `GET /gossip HTTP/1.1\r\nHost: a\r\n${UPGRADE}\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n\r\n`;
const WAIT = { timeout: 60_000, interval: 100 };

const assignments = (env: object) => Object.entries(env).map(([name, value]) => `${name}=${value}`);

test('the runtimes form one cluster on one port each', { timeout: 180_000 }, async () => {
  const hosts = [
    [[process.execPath], 'attach'],
    [BUN, 'fetch'],
    [BUN, 'attach'],
    [DENO, 'fetch'],
    [DENO, 'attach'],
  ] as const;
  const program = await bundleForProcess('server-program');
  const ports = await Promise.all(hosts.map(() => freePort()));
  const env = {
    ISOGOSSIP_JOIN: ports.map((port) => `ws://127.0.0.1:${port}`).join(),
    ISOGOSSIP_KEY: KEY,
    ISOGOSSIP_REPLICAS: String(hosts.length),
  };
  const replicas = await Promise.all(
    hosts.map(([runtime, how], i) =>
      startProcess('env', [...assignments({ ...env, PORT: ports[i] }), ...runtime, program, how]),
    ),
  );
  expect(replicas.map(({ line }) => line)).toEqual(ports.map((port) => `ws://127.0.0.1:${port}/gossip/members`));

  for (const port of ports) {
    const get = (path: string) => fetch(`http://127.0.0.1:${port}${path}`);
    await vi.waitFor(
      async () => expect(await (await get('/gossip/ready')).json()).toEqual({ status: 'connected' }),
      WAIT,
    );
    expect([(await get('/other')).status, (await get('/gossip')).status]).toEqual([404, 426]);
    const admin = await connectCli({ timeout: '15000' }, { ...env, ISOGOSSIP_JOIN: `ws://127.0.0.1:${port}` });
    after(() => admin.close());
    await vi.waitFor(async () => expect(await admin.members()).toHaveLength(hosts.length), WAIT);
  }

  const gateways = ports.map((port) => `ws://127.0.0.1:${port}/gossip`);
  const browsers = await Promise.all(
    gateways.map(async (url) => {
      const client = connect({ gateways: url, ticket: 'ada', protocols: ['app', 'v2'], logger: {} });
      after(() => client.close());
      const room = await client.subscribe('room');
      const received: string[] = [];
      room.on(note, ({ data }) => received.push(data));
      return { client, room, received };
    }),
  );
  for (const [i, { client, room }] of browsers.entries()) {
    expect(await client.request(whoAmI, null)).toBe(`ada at ${ports[i]}`);
    await room.publish(note, `from ${i}`);
  }
  for (const [i, { received }] of browsers.entries()) {
    const others = ports.flatMap((_, from) => (from === i ? [] : `from ${from}`));
    await vi.waitFor(() => expect(received).toEqual(expect.arrayContaining(others)), WAIT);
  }
  await Promise.all(browsers.map(({ client }) => client.close()));

  const watcher = connect({ gateways, ticket: 'ben', logger: {} });
  after(() => watcher.close());
  const [ticks, leaders]: [string[], string[]] = [[], []];
  (await watcher.subscribe('ticks')).on(note, ({ data }) => ticks.push(data));
  (await watcher.subscribe('leaders')).on(note, ({ data }) => leaders.push(data));
  await vi.waitUntil(() => ticks.length >= 2 && leaders.length > 0, WAIT);

  const leader = () => (leaders.at(-1) as string).split(' ').map(Number) as [number, number];
  const [port, token] = leader();
  const [leaving] = replicas.splice(ports.indexOf(port), 1);
  leaving?.interrupt();
  await leaving?.ended;
  const count = ticks.length;
  await vi.waitUntil(() => leader()[0] !== port && ticks.length >= count + 2, WAIT);
  expect(leader()[1]).toBeGreaterThan(token);
  expect(new Set(ticks).size).toBe(ticks.length);

  await watcher.close();
  for (const replica of replicas) replica.interrupt();
  await Promise.all(replicas.map(({ ended }) => ended));
});

test.each([
  ['docs/guide/server.md', runInDeno],
  ['docs/integrations/deno.md', runInDeno],
  ['docs/integrations/bun.md', runInBun],
])('the program of %s admits a client', { timeout: 90_000 }, async (page, run) => {
  const port = await freePort();
  await run(String(blocksOf(page)[0]?.code).replace(/8000|process\.env\.PORT \?\? 3000/, `${port}`));
  await vi.waitFor(async () => expect((await fetch(`http://127.0.0.1:${port}/gossip/ready`)).status).toBe(200), WAIT);
  const client = connect({ gateways: `ws://127.0.0.1:${port}/gossip`, logger: {} });
  after(() => client.close());
  await expect(client.request(whoAmI, null)).rejects.toMatchObject({ code: 'ERR_REFUSED' });
});

test('Deno starts with a key of 24 bytes', async () => {
  const [program, port] = [await bundleForProcess('server-program'), await freePort()];
  const join = `ws://127.0.0.1:${port}`;
  const env = { ISOGOSSIP_KEY: 'ab'.repeat(24), ISOGOSSIP_JOIN: join, ISOGOSSIP_REPLICAS: 1, PORT: port };
  await startProcess('env', [...assignments(env), ...DENO, program, 'fetch']);
  const admin = await connectCli({ timeout: '15000' }, { ISOGOSSIP_KEY: env.ISOGOSSIP_KEY, ISOGOSSIP_JOIN: join });
  after(() => admin.close());
  expect(await admin.members()).toHaveLength(1);
});

test('with attach, Deno ends an oversized frame early', { timeout: 90_000 }, async () => {
  const port = await freePort();
  await startProcess('env', [`PORT=${port}`, ...DENO, await bundleForProcess('server-program'), 'attach']);
  const socket = createConnection(port, '127.0.0.1').on('error', () => {});
  after(() => socket.destroy());
  socket.write(HANDSHAKE);
  const received: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => received.push(chunk));
  // The header of a masked binary frame of 48 MiB.
  socket.once('data', () => socket.write(Buffer.from('82ff000000000300000000000000', 'hex')));
  await new Promise((resolve) => socket.once('close', resolve));
  // A close frame with the code 1009, "too big".
  expect(Buffer.concat(received).toString('hex')).toMatch(/880203f1$/);
});

test('with attach, Deno survives connections that are reset', { timeout: 90_000 }, async () => {
  const port = await freePort();
  const program = await bundleForProcess('server-program');
  const { ended, interrupt } = await startProcess('env', [`PORT=${port}`, ...DENO, program, 'attach']);
  for (let count = 0; count < 30; count++) {
    const socket = createConnection(port, '127.0.0.1').on('error', () => {});
    socket.write(HANDSHAKE);
    // A masked close frame with the code 1000, to which the server responds.
    socket.once('data', () => socket.write(Buffer.from('88820000000003e8', 'hex'), () => socket.resetAndDestroy()));
    await new Promise((resolve) => socket.once('close', resolve));
  }
  interrupt();
  await expect(ended).resolves.toHaveLength(1);
});
