/** Logins, logouts, errors and reconnects, with the same cases for clients and leaves. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect, defineMessage } from '../../src/client/index.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { code } from '../support/cluster-harness.js';
import { authorize, FORMER, KINDS, slowSchema, startBrowser } from './both-kinds.js';
import { ask, chat, clientWorld, record } from './world.js';

describe.each(KINDS)('a %s', (kind) => {
  const start = startBrowser.bind(undefined, kind);
  const former = FORMER[kind];

  test('fails earlier calls, and sends later ones as the new user', async () => {
    const { w, client, logIn, cluster, channels } = await start(former);
    cluster.handle(ask, ({ data, from }) => (data === 'hang' ? new Promise(() => {}) : from.user));
    const heard: unknown[] = [];
    (await w.wait(channels.subscribe('room'))).on(chat, ({ data, from }) => heard.push(`${from.user}: ${data}`));
    const room = await w.wait(client.subscribe('room'));
    const sent = client.request(ask, 'hang').catch((error) => error.code);
    await w.h.clock.advance(100);
    const unsent = client.publish('other', chat, 'early').catch((error) => error.code);
    const results = await w.wait(
      Promise.all([logIn('ben'), sent, unsent, client.request(ask, null), room.publish(chat, 'late')]),
    );
    await w.h.clock.advance(100);
    expect([results.slice(1, 4), heard]).toEqual([['ERR_UNREACHABLE', 'ERR_REFUSED', 'ben'], ['ben: late']]);
  });

  test('a response that waits for its schema rejects too', async () => {
    const { w, client, logIn, cluster } = await start(former);
    cluster.handle(ask, ({ from }) => from.user ?? 'guest');
    const slow = { ...ask, answerSchema: slowSchema(w) };
    const [unsent] = await w.wait(Promise.all([client.request(slow, null), logIn(former)]));
    expect(unsent).toBe(former);
    const answered = client.request(slow, null).catch((error) => error.code);
    await w.h.clock.advance(100);
    expect((await w.wait(Promise.all([logIn('ben'), answered])))[1]).toBe('ERR_UNREACHABLE');
  });

  test('ends a connection that was kept for a response', async () => {
    const { w, client, logIn, cluster } = await start(former);
    cluster.handle(ask, ({ from }) => new Promise((done) => w.h.clock.schedule(2000, () => done(from.user))));
    await w.addServer();
    const sent = client.request(ask, null).catch((error) => error.code);
    await w.h.clock.advance(100);
    void w.stop(w.servers[0]);
    await w.h.until(() => client.route.connections === 2, 1000);
    await w.wait(logIn('ben'));
    expect(await w.wait(sent)).toBe('ERR_UNREACHABLE');
  });

  test('a later change of user fails the calls after an earlier reconnect', async () => {
    const { w, client, login, logIn } = await start(former);
    await w.wait(client.whenReady());
    await w.wait(logIn(former));
    login.user = 'ben';
    client.route.socket.terminate();
    await w.h.clock.advance(10);
    await expect(w.wait(client.request(ask, null))).rejects.toEqual(code('ERR_REFUSED', /user changed/));
  });

  test('the same user resumes without a gap', async () => {
    const { w, client, logIn, channels } = await start('ada');
    const seen = record(await w.wait(client.subscribe('room')));
    await w.wait(Promise.all([logIn('ada'), channels.publish('room', chat, 1)]));
    await w.h.clock.advance(100);
    expect(seen).toEqual([1]);
  });

  test('a gap replaces messages and presence that wait for a schema', async () => {
    const { w, client, logIn, channels } = await start('ada');
    const slow = defineMessage('chat', slowSchema(w));
    const room = await w.wait(client.subscribe('room'));
    const seen: unknown[] = [];
    room.on(slow, ({ data }) => seen.push(data));
    room.on('gap', () => seen.push('gap'));
    room.on('presence', () => seen.push(`${room.users().size} present`));
    for (const n of [1, 2]) await w.wait(channels.publish('room', chat, n));
    await w.wait(w.client('ben').subscribe('room', { presence: 1 }));
    await w.h.clock.advance(100);
    await expect(w.wait(logIn(''))).rejects.toEqual(code('ERR_REFUSED'));
    await w.h.clock.advance(2000);
    expect(new Set(seen.splice(0))).toEqual(new Set(['gap', '0 present']));
    await w.wait(logIn('ada'));
    await w.h.clock.advance(2000);
    expect(seen).toEqual(['1 present']);
  });

  test("the next user gets nothing that waited for the former's snapshot", async () => {
    const { w, client, login, channels } = await start(former, {
      snapshot: ({ user }) => (user !== 'ben' ? new Promise(() => {}) : user),
      authorizeChannel: ({ user }) => ({ read: true, presence: user !== 'ben' }),
    });
    await w.wait(w.client('cyd').subscribe('room', { presence: 1 }));
    const room = await w.wait(client.subscribe('room'));
    const seen = record(room);
    room.on('snapshot', (user) => seen.push(user));
    await w.h.clock.advance(100);
    await w.wait(channels.publish('room', chat, 'for ada'));
    await w.h.clock.advance(100);
    expect([seen, room.users().size]).toEqual([[], 1]);
    login.user = 'ben';
    client.route.socket.terminate();
    await w.h.clock.advance(2000);
    expect([new Set(seen), room.users().size]).toEqual([new Set(['ben', 'GAP']), 0]);
  });

  test("the next user's own message never names the former user", async () => {
    const { w, client, logIn, channels } = await start(former, { snapshot: ({ user }) => user ?? 'guest' });
    const slow = defineMessage('chat', slowSchema(w));
    const room = await w.wait(client.subscribe('room'));
    const senders: unknown[] = [];
    room.on(slow, ({ from }) => senders.push(from.user));
    await w.wait(channels.publish('room', chat, 'delays the snapshot'));
    room.on('snapshot', () => {});
    await w.h.clock.advance(100);
    await w.wait(Promise.all([logIn('ben'), room.publish(chat, 'from ben')]));
    await w.h.clock.advance(3000);
    expect(senders).not.toContain(kind === 'leaf' ? undefined : 'ada');
  });

  test('a guest who logs in gets the inbox and denied channels', async () => {
    const { w, client, logIn, channels } = await start('', {
      authorize: ({ ticket }) => !ticket || { user: ticket },
      authorizeChannel: ({ user }) => !!user,
    });
    const seen: unknown[] = [];
    client.on(chat, ({ data }) => seen.push(data));
    await expect(w.wait(client.subscribe('room'))).rejects.toEqual(code('ERR_REFUSED'));
    const notify = () => Promise.all(['ada', 'ben'].map((user) => channels.sendToUser(user, chat, user)));
    await w.wait(logIn('ada').then(notify));
    const closed = record(await w.wait(client.subscribe('room')));
    if (kind === 'leaf') {
      await w.h.clock.advance(100);
      return expect(seen).toEqual(['ada']);
    }
    for (const user of ['ben', '']) {
      await w.h.clock.advance(1000);
      await w.wait(logIn(user).then(notify));
    }
    await w.h.clock.advance(100);
    expect([seen.slice(0, 1), new Set(seen.slice(1)), closed.at(-1)]).toEqual([
      ['ada'],
      new Set(['ben']),
      'CLOSED ERR_REFUSED',
    ]);
  });

  test('a guest who logs in may set presence at once', async () => {
    const { w, client, logIn } = await start('', {
      authorize: ({ ticket }) => !ticket || { user: ticket },
      authorizeChannel: ({ user }) => ({ read: true, presence: !!user }),
    });
    const room = await w.wait(client.subscribe('room'));
    await w.wait(logIn('ada').then(() => room.setPresence('here')));
    await w.h.clock.advance(1000);
    expect([...room.users()]).toEqual([['ada', ['here']]]);
    if (kind === 'leaf') return;
    await w.wait(logIn('').then(() => room.setPresence('still here')));
    await w.h.clock.advance(1000);
    expect([room.receiving, room.users().size]).toEqual([true, 0]);
    expect(() => room.setPresence('again')).toThrow('has not granted presence');
  });

  test('a slow login has as long as the first connection', async () => {
    // Above half of the first attempt's timeout.
    const loginMs = { client: 7000, leaf: 3500 }[kind];
    const { w, client, logIn } = await start(former, {
      authorize: ({ ticket }) => new Promise((done) => w.h.clock.schedule(loginMs, () => done(authorize({ ticket })))),
    });
    await w.wait(client.whenReady(), 8000);
    await w.wait(logIn('ben'), 8000);
    expect(client.user).toBe('ben');
  });

  test("the former user's snapshot never reaches a handler late", async () => {
    const { w, client, logIn, channels } = await start(former, { snapshot: ({ user }) => user ?? 'guest' });
    const room = await w.wait(client.subscribe('room'));
    room.on(defineMessage('chat', slowSchema(w)), () => {});
    await w.wait(channels.publish('room', chat, 'delays the snapshot'));
    await w.h.clock.advance(100);
    const seen = new Set<unknown>();
    room.on('snapshot', (user) => seen.add(user));
    await w.h.clock.advance(100);
    await w.wait(logIn('ben'));
    await w.h.clock.advance(3000);
    expect([...seen]).toEqual(['ben']);
  });

  test('a logout fails waiting and later calls at once', async () => {
    const { w, client, logIn } = await start(former);
    await w.wait(client.whenReady());
    const refused = code('ERR_REFUSED', /not authorized/);
    const calls = [
      () => client.request(ask, null),
      () => client.subscribe('room'),
      () => client.publish('room', chat, 1),
    ];
    const results = await w.wait(Promise.allSettled([logIn(''), ...calls.map((call) => call())]), 100);
    expect(results).toEqual(Array(4).fill({ status: 'rejected', reason: refused }));
    for (const call of calls) await expect(w.wait<unknown>(call(), 100)).rejects.toEqual(refused);
    await w.wait(logIn('ben'), 100);
    expect(client.user).toBe('ben');
  });

  test('reconnect rejects while offline, and after closing', async () => {
    const { w, client, logIn } = await start('ada');
    client.route.to = undefined;
    await expect(w.wait(logIn('ben'))).rejects.toEqual(code('ERR_UNREACHABLE'));
    client.route.to = 0;
    await w.h.until(() => client.user === 'ben', 2000);
    await w.wait(client.close());
    await expect(logIn('ada')).rejects.toEqual(code('ERR_CLOSED'));
  });

  test('the last login wins at every stage of an attempt', async () => {
    let browser = await start(former);
    for (let steps = 0; steps < 30; steps++) {
      if (kind === 'leaf') browser = await start(former);
      const { w, client, logIn } = browser;
      if (kind === 'leaf') await w.wait(client.whenReady());
      const first = logIn(former);
      for (let step = 0; step < steps; step++) await undefined;
      await w.wait(Promise.all([first, logIn('ben')]), 100);
      expect(client.user).toBe('ben');
    }
  });

  test('a ticket from before the login is never used', async () => {
    const { w, client, logIn } = await start('ada');
    const late = (ms: number, user: string) => new Promise<string>((done) => w.h.clock.schedule(ms, () => done(user)));
    await w.wait(Promise.all([logIn(late(100, 'ada')), logIn(late(500, 'ben'))]));
    expect(client.user).toBe('ben');
  });

  test('a first publish is not sent as the next user', async () => {
    const { w, client, login } = await start(former);
    await w.wait(client.whenReady());
    login.user = 'ben';
    client.route.socket.terminate();
    await expect(w.wait(client.publish('room', chat, 1))).rejects.toEqual(code('ERR_REFUSED', /user changed/));
  });

  test('a login after a refusal tries every gateway again', async () => {
    const verdicts = [false, false, false, { user: 'ada' }];
    const gateways = ['wss://one/', 'wss://two/'];
    const { w, client } = await start('ada', { authorize: () => verdicts.shift() ?? false }, { gateways });
    await expect(w.wait(client.whenReady())).rejects.toThrow('not authorized');
    await w.wait(client.reconnect());
    expect(client.user).toBe('ada');
  });

  test('a denial empties shared state, unlike a temporary refusal', async () => {
    const { w, client, login, logIn, cluster, gateway } = await start('ada', {
      authorize: ({ ticket }) =>
        ticket === 'fails' ? Promise.reject(new Error('down')) : !!ticket && { user: ticket },
      sharedState: () => store.map('board'),
    });
    const store: Store = await createStore(cluster, { serverOnly: true });
    await store.map('board').set('note', 'private');
    const room = await w.wait(client.subscribe('board'));
    const sizes: number[] = [];
    room.on('state', (cards) => sizes.push(cards.size));
    await w.h.until(() => sizes.length > 0, 10_000);
    login.user = 'fails';
    await w.wait(gateway.disconnect({ user: 'ada' }));
    await w.h.clock.advance(1000);
    expect([sizes, room.error]).toEqual([[1], code('ERR_REFUSED')]);
    login.user = '';
    await w.h.clock.advance(10_000);
    expect(sizes).toEqual([1, 0]);
    await w.wait(logIn('ada'));
    await w.h.clock.advance(1000);
    expect(sizes).toEqual([1, 0, 1]);
  });

  test('a denial empties state that waits behind a schema', async () => {
    const { w, client, login, cluster, channels, gateway } = await start('ada', {
      sharedState: () => store.map('board'),
    });
    const store: Store = await createStore(cluster, { serverOnly: true });
    const room = await w.wait(client.subscribe('board'));
    const sizes: number[] = [];
    room.on('state', (cards) => sizes.push(cards.size));
    room.on(defineMessage('chat', slowSchema(w)), () => {});
    await w.h.until(() => sizes.length > 0, 10_000);
    for (const n of [1, 2, 3, 4]) await w.wait(channels.publish('board', chat, n));
    await store.map('board').set('note', 'private');
    await w.h.clock.advance(200);
    login.user = '';
    await w.wait(gateway.disconnect({ user: 'ada' }));
    await w.h.clock.advance(2000);
    expect(sizes).toEqual([0, 1, 0]);
  });

  test('messages to the user arrive once across a break', async () => {
    const { w, client, channels } = await start('ada');
    const seen: unknown[] = [];
    client.on(chat, ({ data }) => seen.push(data));
    client.on('gap', () => seen.push('GAP'));
    await w.wait(client.whenReady().then(() => channels.sendToUser('ada', chat, 1)));
    client.route.socket.terminate();
    await w.wait(Promise.all([channels.sendToUser('ben', chat, 'private'), channels.sendToUser('ada', chat, 2)]));
    await w.h.clock.advance(2000);
    expect(seen).toEqual([1, 2]);
  });

  test.each([
    [
      'prints exceptions and each refusal once by default',
      undefined,
      [/a typing mistake/, /not authorized/, /not authorized/],
    ],
    ['prints nothing with an empty logger', {}, []],
  ])('%s', async (_, logger, expected) => {
    const lines: string[] = [];
    for (const level of ['debug', 'info', 'warn', 'error'] as const)
      vi.spyOn(console, level).mockImplementation((...line) => void lines.push(JSON.stringify(line)));
    onTestFinished(() => void vi.restoreAllMocks());
    const { w, client, logIn, channels } = await start('ada', {}, { logger });
    client.on(chat, () => Promise.reject(new Error('a typing mistake')));
    await w.wait(client.whenReady().then(() => channels.sendToUser('ada', chat, 1)));
    await w.h.clock.advance(100);
    for (const user of ['', '', 'ada', '']) await w.wait(logIn(user).catch(() => {}));
    expect(lines).toEqual(expected.map((text) => expect.stringMatching(text)));
  });
});

/** For the cases that read the status, which differs between the kinds. */
async function startClient(user: string, options?: Parameters<typeof startBrowser>[2]) {
  const started = await startBrowser('client', user, options);
  return { ...started, client: started.client as ReturnType<typeof started.w.client> };
}

