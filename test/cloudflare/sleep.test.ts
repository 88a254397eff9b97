/** When a room sleeps, and that its clients do not notice. */
import { describe, expect, test } from 'vitest';
import { sleep } from '../../src/base/deadline.js';
import { clientStreams, defineStream } from '../../src/client/index.js';
import type { RoomOptions } from '../../src/cloudflare/options.js';
import { createCluster } from '../../src/index.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { TO_GATEWAY } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import { ask, chat, roomWorld, SLEEP_MS } from './world.js';

describe('a sleep', () => {
  test('lasts through pings, and leaves no timer', async () => {
    const w = roomWorld();
    const [ada] = await w.sleepingPair();
    const { events } = w.object;
    await w.clock.advance(120_000);
    expect([w.object.events, w.object.isAsleep, ada.events, w.object.log.lines]).toEqual([events, true, [], []]);
  });

  test('ends unnoticed with calls that each run once', async () => {
    const w = roomWorld(({ store }) => ({
      setup: ({ cluster }) => cluster.handle(ask, () => store.counter('n').increment()),
    }));
    const [ada, ben] = await w.sleepingPair();
    await w.wait(Promise.all([ada.room.publish(chat, 1), ada.client.request(ask, 0), ada.room.publish(chat, 2)]));
    await w.sleep();
    expect(await w.use(({ store }) => store.counter('n').value)).toBe(1);
    expect([ben.got, ada.events, ben.events, ada.lists, ben.lists]).toEqual([[1, 2], [], [], [], []]);
    expect([w.seen.events, w.object.sockets]).toEqual([[], 2]);
  });

  test('is not ended by heartbeats that cross its start', async () => {
    const w = roomWorld();
    await w.tab('ada', {}, { delayMs: 400 });
    await w.sleep();
    await w.clock.advance(5000);
    expect([w.seen.wakes, w.object.isAsleep]).toEqual([1, true]);
  });

  test('gives a gap only to a tab that missed a message', async () => {
    const w = roomWorld();
    const [ada, ben] = await w.sleepingPair();
    ada.route.isCut = true;
    await w.wait(ben.room.publish(chat, 'missed'));
    await w.sleep();
    ben.route.isCut = true;
    await w.clock.advance(30_000);
    ada.route.isCut = ben.route.isCut = false;
    await w.clock.advance(60_000);
    expect([ada, ben].map(({ events }) => events.filter((one) => one === 'gap').length)).toEqual([1, 0]);
    expect([ada.room.receiving, ben.room.receiving]).toEqual([true, true]);
  });

  test('closes the socket of a tab that never moved', async () => {
    const w = roomWorld();
    const [ada] = await w.sleepingPair();
    ada.route.isCut = true;
    await w.use(() => {});
    await w.sleep();
    expect(w.object.sockets).toBe(1);
  });

  test('a refused visitor moves nobody, and costs a second', async () => {
    const w = roomWorld();
    const [ada] = await w.sleepingPair();
    const visitor = w.client('');
    visitor.subscribe('room').catch(() => {});
    await w.clock.advance(1100);
    expect([visitor.status, w.object.isAsleep, ada.route.connections]).toEqual(['refused', true, 1]);
    await w.use(({ channels }) => channels.publish('room', chat, 1));
    await w.clock.advance(100);
    expect([ada.got, ada.events]).toEqual([[1], []]);
  });

  test('a silent socket delays it only until its deadline', async () => {
    const w = roomWorld();
    const [ada] = await w.sleepingPair();
    const Socket = w.object.webSocket({ delayMs: 10, isCut: false, connections: 0 });
    new Socket('wss://room.example/');
    await w.clock.advance(13_000);
    expect([w.seen.wakes, w.object.isAsleep, ada.route.connections]).toEqual([2, true, 1]);
  });

  test('waits for a visitor on a slow link', async () => {
    const w = roomWorld();
    await w.sleepingPair();
    const cy = await w.tab('cy', {}, { delayMs: 1200 });
    expect([w.seen.wakes, cy.route.connections]).toEqual([2, 1]);
  });

  test('waits for a shared socket that has no tab yet', async () => {
    const w = roomWorld();
    await w.sleepingPair();
    const route = { delayMs: 10, isCut: false, connections: 0 };
    const Socket = w.object.webSocket(route, { 'sec-websocket-protocol': 'isogossip.mux' });
    const codes: unknown[] = [];
    new Socket('wss://room.example/').addEventListener('close', (event) => codes.push((event as CloseEvent).code));
    await w.clock.advance(3000);
    expect([w.seen.wakes, codes]).toEqual([2, []]);
    await w.sleep(35_000);
  });

  test('begins although idle tabs renew their tickets', async () => {
    const w = roomWorld(() => ({
      authorize: ({ ticket }) => ({ user: ticket, expiresAt: w.clock.epochMs + w.clock.now() + 9000 }),
    }));
    const [ada, ben] = [await w.tab('ada'), await w.tab('ben')];
    await w.sleep(SLEEP_MS + 2000);
    expect(ada.route.connections).toBeGreaterThan(2);
    await w.clock.advance(60_000);
    expect([w.seen.wakes, w.object.isAsleep]).toEqual([1, true]);
    await w.wait(ada.room.publish(chat, 1));
    await w.clock.advance(100);
    expect([ben.got, ada.events, ben.events]).toEqual([[1], [], []]);
  });

  test('a write in setup reaches the parked tabs', async () => {
    const w = roomWorld(({ store }) => ({ setup: () => store.map('state').set('wakes', w.seen.wakes) }));
    const [ada] = await w.sleepingPair();
    const visitor = w.client('');
    visitor.subscribe('room').catch(() => {});
    await w.clock.advance(100);
    void visitor.close();
    await w.clock.advance(1000);
    expect(ada.state.get('wakes')).toBe(2);
  });

  test("an empty room sleeps despite the application's timer", async () => {
    const w = roomWorld(({ channels, cluster }) => ({
      setup() {
        const tick = () =>
          void (cluster.closed.aborted || [channels.publish('room', chat, 0), w.clock.schedule(1000, tick)]);
        tick();
      },
    }));
    await w.use(() => {});
    await w.sleep();
    expect(w.object.isAsleep).toBe(true);
  });

  test('an expired ticket gets nothing after the wake', async () => {
    const w = roomWorld(() => ({
      authorize({ ticket: user }) {
        const expiresAt = user === 'ada' ? w.clock.epochMs + 600_000 : Infinity;
        return expiresAt > w.clock.epochMs + w.clock.now() && { user, expiresAt };
      },
    }));
    const [ada, ben] = await w.sleepingPair();
    await w.clock.advance(600_000);
    await w.use(({ channels }) => channels.publish('room', chat, 'secret'));
    await w.clock.advance(100);
    expect([ada.got, ada.client.status, ben.got]).toEqual([[], 'refused', ['secret']]);
  });

  test('keeps the scope of a client, or its absence', async () => {
    const w = roomWorld(() => ({ authorize: ({ ticket }) => (ticket === 'ada' ? { scope: 'room' } : true) }));
    const [ada, ben] = await w.sleepingPair();
    await w.use(() => {});
    expect([ada.client.scope, ben.client.scope, ada.events, w.seen.events]).toEqual(['room', undefined, [], []]);
  });
});

