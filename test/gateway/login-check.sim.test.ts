/** The hourly call of `authorize` for a user without `expiresAt`. */
import { describe, expect, test } from 'vitest';
import type { Admission, AuthorizeRequest } from '../../src/gateway/gateway.js';
import { RequestError } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { chat, HOUR, KINDS, MINUTE, start, ticks, whoAmI } from './login-check-world.js';

describe.each(KINDS)('an open %s', (kind) => {
  test('notices nothing while its login stays valid', async () => {
    const { net, db, events, open, publish } = await start(kind);
    let calls = 0;
    db.login = () => ({ user: 'ada', tags: calls++ % 2 ? ['a', 'b'] : ['b', 'a'] });
    const { heard, states } = await open();
    await net.advance(44 * MINUTE);
    expect(db.calls).toEqual([]);
    await net.advance(16 * MINUTE);
    await publish('hello');
    expect(db.calls).toEqual(['authorize', 'authorizeChannel', 'sharedState']);
    expect([events, heard, states]).toEqual([[], ['hello'], ['none']]);
  });

  test.each([
    ['a refusal', 'please log in'],
    ['an invalid result', { user: 'ada', expiresAt: Number.NaN }],
    ['a RequestError', () => Promise.reject(new RequestError('unauthorized'))],
    ['an expiresAt in the past', { user: 'ada', expiresAt: 1 }],
  ])('loses its access within the hour after %s', async (_, verdict) => {
    const { net, db, open, publish } = await start(kind);
    const { heard, ask } = await open();
    db.login = verdict;
    await net.advance(HOUR);
    await publish('secret');
    expect([heard, await ask()]).toEqual([[], expect.stringMatching(/^ERR_/)]);
  });

  test('reconnects without a gap when its tags change', async () => {
    const { net, db, gateway, events, open, publish } = await start(kind);
    const { heard } = await open();
    const tags: unknown[] = [];
    gateway.on('connected', (from) => tags.push(from.tags));
    db.login = { user: 'ada', tags: ['staff'] };
    await net.advance(HOUR);
    await publish('hello');
    expect([tags, heard, events.includes('gap')]).toEqual([[['staff', 'user=ada']], ['hello'], false]);
  });

  test('takes a new session for handlers and shared state', async () => {
    const { net, db, events, open } = await start(kind);
    db.login = { user: 'ada', session: 'admin' };
    const { ask, states } = await open();
    db.login = { user: 'ada', session: 'viewer' };
    await net.advance(HOUR);
    expect([await ask(), states, events]).toEqual(['viewer', ['admin', 'viewer'], []]);
  });

  test("shows a running stream's handler the new session", async () => {
    const { net, server, db, open } = await start(kind);
    db.login = { user: 'ada', session: 'admin' };
    createStreams(server).handle(ticks, async function* ({ from }) {
      while (from.session === 'admin')
        yield await new Promise((done) => server.shell.options.clock.schedule(10_000, () => done(1)));
    });
    const { streams } = await open();
    let count: number | undefined;
    void (async () => (count = (await Array.fromAsync(await streams().open(ticks, undefined))).length))();
    db.login = { user: 'ada', session: 'viewer' };
    await net.advance(HOUR);
    expect(count).toBeGreaterThan(44 * 6);
  });

  test('reconnects for its first session, without a gap', async () => {
    const { net, db, events, open } = await start(kind);
    const { ask, states } = await open();
    db.login = { user: 'ada', session: 'admin' };
    await net.advance(HOUR);
    expect([await ask(), states, events.includes('gap')]).toEqual(['admin', ['none', 'admin'], false]);
  });

  test.each([
    ['policy', { policy: { send: () => false } }],
    ['limits', { limits: { types: [] } }],
  ])('takes a new %s, and drops it again', async (_, rules) => {
    const { net, db, events, open } = await start(kind);
    const { ask } = await open();
    db.login = { user: 'ada', ...rules };
    await net.advance(HOUR);
    expect(await ask()).toBe('ERR_REFUSED');
    db.login = { user: 'ada' };
    await net.advance(HOUR);
    expect([await ask(), events]).toEqual(['none', []]);
  });

  test('is slowed down, not expelled, by a lower rate', async () => {
    const { net, db, events, open } = await start(kind, { connectionLimits: { messagesPerS: 20 } });
    const { browser } = await open();
    db.login = { user: 'ada', limits: { messagesPerS: 5 } };
    await net.advance(HOUR);
    let done = 0;
    for (let call = 0; call < 120; call++)
      void browser.request(whoAmI, undefined, { timeoutMs: MINUTE }).then(() => done++);
    await net.advance(6000);
    expect(done).toBeLessThan(90);
    await net.advance(30_000);
    expect([done, events]).toEqual([120, []]);
  });

  test('takes a new expiresAt in place of the checks', async () => {
    const { net, server, db, open } = await start(kind);
    const { ask } = await open();
    const { clock } = server.shell.options;
    db.login = { user: 'ada', expiresAt: clock.epochMs + clock.now() + 3 * HOUR };
    await net.advance(HOUR);
    db.login = 'please log in';
    await net.advance(2 * HOUR - MINUTE);
    expect(await ask()).toBe('none');
    await net.advance(MINUTE);
    expect(await ask()).toMatch(/^ERR_/);
  });

  test.each([false, new RequestError('forbidden')])(
    'loses a channel after %s from authorizeChannel',
    async (denial) => {
      const { net, server, db, open, publish, settle } = await start(kind);
      const { room, heard, ask } = await open();
      const watcher = await settle(createChannels(server).subscribe('room'));
      expect(watcher.users().size).toBe(1);
      db.access = denial;
      await net.advance(HOUR);
      await publish('secret');
      expect([heard, room.error?.code, watcher.users().size, await ask()]).toEqual([[], 'ERR_REFUSED', 0, 'none']);
    },
  );

  test('loses and regains single rights of a channel', async () => {
    const { net, db, events, open, publish, settle } = await start(kind);
    const { room, heard } = await open();
    db.access = { read: true, presence: true };
    await net.advance(HOUR);
    expect([await settle(room.publish(chat, 'mine')), events]).toEqual(['ERR_REFUSED', []]);
    db.access = { write: true };
    await net.advance(HOUR);
    await publish('secret');
    expect([room.receiving, room.users().size, await settle(room.publish(chat, 'mine'))]).toEqual([
      false,
      0,
      undefined,
    ]);
    db.access = true;
    await net.advance(HOUR);
    await publish('hello');
    expect([heard, room.users().size]).toEqual([['hello'], 1]);
  });

  test.each(['authorize', 'authorizeChannel', 'sharedState'])('is checked soon after %s recovers', async (name) => {
    const { net, db, events, logger, open, publish } = await start(kind);
    const { heard, room } = await open();
    db.down = [name];
    await net.advance(HOUR + 10 * MINUTE);
    await publish('hello');
    expect([heard, events]).toEqual([['hello'], []]);
    expect(logger.lines).toContain('error: isogossip: a handler failed');
    [db.down, db.access] = [[], false];
    await net.advance(5 * MINUTE);
    expect(room.error?.code).toBe('ERR_REFUSED');
  });

  test.each([
    ['a guest', {}],
    ['expiresAt: Infinity', { user: 'ada', expiresAt: Infinity }],
  ])('is not checked with %s', async (_, login) => {
    const { net, db, events, open } = await start(kind);
    db.login = login;
    await open();
    await net.advance(HOUR);
    expect([db.calls, events]).toEqual([[], []]);
  });
});