test('connects at once from every status but closed', async () => {
  const { w, client, logIn } = await startClient('');
  await expect(w.wait(logIn(''), 100)).rejects.toEqual(code('ERR_REFUSED'));
  const seen: unknown[] = [];
  for (const user of ['ada', 'ben']) {
    seen.push(client.status);
    await w.wait(logIn(user), 100);
    seen.push(client.user);
  }
  client.route.to = undefined;
  client.route.socket.terminate();
  await w.h.clock.advance(30_000);
  client.route.to = 0;
  seen.push(client.status);
  await w.wait(Promise.all([logIn('cyd'), logIn('dan')]), 100);
  expect([...seen, client.user]).toEqual(['refused', 'ada', 'connected', 'ben', 'reconnecting', 'dan']);
  await w.wait(client.close());
  await expect(logIn('ada')).rejects.toEqual(code('ERR_CLOSED'));
});

test('clients and leaves are back within a second of a disconnect', async () => {
  const { w, client, gateway } = await startClient('ada');
  const { channels } = await w.leaf('ada');
  const rooms = await w.wait(Promise.all([client, channels].map((one) => one.subscribe('room'))));
  const statuses = new Set<string>();
  client.on('status', ({ status }) => statuses.add(status));
  for (let round = 0; round < 3; round++) {
    await w.wait(gateway.disconnect({ user: 'ada' }));
    await w.h.clock.advance(1000);
    expect(rooms.map(({ receiving }) => receiving)).toEqual([true, true]);
  }
  expect([client.route.connections, [...statuses]]).toEqual([4, ['reconnecting', 'connected']]);
});