describe('a room stays awake', () => {
  const LONG_MS = 25_000;
  const slowly = (w: ReturnType<typeof roomWorld>) => sleep(w.clock, LONG_MS, {}).then(() => 'done');
  /** Whether it is awake after `sleepAfterMs` without packets. It must sleep later. */
  async function isKeptAwake(w: ReturnType<typeof roomWorld>): Promise<boolean> {
    await w.clock.advance(SLEEP_MS + 3000);
    const isAwake = !w.object.isAsleep && w.seen.wakes === 1;
    await w.sleep();
    return isAwake;
  }

  test('during use', async () => {
    const w = roomWorld();
    void w.object.room.use(() => slowly(w));
    expect(await isKeptAwake(w)).toBe(true);
  });

  test("during a gateway event's handler", async () => {
    let hasClosed: boolean | undefined;
    const w = roomWorld(({ cluster }) => ({
      setup: ({ gateway }) => gateway.on('connected', () => slowly(w).then(() => (hasClosed = cluster.closed.aborted))),
    }));
    await w.tab('ada');
    expect([await isKeptAwake(w), hasClosed]).toEqual([true, false]);
  });

  test('during a request', async () => {
    let runs = 0;
    const w = roomWorld(() => ({
      sleepAfterMs: 1000,
      setup: ({ cluster }) => cluster.handle(ask, () => sleep(w.clock, 4000, {}).then(() => ++runs)),
    }));
    expect([await w.wait(w.client('ada').request(ask, 0)), w.seen.wakes]).toEqual([1, 1]);
  });

  test('for a slow hello and a slow authorize', async () => {
    const w = roomWorld(() => ({ authorize: () => sleep(w.clock, 4000, {}).then(() => true) }));
    const ada = await w.tab('ada', {}, { delayMs: 400 });
    expect([ada.route.connections, w.seen.wakes]).toEqual([1, 1]);
  });

  test('during the request of a tab that has left', async () => {
    const w = roomWorld(({ channels }) => ({
      sleepAfterMs: 1000,
      setup: ({ cluster }) =>
        cluster.handle(ask, () => sleep(w.clock, 4500, {}).then(() => channels.publish('room', chat, 'done'))),
    }));
    const [ada, ben] = [await w.tab('ada'), await w.tab('ben')];
    ada.client.request(ask, 0).catch(() => {});
    await w.clock.advance(100);
    void ada.client.close();
    await w.sleep();
    expect([ben.got, ben.events, w.seen.wakes]).toEqual([['done'], [], 1]);
  });

  test('during onPublish for a tab that has left', async () => {
    let hasClosed: boolean | undefined;
    const w = roomWorld(({ cluster }) => ({
      sleepAfterMs: 1000,
      async onPublish() {
        await sleep(w.clock, 9000, {});
        hasClosed = cluster.closed.aborted;
      },
    }));
    const [ada, ben] = [await w.tab('ada'), await w.tab('ben')];
    ada.room.publish(chat, 'bye').catch(() => {});
    await w.clock.advance(100);
    void ada.client.close();
    await w.sleep();
    expect([hasClosed, ben.got, ben.events, w.seen.wakes]).toEqual([false, ['bye'], [], 1]);
  });

  test('until it has given up a missing tab', async () => {
    const w = roomWorld(() => ({ sleepAfterMs: 1000 }));
    const [ada, ben] = await w.sleepingPair();
    ada.route.isCut = true;
    await w.use(() => {});
    await w.sleep();
    expect([ben.users(), w.seen.events]).toEqual(['ben', ['unsubscribed ada', 'disconnected ada']]);
  });

  test('during a snapshot', async () => {
    const w = roomWorld(() => ({ sleepAfterMs: 1000, snapshot: () => sleep(w.clock, 4000, {}).then(() => 'all') }));
    const { room } = await w.tab('ada');
    expect(await w.wait(new Promise((resolve) => room.on('snapshot', resolve)))).toBe('all');
  });

  test('while it keeps a finished stream', async () => {
    const letters = defineStream<void, string>('letters');
    const w = roomWorld(({ streams }) => ({
      expose: [letters],
      setup: () =>
        streams.handle(letters, async function* () {
          yield* 'ab';
        }),
    }));
    const streams = clientStreams(w.client('ada'));
    await w.wait(streams.open(letters, undefined, { id: 'one' }).then(Array.fromAsync));
    await w.clock.advance(200_000);
    const again = await w.wait(streams.resume(letters, 'one'));
    expect(again && (await w.wait(Array.fromAsync(again)))).toEqual(['a', 'b']);
    await w.sleep(400_000);
  });

  test('until a failed load has succeeded', async () => {
    const rows = new Map([['a', 1]]);
    let isDown = false;
    const load = () => (isDown ? Promise.reject(new Error('down')) : rows);
    const w = roomWorld(() => ({ sharedState: { load, pollMs: 5000 } }));
    const ada = await w.tab('ada');
    await w.clock.advance(1000);
    isDown = true;
    await w.clock.advance(SLEEP_MS + 3000);
    isDown = false;
    rows.set('a', 2);
    await w.sleep();
    expect([ada.state.get('a'), ada.room.error]).toEqual([2, undefined]);
  });

  test('until the others have heard of a broken connection', async () => {
    const w = roomWorld(() => ({ sleepAfterMs: 1000 }));
    const [ada, ben] = [await w.tab('ada'), await w.tab('ben')];
    ada.route.rewrite = () => 'nonsense';
    ada.room.setPresence(1);
    await w.clock.advance(100);
    ada.route.isCut = true;
    await w.sleep();
    expect(ben.users()).toBe('ben');
  });

  test('for a leaf', async () => {
    const w = roomWorld(() => ({ expose: [{ leaves: 'none' }] }));
    const WebSocket = w.object.webSocket({ delayMs: 10, isCut: false, connections: 0 });
    const transport = webSocketTransport({ gateways: ['wss://room.example/'], WebSocket, ticket: 'ada' });
    const leaf = await createCluster({ transport, clock: w.clock });
    await w.wait(leaf.join());
    await w.clock.advance(3 * SLEEP_MS);
    expect([w.object.isAsleep, w.seen.wakes, leaf.status]).toEqual([false, 1, 'connected']);
    await w.wait(leaf.leave());
    await w.sleep();
  });
});

