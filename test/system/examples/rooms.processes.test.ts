/** The rules of the rooms example on two replicas in virtual time, its README, and its demo login. */
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, defineMessage, defineRequest } from 'isogossip';
import { createChannels } from 'isogossip/channels';
import { type Authorize, createGateway, type Gateway } from 'isogossip/gateway';
import { createStore } from 'isogossip/store';
import { createTestCluster, type TestCluster } from 'isogossip/testing';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { accessRules, openRooms } from '../../../examples/rooms/poker.mjs';
import { blocksOf, commandsOf, ROOT, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { SERVER, startReplica, stopReplica } from './rooms-replica.js';

const README = 'examples/rooms/README.md';

interface Table {
  host: string | null;
  round: string;
  shown: boolean;
  votes: [user: string, card: number | 'voted'][];
}

describe('two replicas', () => {
  const TTL_MS = 300_000;
  const [chat, nudge] = [defineMessage<string>('chat'), defineRequest('nudge')];
  const REFUSED = { code: 'ERR_REFUSED' };
  let cluster: TestCluster;
  let gateways: Gateway[];
  const closedRooms = new Set(['private']);

  const checkLogin = ({ cookie }: Parameters<Authorize>[0], room: string) =>
    closedRooms.has(room) ? 'not invited' : { user: cookie?.('user') };
  const serve = async (member: Cluster) =>
    cluster.addGateway(member, { ...accessRules(checkLogin), sharedState: await openRooms(member, TTL_MS) });

  /** Lets time pass while a call runs. */
  const during = async <T>(call: Promise<T>, ms = 500) => (await Promise.all([call, cluster.advance(ms)]))[0];
  const addLeaf = (user: string, ticket: string | (() => string), replica = 0) =>
    cluster.addLeaf(gateways[replica] as Gateway, { ticket, headers: { cookie: `user=${user}` }, logger: {} });

  /** The rooms' store, at one more replica. */
  const openStore = async () =>
    during(createStore(await during(cluster.add()), { name: 'rooms', durable: true, serverOnly: true }));

  /** Does what the page does, and records all that arrives. */
  async function open(user: string, room: string, replica: number, ticket = () => room) {
    const leaf = await addLeaf(user, ticket, replica);
    const heard: string[] = [];
    const tables: Table[] = [];
    leaf.on(chat, ({ data }) => heard.push(data));
    leaf.handle(nudge, () => user);
    await during(leaf.join());
    const subscribing = createChannels(leaf).subscribe(room);
    await during(
      subscribing.then((channel) => channel.on<Table>('state', (state) => tables.push(state.get('table') as Table))),
      6000,
    );
    const table = () => tables.at(-1) as Table;
    const ask = (name: string, data: unknown = null) => during(leaf.request(defineRequest(name), data));
    const vote = (card: unknown, round = table().round) => ask('vote', { round, card });
    const sees = () => leaf.members().flatMap(({ via, id }) => (via && id !== leaf.id ? id : []));
    return { leaf, heard, tables, table, ask, vote, sees, cards: () => Object.fromEntries(table().votes) };
  }

  beforeEach(async () => {
    cluster = await createTestCluster(2, { logger: {} });
    gateways = await during(Promise.all(cluster.members.map(serve)));
  });
  afterEach(() => cluster.close());

  test('cards stay hidden until revealed, in each round', async () => {
    const [ada, ben] = [await open('ada', 'red', 0), await open('ben', 'red', 1)];
    await ada.ask('claim');
    for (const card of [3, 8]) {
      ada.tables.splice(0, ada.tables.length - 1);
      await ben.vote(13);
      await ben.vote(card);
      await ada.vote(1);
      expect(new Set(ada.tables.map(({ votes }) => new Map(votes).get('ben')))).toEqual(new Set([undefined, 'voted']));
      expect(ben.cards()).toEqual({ ada: 'voted', ben: card });
      await ada.ask('reveal');
      for (const tab of [ada, ben]) expect(tab.cards()).toEqual({ ada: 1, ben: card });
      await expect(ben.vote(5)).rejects.toMatchObject({ code: 'closed' });
      const { round } = ben.table();
      await ada.ask('next');
      expect(ben.cards()).toEqual({});
      await expect(ben.vote(5, round)).rejects.toMatchObject({ code: 'closed' });
    }
    for (const card of [4, '5', null]) await expect(ben.vote(card)).rejects.toMatchObject({ code: 'invalid' });
    await expect(ben.ask('vote')).rejects.toMatchObject({ code: 'invalid' });
  });

  test('concurrent votes count, and one claim wins', async () => {
    const [ada, ben] = [await open('ada', 'red', 0), await open('ben', 'red', 1)];
    const both = (name: string, data: unknown) =>
      during(Promise.allSettled([ada, ben].map(({ leaf }) => leaf.request(defineRequest(name), data))));
    const claims = await both('claim', null);
    expect(claims.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    cluster.partition(cluster.members.slice(0, 1));
    await both('vote', { round: '', card: 5 });
    cluster.heal();
    await cluster.advance(30_000);
    expect(ada.cards()).toEqual({ ada: 5, ben: 'voted' });
  });

  test('a full round takes only changed votes', async () => {
    const [ada, ben] = [await open('ada', 'red', 0), await open('ben', 'red', 1)];
    const votes = Array.from({ length: 99 }, (_, index) => [`user-${index}`, 1]);
    await during((await openStore()).set('red', { ...ada.table(), votes }));
    await ada.vote(3);
    await expect(ben.vote(5)).rejects.toMatchObject({ code: 'full' });
    await ada.vote(5);
  });

  test('the role passes only when all its tabs are gone', async () => {
    const [zoe, phone] = [await open('zoe', 'red', 0), await open('zoe', 'red', 0)];
    await open('zoe', 'blue', 0);
    await expect(zoe.ask('reveal')).rejects.toMatchObject({ code: 'forbidden' });
    await zoe.ask('claim');
    await phone.ask('claim');
    const ada = await open('ada', 'red', 1);
    for (const name of ['reveal', 'next']) await expect(ada.ask(name)).rejects.toMatchObject({ code: 'forbidden' });
    await during(zoe.leaf.leave());
    await expect(ada.ask('claim')).rejects.toMatchObject({ code: 'taken' });

    cluster.partition(phone.leaf);
    const state = () => cluster.members[1]?.member(phone.leaf.id)?.state;
    while (state() === 'alive') await cluster.advance(100);
    expect(state()).toBe('suspect');
    await expect(ada.ask('claim')).rejects.toMatchObject({ code: 'taken' });
    await cluster.advance(20_000);
    expect(ada.table().host).toBe('zoe');
    await ada.ask('claim');
    cluster.heal();
    await cluster.advance(20_000);
    expect(phone.table().host).toBe('ada');
    await expect(phone.ask('reveal')).rejects.toMatchObject({ code: 'forbidden' });
  });

  test('a replica that is still joining keeps the host', async () => {
    const ada = await open('ada', 'red', 0);
    await ada.ask('claim');
    cluster.partition(cluster.members.slice());
    const late = await during(cluster.add());
    late.join((cluster.members[0] as Cluster).self.address as string).catch(() => {});
    gateways.push(await during(serve(late)));
    const eve = await addLeaf('eve', 'red', 2);
    await during(eve.join());
    const claim = () => during(eve.request(defineRequest('claim'), null));
    await expect(claim()).rejects.toMatchObject({ code: 'starting' });
    cluster.heal();
    await cluster.advance(60_000);
    await expect(claim()).rejects.toMatchObject({ code: 'taken' });
    expect(ada.table().host).toBe('ada');
  });

  test('an unused room expires, and a used one stays', async () => {
    const [red, blue] = [await open('ada', 'red', 0), await open('ada', 'blue', 1)];
    for (const tab of [red, blue]) {
      await tab.ask('claim');
      await tab.ask('next');
      await tab.vote(5);
    }
    await cluster.advance(TTL_MS - 60_000);
    await blue.ask('next');
    await blue.vote(8);
    expect(red.cards()).toEqual({ ada: 5 });
    await cluster.advance(90_000);
    expect(red.table()).toEqual({ host: null, round: '', shown: false, votes: [] });
    expect(blue.table()).toMatchObject({ host: 'ada', votes: [['ada', 8]] });

    const store = await openStore();
    expect(store.keys()).toEqual(['blue']);
  });

  test('rooms share nothing, even those of one user', async () => {
    const [ada, ben] = [await open('ada', 'red', 0), await open('ben', 'red', 1)];
    const others = [await open('ada', 'red-2', 0), await open('ada', 'blue', 1)];
    await ada.ask('claim');
    await ada.vote(5);
    await during(ada.leaf.broadcast(chat, 'hello'));
    expect(await during(ada.leaf.request(ben.leaf.id, nudge, null))).toBe('ben');

    for (const { leaf, ask, sees, heard, table } of others) {
      await during(leaf.broadcast(chat, 'stray'));
      for (const tag of ['scope=red', 'user=ada']) await during(leaf.broadcast(chat, 'stray', { tag }).catch(() => {}));
      await expect(during(leaf.request(ada.leaf.id, nudge, null))).rejects.toThrow();
      await expect(during(createChannels(leaf).subscribe('red'))).rejects.toMatchObject(REFUSED);
      await expect(ask('reveal')).rejects.toMatchObject({ code: 'forbidden' });
      expect([sees(), heard, table()]).toEqual([[], [], { host: null, round: '', shown: false, votes: [] }]);
    }
    expect([ada.sees(), ada.heard, ben.heard]).toEqual([[ben.leaf.id], [], ['hello']]);
  });

  test('the store stays hidden if a gateway exposes it', async () => {
    const careless = await during(cluster.add());
    await during(openRooms(careless, TTL_MS));
    gateways.push(
      await createGateway(careless, { url: 'ws://localhost/', authorize: () => true, expose: [{ store: 'rooms' }] }),
    );
    const [ada, eve] = [await open('ada', 'red', 0), await addLeaf('eve', 'red', 2)];
    await during(eve.join());
    await ada.ask('claim');
    await expect(during(createStore(eve, { name: 'rooms' }), 10_000)).rejects.toThrow('serverOnly');
    expect(ada.table().host).toBe('ada');
  });

  test('a tab cannot move to another room', async () => {
    let room = 'red';
    const ada = await open('ada', 'red', 0, () => room);
    room = 'blue';
    await expect(during(ada.leaf.reconnect())).rejects.toThrow();
    expect(ada.leaf.self.scope).toBe('red');
  });

  test('a refused tab returns by itself once it may', async () => {
    const ada = await open('ada', 'green', 0);
    await ada.vote(5);
    closedRooms.add('green');
    await during((gateways[1] as Gateway).disconnect({ user: 'ada' }), 5000);
    expect(ada.table()).toBeUndefined();
    expect(ada.leaf.health().reasons[0]).toBe('Please log in as a user of this room.');
    cluster.partition(ada.leaf);
    await cluster.advance(90_000);
    expect(ada.leaf.health().reasons[0]).toBe('no connection to the server; reconnecting');
    cluster.heal();
    await cluster.advance(65_000);
    expect(ada.leaf.health().reasons[0]).toBe('Please log in as a user of this room.');
    closedRooms.delete('green');
    await cluster.advance(65_000);
    expect(ada.cards()).toEqual({ ada: 5 });
    cluster.partition(ada.leaf);
    await cluster.advance(20_000);
    expect(ada.leaf.health().reasons[0]).toBe('no connection to the server; reconnecting');
  });

  test('a client votes in its own room, unseen', async () => {
    const ada = await open('ada', 'red', 0);
    const client = cluster.connect(gateways, { ticket: 'red', headers: { cookie: 'user=ben' }, logger: {} });
    await during(client.request(defineRequest('vote'), { round: '', card: 3 }));
    expect([ada.cards(), ada.sees()]).toEqual([{ ben: 'voted' }, []]);
    await expect(during(client.subscribe('blue'))).rejects.toMatchObject(REFUSED);
    await expect(during(client.publish('red', chat, 'hello'))).rejects.toMatchObject(REFUSED);
  });

  test('odd names, visitors and uninvited users are refused', async () => {
    const join = async (user: string, room: string) => during((await addLeaf(user, room)).join());
    for (const room of ['', 'red/vote/x', 'red team', 'red\n', 'x'.repeat(41)])
      await expect(join('ada', room)).rejects.toThrow("A room's name needs");
    await expect(join('', 'red')).rejects.toThrow('Please log in');
    await expect(join('ada', 'private')).rejects.toThrow('Please log in');
    for (const room of ['café', 'हिन्दी', '𠮷'.repeat(40)]) {
      const ada = await open('ada', room, 0);
      await ada.vote(5);
      expect(ada.cards()).toEqual({ ada: 5 });
    }
  });
});

describe('the files', () => {
  afterEach(endAll);

  test("the README's steps put two replicas in one cluster", { timeout: 60_000 }, async () => {
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-rooms-'));
    const ports = [await freePort(), await freePort()];
    for (const { file, code } of blocksOf(README))
      if (file) await writeFile(join(folder, file), `PORT=${ports[0]}\n${code.replace('3001', `${ports[1]}`)}`);
    await writeFile(join(folder, 'cluster-key'), '5a'.repeat(32));
    const commands = commandsOf(README).filter((command) => command.startsWith('node '));
    for (const command of commands) {
      const replica = new Program(process.execPath, [...command.split(' ').slice(1, -1), ROOT + SERVER], {}, folder);
      await replica.prints(/^Open http/m);
    }
    const alive = async () => {
      const args = ['--env-file=poker.env', `${ROOT}dist/cli/main.js`, 'members'];
      const cli = new Program(process.execPath, args, { ISOGOSSIP_BACKEND: 'file:.isogossip' }, folder);
      await cli.ended;
      return cli.printed;
    };
    await expect.poll(alive, { timeout: 40_000, interval: 500 }).toMatch(/alive.*\n.*alive/);
    await endAll();
    await rm(folder, { recursive: true });
  });

  test.each([{ DEMO_LOGIN: '' }, { DEMO_LOGIN: 'unsafe', NODE_ENV: 'production' }])(
    'the demo login does not start with %o',
    async (env) => {
      const server = new Program(process.execPath, [SERVER], env as Record<string, string>);
      expect(await server.ended).toBe(1);
      expect(server.printed).toContain('Error: Replace demo-login.mjs with your own login');
    },
  );

  test('a port in use gets one clear line', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-rooms-'));
    await using busy = createServer().listen(0, '127.0.0.1');
    await once(busy, 'listening');
    const env = { DEMO_LOGIN: 'unsafe', PORT: String((busy.address() as AddressInfo).port) };
    const server = new Program(process.execPath, [ROOT + SERVER], env, folder);
    expect(await server.ended).toBe(1);
    expect(server.printed).toMatch(/already in use.*set PORT to another port\n$/);
    await rm(folder, { recursive: true });
  });

  test('npm run example serves the page, with a warning', async () => {
    const [port, folder] = [await freePort(), await mkdtemp(join(tmpdir(), 'isogossip-rooms-'))];
    const replica = await startReplica(port, folder, [process.execPath, 'examples/run.mjs', 'rooms']);
    expect(replica.printed).toContain('every visitor can pose as any user');
    expect(await (await fetch(`http://127.0.0.1:${port}/?room=red`)).text()).toBe(textOf('examples/rooms/poker.html'));
    expect((await fetch(`http://127.0.0.1:${port}/poker.mjs`)).status).toBe(404);
    await stopReplica(replica);
    await rm(folder, { recursive: true });
  });
});
