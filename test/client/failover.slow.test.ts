/** Clients whose connections break, whose gateways restart or die, and whose tickets expire. */
import { expect, test } from 'vitest';
import type { Subscription } from '../../src/client/index.js';
import { code } from '../support/cluster-harness.js';
import { ScriptedClient } from './scripted.js';
import { ask, chat, clientWorld, range, record } from './world.js';

type World = Awaited<ReturnType<typeof clientWorld>>;

/** Every room publishes `[its index, n]` five times a second, and records what it receives. */
function chatter(w: World, rooms: Subscription[]) {
  const seen = rooms.map(record);
  const published: Promise<void>[] = [];
  let count = 0;
  let cancel = () => {};
  const publish = () => {
    for (const [at, room] of rooms.entries()) published.push(room.publish(chat, [at, count]));
    count++;
    cancel = w.h.clock.schedule(200, publish);
  };
  publish();
  /** @returns for each receiver: whether it saw a gap, and the numbers that it got from each other sender. */
  return async () => {
    cancel();
    await w.wait(Promise.all(published), 30_000);
    await w.h.clock.advance(15_000);
    const received = seen.map((all, at) => ({
      hasGap: all.includes('GAP'),
      numbers: range(rooms.length)
        .filter((sender) => sender !== at)
        .map((sender) => (all as number[][]).filter((one) => one[0] === sender).map((one) => one[1] as number)),
    }));
    return { received, complete: { hasGap: false, numbers: rooms.slice(1).map(() => range(count)) } };
  };
}

test('a client gets what it missed at another gateway', async () => {
  const w = await clientWorld(3);
  const ada = w.client('ada', 0);
  const seen = record(await w.wait(ada.subscribe('room')));
  await w.wait(w.servers[1].channels.publish('room', chat, 'before'));
  ada.route.to = undefined;
  ada.route.socket.terminate();
  await w.wait(w.servers[1].channels.publish('room', chat, 'missed'));
  await w.h.clock.advance(30_000);
  ada.route.to = 2;
  await w.h.until(() => seen.length === 2, 20_000);
  expect(seen).toEqual(['before', 'missed']);
});

test('a client that was away too long gets a gap', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada');
  const seen = record(await w.wait(ada.subscribe('room')));
  ada.route.to = undefined;
  ada.route.socket.terminate();
  await w.wait(w.servers[0].channels.publish('room', chat, 'missed'));
  await w.h.clock.advance(120_000);
  ada.route.to = 0;
  await w.h.until(() => seen.length > 0, 20_000);
  expect(seen).toEqual(['GAP']);
});

test('a resume is authorized before any replay or presence', async () => {
  let answer = (): boolean => true;
  const w = await clientWorld(1, { authorizeChannel: () => answer() });
  const ada = w.client('ada');
  const seen = record(await w.wait(ada.subscribe('room')));
  const reconnect = async (data: string) => {
    ada.route.socket.terminate();
    await w.h.clock.advance(0);
    await w.wait(w.servers[0].channels.publish('room', chat, data));
    await w.h.clock.advance(1000);
  };
  answer = () => {
    throw new Error('the database is down');
  };
  await reconnect('delayed');
  expect(seen).toEqual([]);
  answer = () => true;
  await w.h.until(() => seen.length > 0, 5000);
  answer = () => false;
  await reconnect('secret');
  expect(seen).toEqual(['delayed', 'CLOSED ERR_REFUSED']);
  expect(Buffer.concat(ada.route.received).includes('secret')).toBe(false);
});

test('an unconfirmed message is repeated with the same id', async () => {
  const ids: string[] = [];
  const w = await clientWorld(2, { onPublish: ({ id }) => ids.push(id) });
  const ada = w.client('ada', 0);
  const room = await w.wait(ada.subscribe('room'));
  const seen = record(await w.wait(w.client('ben', 1).subscribe('room')));
  ada.route.socket.hold();
  ada.route.to = 1;
  await w.wait(room.publish(chat, 'once'), 10_000);
  expect([seen, ids, ada.route.connections]).toEqual([['once'], [ids[0], ids[0]], 2]);
});

test('an idle client stays, and a silent one leaves no ghost', async () => {
  const w = await clientWorld(1);
  const [ada, ben] = [w.client('ada'), w.client('ben')];
  await w.wait(ada.subscribe('room', { presence: 1 }));
  const room = await w.wait(ben.subscribe('room'));
  ada.route.to = undefined;
  ada.route.socket.peer?.hold();
  await w.h.until(() => room.users().size === 0, 45_000);
  await w.h.clock.advance(60_000);
  expect(ben.route.connections).toBe(1);
});