test('the check gets the first request, and keeps the id', async () => {
  const options = { ticket: 'tö', headers: { cookie: 'session=s%201' }, metadata: { page: Uint8Array.of(1) } };
  const { net, db, open } = await start('leaf', {}, options);
  const seen: unknown[] = [];
  db.login = ({ ticket, cookie, metadata, url, headers, id }: AuthorizeRequest) => {
    seen.push([ticket, cookie('session'), metadata, String(url), [...headers], id]);
    return { user: 'ada', id: crypto.randomUUID() };
  };
  const { leaf } = await open();
  const { id } = leaf;
  await net.advance(HOUR);
  expect([seen[1], leaf.id]).toEqual([seen[0], id]);
  expect((seen[1] as unknown[]).slice(0, 3)).toEqual(['tö', 's 1', options.metadata]);
});

test('a client whose scope changes loses its old channels', async () => {
  const { net, db, open, publish } = await start('client');
  const { room, heard } = await open();
  db.login = { user: 'ada', scope: 'acme' };
  await net.advance(HOUR);
  await publish('secret');
  expect([heard, room.error?.message]).toEqual([[], expect.stringContaining('outside the scope')]);
});

test.each([
  ['read', { presence: true }, [[], 1]],
  ['presence', { read: true }, [['hello'], 0]],
])('a client that loses only %s keeps the other right', async (_, access, expected) => {
  const { net, db, open, publish } = await start('client');
  const { room, heard } = await open();
  db.access = access;
  await net.advance(HOUR);
  await publish('hello');
  expect([heard, room.users().size]).toEqual(expected);
});

test('a scoped client loses a channel that is no longer shared', async () => {
  const { net, db, open } = await start('client');
  db.login = { user: 'ada', scope: 'acme' };
  db.access = { read: true, presence: true, shared: true };
  const { room } = await open();
  db.access = { read: true, presence: true };
  await net.advance(HOUR);
  expect(room.error?.message).toContain('outside the scope');
});