test.each(['client', 'leaf'] as const)('a hidden %s pauses between repeated disconnects', async (kind) => {
  const w = await clientWorld(1);
  const { gateway } = w.servers[0];
  vi.stubGlobal('document', Object.assign(new EventTarget(), { visibilityState: 'hidden' }));
  vi.stubGlobal('addEventListener', () => {});
  onTestFinished(() => void vi.unstubAllGlobals());
  const browser = await w[kind]('ada');
  if ('whenReady' in browser) await w.wait(browser.whenReady());
  const counts: number[] = [];
  for (let round = 0; round < 50; round++) {
    void gateway.disconnect({ user: 'ada' });
    await w.h.clock.advance(10);
    counts.push(browser.route.connections);
  }
  // The first attempt needs no timer, which may be a minute late.
  expect(counts[0]).toBe(2);
  expect(counts.at(-1)).toBeLessThan(15);
});

test('an HTTP origin is answered with a whole WebSocket URL', () => {
  expect(() => connect('http://host:3000')).toThrow('ws://host:3000/gossip');
  expect(() => connect('https://host/')).toThrow('wss://host/gossip');
  expect(() => connect('https://host/live')).toThrow('wss://host/live');
});

test('reconnecting at each refusal causes no loop', async () => {
  const { w, client } = await startClient('', {
    authorize: () => new Promise((done) => w.h.clock.schedule(20, () => done('please log in'))),
  });
  client.on('status', ({ status }) => status === 'refused' && client.reconnect().catch(() => {}));
  client.whenReady().catch(() => {});
  await w.h.clock.advance(5000);
  expect([client.status, client.route.connections]).toEqual(['refused', 2]);
});