test('a rolling restart loses, repeats and flickers nothing', async () => {
  const ids: string[] = [];
  const w = await clientWorld(3, {
    onPublish: ({ id }) => new Promise<void>((done) => ids.push(id) && w.h.clock.schedule(70, done)),
  });
  const members = [...range(3).map((at) => w.client(`user${at}`, at)), (await w.leaf('leaf', 0)).channels];
  const rooms = await w.wait(Promise.all(members.map((one) => one.subscribe('room', { presence: 1 }))));
  await w.h.clock.advance(500);
  const sizes = new Set<number>();
  for (const room of rooms) room.on('presence', () => sizes.add(room.users().size));
  const finish = chatter(w, rooms);
  for (const server of [...w.servers]) {
    await w.wait(w.stop(server), 15_000);
    await w.addServer();
  }
  const { received, complete } = await finish();
  expect(received).toEqual(rooms.map(() => complete));
  expect([...sizes].filter((size) => size !== 4)).toEqual([]);
  expect(new Set(ids).size).toBe(ids.length);
});

test('requests finish once while their gateway shuts down', async () => {
  const w = await clientWorld(2);
  const calls: unknown[] = [];
  for (const [at, { cluster }] of w.servers.entries()) {
    cluster.handle(
      ask,
      ({ data }) => new Promise((done) => calls.push(data) && w.h.clock.schedule(1500, () => done(at))),
    );
  }
  const ada = w.client('ada', 0);
  const running = ada.request(ask, 'running');
  await w.h.until(() => calls.length === 1, 1000);
  const statuses: string[] = [];
  ada.on('status', ({ status }) => statuses.push(status));
  const crossing = ada.request(ask, 'crossing');
  const stopped = w.stop(w.servers[0]);
  expect(await w.wait(Promise.all([running, crossing, stopped]), 10_000)).toEqual([0, 1, undefined]);
  expect([calls, statuses]).toEqual([['running', 'crossing'], []]);
});

test('no request fails while a busy gateway admits slowly', async () => {
  const w = await clientWorld(1);
  let freeMs = 0;
  const busy = await w.addServer({
    authorize: async ({ ticket }) => {
      freeMs = Math.max(freeMs, w.h.clock.now()) + 80;
      await new Promise<void>((done) => w.h.clock.schedule(freeMs - w.h.clock.now(), done));
      return { user: ticket };
    },
  });
  for (const { cluster } of w.servers) cluster.handle(ask, () => 'done');
  const clients = range(150).map((at) => w.client(`user${at}`));
  await w.wait(Promise.all(clients.map((client) => client.whenReady())));
  const statuses: string[] = [];
  for (const client of clients) client.on('status', ({ status }) => statuses.push(status));
  const stopped = w.stop(w.servers[0]);
  await w.h.clock.advance(100);
  await w.wait(Promise.all(clients.map((client) => client.request(ask, 1))), 5000);
  await w.wait(stopped, 15_000);
  expect([statuses, busy.cluster.stats()['gateway.clients']]).toEqual([[], 150]);
});

test('a slow move does not replay what was delivered meanwhile', async () => {
  const w = await clientWorld(1);
  await w.addServer({
    limits: { queueBytesMax: 32_000 },
    authorize: () => new Promise((done) => w.h.clock.schedule(4500, () => done({ user: 'ada' }))),
  });
  const seen = record(await w.wait(w.client('ada').subscribe('room')));
  const stopped = w.stop(w.servers[0]);
  for (const at of range(50)) {
    void w.servers[1].channels.publish('room', chat, at);
    await w.h.clock.advance(100);
  }
  await w.wait(stopped);
  expect(seen).toEqual(range(50));
});

test('frozen clients do not keep others from moving', async () => {
  const w = await clientWorld(2);
  for (const at of range(100)) new ScriptedClient(w.servers[0].gateway, `frozen${at}`);
  const ada = w.client('ada');
  await w.wait(ada.whenReady());
  const stopped = w.stop(w.servers[0]);
  await w.h.until(() => ada.route.connections === 2, 3000);
  await w.wait(stopped, 8000);
});

