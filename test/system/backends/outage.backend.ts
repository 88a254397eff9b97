/** Two replicas on the relay. One goes on accepting messages while the database is down, and is then replaced. */
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { createCluster, defineMessage } from '../../../src/index.node.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.node.js';
import { startPostgres, startRedis } from '../../support/io/databases.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';

const [chat, notice, news] = [
  defineMessage<number>('chat'),
  defineMessage<number>('notice'),
  defineMessage<number>('news'),
];
/** The gap is due about a minute after the backend has dropped the replica. */
const WAIT = { timeout: 100_000 };

afterEach(endAll);

async function startReplica(backend: string) {
  const port = await freePort();
  const env = { ISOGOSSIP_KEY: 'ab'.repeat(32), ISOGOSSIP_BACKEND: backend, PORT: `${port}` };
  const program = new Program(process.execPath, ['test/system/backends/outage.mjs'], env);
  const printed = (text: string) => expect.poll(() => program.printed, WAIT).toContain(text);
  await printed('ready.');
  const send = (n: number) => {
    program.type(`${n}`);
    return printed(`accepted ${n}.`);
  };
  return { program, printed, send, url: `ws://127.0.0.1:${port}/gossip` };
}

/** @returns the latest event of each subscription of a client and a leaf: a message's number, or `gap`. */
async function subscribe(url: string): Promise<Record<string, number | 'gap'>> {
  const client = connect({ gateways: [url], logger: {} });
  const leaf = await createCluster({ transport: webSocketTransport({ gateways: [url] }), logger: {} });
  onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
  const channels = createChannels(leaf);
  const latest: Record<string, number | 'gap'> = {};
  const note = (name: string) => (event?: unknown) => {
    latest[name] = (event as { data?: number } | undefined)?.data ?? 'gap';
  };
  client.on(notice, note('clientInbox'));
  client.on('gap', note('clientInbox'));
  channels.on(notice, note('leafInbox'));
  channels.on('gap', note('leafInbox'));
  leaf.on(news, note('leafBroadcasts'));
  leaf.on('gap', note('leafBroadcasts'));
  await Promise.all([client.whenReady(), leaf.join([url])]);
  const rooms = { clientRoom: await client.subscribe('room'), leafRoom: await channels.subscribe('room') };
  for (const [name, room] of Object.entries(rooms)) {
    room.on(chat, note(name));
    room.on('gap', note(name));
  }
  return latest;
}

const all = (event: number | 'gap') =>
  Object.fromEntries(
    ['clientInbox', 'clientRoom', 'leafInbox', 'leafRoom', 'leafBroadcasts'].map((name) => [name, event]),
  );

test.each([
  ['Postgres', startPostgres],
  ['Redis', startRedis],
])('a restart while %s is down loses nothing silently', { timeout: 300_000 }, async (_name, start) => {
  const database = await start();
  onTestFinished(database.close);
  const stays = await startReplica(database.url);
  const restarts = await startReplica(database.url);
  const latest = await subscribe(stays.url);
  await restarts.send(1);
  await expect.poll(() => latest, WAIT).toEqual(all(1));

  await database.stop();
  // The gaps of its death come before the message that is lost, and so do not report it.
  await stays.printed('a replica is dead.');
  await expect.poll(() => latest, WAIT).toMatchObject({ clientRoom: 'gap', leafRoom: 'gap' });
  await stays.send(2);
  await expect.poll(() => latest, WAIT).toEqual(all(2));
  await restarts.send(3);
  restarts.program.kill('SIGTERM');
  expect(await restarts.program.ended).toBe(0);

  const starting = startReplica(database.url);
  await database.start();
  const successor = await starting;
  await expect.poll(() => latest, WAIT).toEqual(all('gap'));
  await successor.send(4);
  await expect.poll(() => latest, WAIT).toEqual(all(4));
});