describe('the start of a room', () => {
  test('shows rows that were written during the sleep', async () => {
    const rows = new Map([['a', 1]]);
    let loads = 0;
    const w = roomWorld(() => ({ sharedState: { load: () => (++loads > 0 ? rows : undefined) } }));
    const [ada] = await w.sleepingPair();
    const before = loads;
    rows.set('b', 2);
    await w.clock.advance(100_000);
    expect(loads).toBe(before);
    await w.use(() => {});
    await w.sleep();
    expect([ada.state, ada.events]).toEqual([rows, []]);
  });

  test('logs an error in setup, and recovers with a gap', async () => {
    let isBroken = false;
    const w = roomWorld(() => ({ setup: () => isBroken && Promise.reject(new Error('no table')) }));
    const [ada] = await w.sleepingPair();
    isBroken = true;
    await expect(w.use(() => {})).rejects.toThrow('no table');
    expect(w.object.log.lines).toContain('error: the room did not start: no table');
    isBroken = false;
    await w.clock.advance(10_000);
    expect([ada.room.receiving, ada.events.includes('gap')]).toEqual([true, true]);
  });

  test('fails if setup awaits use', async () => {
    const w = roomWorld((): RoomOptions => ({ setup: () => w.object.room.use(() => {}) }));
    await expect(
      w.wait(
        w.object.room.use(() => {}),
        31_000,
      ),
    ).rejects.toThrow(/must not await use/);
    expect(w.object.isAsleep).toBe(true);
  });

  test.each([
    [{ authorize: undefined }, /authorize is missing/],
    [{ url: 'wss://a/' }, /url/],
    [{ sleepAfterMs: 0 }, /sleepAfterMs/],
  ])('refuses the options %j', async (options, message) => {
    await expect(roomWorld(() => options as RoomOptions).use(() => {})).rejects.toEqual(code('ERR_OPTION', message));
  });

  test('refuses foreign pages, and stores nothing for them', async () => {
    const w = roomWorld();
    const foreign = w.client('ada', {}, {}, 'https://other.example');
    foreign.subscribe('room').catch(() => {});
    await w.clock.advance(1100);
    w.object.hibernate();
    expect([foreign.status, w.seen.logins, w.object.rows.size]).toEqual(['refused', 0, 0]);
  });

  test('warns once of a short sleepAfterMs', async () => {
    const w = roomWorld(() => ({ sleepAfterMs: 1000 }));
    for (let wake = 0; wake < 2; wake++) await w.use(() => {}).then(() => w.clock.advance(3000));
    expect([w.seen.wakes, w.object.log.lines]).toEqual([2, [expect.stringMatching(/sleepAfterMs is below 15000/)]]);
  });

  test('follows a member that the application has closed', async () => {
    const w = roomWorld();
    const ada = await w.tab('ada');
    await w.use(({ cluster }) => cluster.close());
    await w.clock.advance(10_000);
    await w.use(({ channels }) => channels.publish('room', chat, 1));
    await w.clock.advance(100);
    expect(ada.got).toEqual([1]);
  });
});

test('a client sends no text ping to a server', async () => {
  const w = await clientWorld(1);
  const client = w.client('ada');
  await w.wait(client.subscribe('room'));
  // Its silence makes the client ping.
  client.route.socket.hold();
  const received: unknown[] = [];
  client.route.socket.addEventListener('message', (event) => received.push((event as MessageEvent).data));
  await w.h.clock.advance(13_000);
  expect(received).toEqual([TO_GATEWAY.encode({ kind: 'ping' }, new Writer()).slice().buffer]);
});