test.each(['moves again', 'finds no gateway'])('a slow request finishes when its client %s', async (what) => {
  const w = await clientWorld(3);
  w.servers[0].cluster.handle(ask, () => new Promise((done) => w.h.clock.schedule(8000, () => done('done'))));
  const ada = w.client('ada');
  const running = ada.request(ask, 1);
  await w.h.clock.advance(100);
  if (what === 'finds no gateway') ada.route.to = undefined;
  const stopped = w.stop(w.servers[0]);
  await w.h.clock.advance(1000);
  const [response] = await w.wait(Promise.all([running, stopped, w.stop(w.servers[1])]), 10_000);
  expect(response).toBe('done');
});

test('after a kill, messages arrive once or a gap is raised', async () => {
  const w = await clientWorld(3);
  const clients = range(4).map((at) => w.client(`user${at}`, at % 3));
  const rooms = await w.wait(Promise.all(clients.map((one) => one.subscribe('room', { presence: 1 }))));
  const ghost = w.client('ghost', 0);
  await w.wait(ghost.subscribe('room', { presence: 1 }));
  ghost.route.to = undefined;
  const finish = chatter(w, rooms);
  await w.h.clock.advance(1000);
  await w.kill(w.servers[0]);
  await w.h.clock.advance(10_000);
  const { received, complete } = await finish();
  for (const one of received) {
    if (!one.hasGap) expect(one).toEqual(complete);
    for (const numbers of one.numbers) {
      expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
      expect(numbers.at(-1)).toBe(complete.numbers[0]?.at(-1));
    }
  }
  expect(rooms.map((room) => [...room.users().keys()].sort().join())).toEqual(
    rooms.map(() => 'user0,user1,user2,user3'),
  );
});

test('a ticket is renewed without losing messages', async () => {
  let isValid = true;
  const w = await clientWorld(2, {
    authorize: ({ ticket }) => isValid && { user: ticket, expiresAt: w.h.clock.epochMs + w.h.clock.now() + 3000 },
  });
  const [ada, ben] = [w.client('ada', 0), w.client('ben', 1)];
  const rooms = await w.wait(Promise.all([ada.subscribe('room'), ben.subscribe('room')]));
  const statuses: string[] = [];
  ada.on('status', ({ status }) => statuses.push(status));
  const finish = chatter(w, rooms);
  await w.h.clock.advance(10_000);
  const { received, complete } = await finish();
  expect([received, statuses]).toEqual([[complete, complete], []]);
  expect(ada.route.connections).toBeGreaterThan(5);
  isValid = false;
  await w.h.until(() => ada.status === 'refused', 3000);
  expect(ada.error).toEqual(code('ERR_REFUSED', /not authorized/));
});

test('a client that cannot renew is disconnected at expiry', async () => {
  const w = await clientWorld(1, {
    authorize: () => ({ user: 'ada', expiresAt: w.h.clock.epochMs + w.h.clock.now() + 3000 }),
  });
  const tickets = ['first'];
  const ada = w.client('ada', 0, { ticket: () => tickets.pop() ?? new Promise(() => {}) });
  const seen = record(await w.wait(ada.subscribe('room')));
  for (const data of ['in time', 'too late']) {
    await w.h.clock.advance(2000);
    await w.wait(w.servers[0].channels.publish('room', chat, data));
  }
  expect([seen, ada.status, ada.error]).toEqual([['in time'], 'reconnecting', code('ERR_UNREACHABLE', /expired/)]);
});

test('a client moves at once when its server closes abruptly', async () => {
  const w = await clientWorld(2);
  const ada = w.client('ada', 0, { random: () => 0.99 });
  const room = await w.wait(ada.subscribe('room'));
  const statuses: string[] = [];
  ada.on('status', ({ status }) => statuses.push(status));
  w.servers[0].isUp = false;
  await w.servers[0].cluster.close();
  await w.wait(room.publish(chat, 1), 10_000);
  expect(statuses).toEqual(['reconnecting', 'connected']);
});

test('two absences in a row do not add up', async () => {
  const w = await clientWorld(1);
  const ada = w.client('ada', 0, { random: () => 0.05 });
  const seen = record(await w.wait(ada.subscribe('room')));
  for (const data of [1, 2]) {
    ada.route.to = undefined;
    ada.route.socket.terminate();
    await w.wait(w.servers[0].channels.publish('room', chat, data));
    await w.h.clock.advance(45_000);
    ada.route.to = 0;
    await w.h.clock.advance(2500);
  }
  expect(seen).toEqual([1, 2]);
});