test('a subscription that starts during the check gets the new session', async () => {
  const { net, db, open, settle } = await start('client');
  const { browser } = await open();
  const [login, access] = [Promise.withResolvers<Admission>(), Promise.withResolvers<boolean>()];
  db.login = () => login.promise;
  while (db.calls.length === 0) await net.advance(1000);
  db.access = access.promise;
  const subscribed = browser.subscribe('staff');
  await net.advance(100);
  db.access = false;
  login.resolve({ user: 'ada' });
  await net.advance(100);
  access.resolve(true);
  expect((await settle(subscribed)).error?.code).toBe('ERR_REFUSED');
});

test('an authorize that invents users gets one warning', async () => {
  const { net, db, logger, open } = await start('client');
  let visitors = 0;
  db.login = () => ({ user: `visitor ${visitors++}` });
  const { browser } = await open();
  await net.advance(2 * HOUR);
  expect(browser.user).not.toBe('visitor 0');
  expect(logger.lines.filter((line) => line.includes('return expiresAt, which may be Infinity'))).toHaveLength(1);
});

test('a page that ignores the renewal is cut off after 30 s', async () => {
  let tickets = 0;
  const { net, db, events, open } = await start(
    'client',
    {},
    { ticket: () => (tickets++ ? new Promise(() => {}) : '') },
  );
  await open();
  db.login = 'please log in';
  while (db.calls.length === 0) await net.advance(1000);
  await net.advance(31_000);
  expect(events).toContain('disconnected');
});

test('a hanging check is aborted, and tried again', async () => {
  const { net, db, events, open } = await start('client');
  await open();
  const signals: AbortSignal[] = [];
  db.login = ({ signal }) => new Promise(() => signals.push(signal));
  while (signals.length === 0) await net.advance(1000);
  await net.advance(10_000);
  expect(signals[0]?.aborted).toBe(true);
  await net.advance(6 * MINUTE);
  expect([signals.length > 1, events]).toEqual([true, []]);
});

test("a leaf's member list follows the session in policy.see", async () => {
  const see = (leaf: { session?: unknown }, member: { via?: string | undefined }) =>
    !member.via || leaf.session === 'staff';
  const { net, db, events, open } = await start('leaf', { policy: { see } });
  db.login = { user: 'ada', session: 'customer' };
  const [{ leaf }] = [await open(), await open()];
  const counts = [];
  for (const session of ['staff', 'customer']) {
    db.login = { user: 'ada', session };
    await net.advance(HOUR);
    counts.push(leaf.members().length);
  }
  expect([counts, events]).toEqual([[3, 2], []]);
});

test('a leaf that first gets policy.see reconnects for it', async () => {
  const { net, db, open } = await start('leaf');
  const [{ leaf }] = [await open(), await open()];
  db.login = { user: 'ada', policy: { see: (_leaf, member) => !member.via } };
  await net.advance(HOUR);
  expect([leaf.status, leaf.members().length]).toEqual(['connected', 2]);
});

test('a leaf takes new receiveTypes for broadcasts', async () => {
  const { net, server, db, open, settle } = await start('leaf');
  const { leaf } = await open();
  const heard: string[] = [];
  leaf.on(chat, ({ data }) => heard.push(data));
  await settle(server.broadcast(chat, 'before'));
  db.login = { user: 'ada', limits: { receiveTypes: [] } };
  await net.advance(HOUR);
  await settle(server.broadcast(chat, 'after'));
  expect(heard).toEqual(['before']);
});

test("a request beyond the user's memory is checked by a renewal", async () => {
  const headers = { cookie: `session=${'x'.repeat(3000)}` };
  const { net, events, open } = await start(
    'client',
    { connectionLimits: { memoryBytesPerUserMax: 8000 } },
    { headers },
  );
  const [first, second] = [await open(), await open()];
  await net.advance(HOUR);
  expect(events.filter((name) => name === 'connected')).toHaveLength(1);
  expect([await first.ask(), await second.ask(), events.includes('gap')]).toEqual(['none', 'none', false]);
});

test("a closed tab frees its part of the user's memory", async () => {
  const headers = { cookie: `session=${'x'.repeat(3000)}` };
  const { net, db, events, open } = await start(
    'client',
    { connectionLimits: { memoryBytesPerUserMax: 14_000 } },
    { headers },
  );
  // The first one keeps the user's account.
  const [, second] = [await open(), await open()];
  await Promise.all([second.browser.close(), net.advance(5000)]);
  await open();
  await net.advance(HOUR);
  expect([events, db.calls.filter((name) => name === 'authorize').length]).toEqual([[], 2]);
});
