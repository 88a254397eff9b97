/** The gateway's option `onPresence`, with the same cases for clients and leaves. */
import { describe, expect, test, vi } from 'vitest';
import { RequestError, type Subscription } from '../../src/client/index.js';
import { createGateway, type OnPresence } from '../../src/gateway/gateway.js';
import type { Schema } from '../../src/index.js';
import { KINDS, startBrowser } from '../client/both-kinds.js';
import { chat, clientWorld, record } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import { TRUSTING } from '../support/trusting.js';

const stamp: OnPresence = ({ state, from, replace }) => replace(`${from.user}:${state}`);

const strings: Schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'string' ? { value: value.trim() } : { issues: [{ message: 'secret' }] }),
  },
};

/** Records every state that a subscription shows. */
function watch(room: Subscription): Set<unknown> {
  const states = new Set<unknown>();
  const add = () => {
    for (const state of [...room.users().values()].flat()) states.add(state);
  };
  add();
  room.on('presence', add);
  return states;
}

/** It asserts nothing itself, because a failed assertion would reject the state too. */
const caught =
  (value: unknown): OnPresence =>
  ({ replace }) => {
    try {
      replace(value);
    } catch {
      replace('valid');
    }
  };

const FAILURES: Record<string, OnPresence> = {
  'an exception': () => {
    throw new Error('secret');
  },
  'a thrown undefined': () => {
    throw undefined;
  },
  'a promise': async ({ replace }) => replace('valid'),
  'a rejected promise': () => Promise.reject(new RequestError('no', 'secret')),
  'an invalid replacement': ({ replace }) => replace(5),
  'a RequestError after a failed replacement': ({ replace }) => {
    try {
      replace(5);
    } catch {
      throw new RequestError('no', 'secret');
    }
  },
  'a caught invalid replacement': caught(5),
  'a caught large replacement': caught('x'.repeat(1024)),
  'a caught unencodable replacement': caught(Symbol('secret')),
};

describe.each(KINDS)('a %s', (kind) => {
  test('a returned error refuses like a thrown one', async () => {
    const refusal = () => new RequestError('rude', 'be kind');
    const { w, client } = await startBrowser(kind, 'ada', { onPresence: refusal, onPublish: async () => refusal() });
    const present = w.wait(client.subscribe('room', { presence: 'rude' }));
    await expect(present).rejects.toEqual(code('ERR_INVALID_DATA', /be kind/));
    const room = await w.wait(client.subscribe('room'));
    await expect(w.wait(room.publish(chat, 'rude'))).rejects.toMatchObject({ code: 'rude' });
  });

  test('false refuses a first state and an update', async () => {
    const { w, client } = await startBrowser(kind, 'ada', { onPresence: ({ state }) => state !== 'rude' });
    const seen = watch(await w.wait(w.client('ben').subscribe('room')));
    await expect(w.wait(client.subscribe('room', { presence: 'rude' }))).rejects.toEqual(code('ERR_INVALID_DATA'));
    const room = await w.wait(client.subscribe('room', { presence: 'kind' }));
    room.setPresence('rude');
    await w.h.clock.advance(1000);
    expect([...seen]).toEqual(['kind']);
  });

  test.each<[OnPresence | undefined, string[]]>([
    [undefined, ['a', 'b']],
    [() => {}, ['a', 'b']],
    [({ state, replace }) => replace(` ${state}! `), ['a!', 'b!']],
  ])('everybody sees the output of the schema (%#)', async (onPresence, states) => {
    const { w, client } = await startBrowser(kind, 'ada', { presence: strings, ...(onPresence && { onPresence }) });
    const seen = watch(await w.wait(w.client('ben').subscribe('room')));
    const room = await w.wait(client.subscribe('room', { presence: ' a ' }));
    await w.h.clock.advance(1000);
    room.setPresence(' b ');
    await w.h.clock.advance(1000);
    expect([...seen]).toEqual(states);
  });

  test('a schema’s output above the limit is rejected', async () => {
    const presence: Schema = {
      '~standard': { ...strings['~standard'], validate: () => ({ value: 'x'.repeat(2000) }) },
    };
    const { w, client } = await startBrowser(kind, 'ada', { presence });
    await expect(w.wait(client.subscribe('room', { presence: 'a' }))).rejects.toEqual(code('ERR_INVALID_DATA'));
  });

  test('everybody sees only replacements, on every way in', async () => {
    const { w, client, logIn, ...first } = await startBrowser(kind, 'ada', { onPresence: stamp });
    const second = await w.addServer();
    const rooms = [
      await w.wait(second.channels.subscribe('room')),
      await w.wait(w.client('cy', 1).subscribe('room')),
      await w.wait(client.subscribe<unknown>('room', { presence: 'first' })),
    ] as const;
    const room = rooms[2];
    expect([...room.users()]).toEqual([['ada', ['ada:first']]]);
    const seen = rooms.map(watch);
    const expectShown = async (user: string, state: string) => {
      await w.h.clock.advance(15_000);
      for (const one of rooms) expect([...one.users()]).toEqual([[user, [`${user}:${state}`]]]);
    };
    await expectShown('ada', 'first');
    room.setPresence('update');
    await expectShown('ada', 'update');
    client.route.socket.terminate();
    room.setPresence('resume');
    await expectShown('ada', 'resume');
    await w.wait(w.stop(w.servers[0]), 30_000);
    await expectShown('ada', 'resume');
    expect(first.cluster.stats().messagesInvalid).toBe(0);
    const expected = ['ada:first', 'ada:update', 'ada:resume'];
    // Only a client can change its user, who then starts with an empty state.
    if (kind === 'client') {
      await w.wait(logIn('ben'));
      await expectShown('ben', String({}));
      expected.push(`ben:${String({})}`);
    }
    for (const states of seen) expect([...states]).toEqual(expected);
  });

  test('it sees granted, valid states and no removals', async () => {
    const onPresence = vi.fn();
    const { w, client, channels } = await startBrowser(kind, 'ada', {
      onPresence,
      presence: strings,
      authorizeChannel: (_, name) => name === 'room' || (name === 'news' && { read: true }),
    });
    for (const name of ['private', 'news'])
      await expect(w.wait(client.subscribe(name, { presence: 'a' }))).rejects.toEqual(code('ERR_REFUSED'));
    await w.wait(channels.subscribe('room', { user: 'bot', presence: 'server' }));
    const room = await w.wait(client.subscribe<unknown>('room', { presence: ' a ' }));
    expect(room.users().get('ada')).toEqual(['a']);
    for (const state of [5, undefined]) {
      room.setPresence(state);
      await w.h.clock.advance(1000);
    }
    expect([...room.users().keys()]).toEqual(['bot']);
    expect(onPresence.mock.calls).toEqual([
      [{ channel: 'room', state: 'a', from: expect.objectContaining({ user: 'ada' }) }],
    ]);
  });

  test.each(Object.entries(FAILURES))('%s counts as an invalid state', async (_, fail) => {
    const onPresence: OnPresence = (event) => (event.state === 'bad' ? fail(event) : stamp(event));
    const { w, client, cluster, channels, log } = await startBrowser(kind, 'ada', { onPresence, presence: strings });
    const seen = watch(await w.wait(channels.subscribe('room')));
    const refusal = await w.wait(client.subscribe('room', { presence: 'bad' }).catch((error) => error));
    expect(refusal).toEqual(code('ERR_INVALID_DATA', /see the log of the gateway$/));
    expect(refusal.temporary).toBe(false);
    expect(JSON.stringify(log)).toContain('onPresence');

    const room = await w.wait(client.subscribe('room', { presence: 'good' }));
    const heard = record(room);
    room.setPresence('bad');
    await w.h.clock.advance(1000);
    expect([room.users().get('ada'), cluster.stats().messagesInvalid]).toEqual([['ada:good'], 2]);

    client.route.socket.terminate();
    await w.h.clock.advance(25_000);
    await w.wait(channels.publish('room', chat, 'hello'));
    await w.h.clock.advance(1000);
    expect([heard, room.users().size]).toEqual([['hello'], 0]);
    room.setPresence('again');
    await w.h.clock.advance(1000);
    expect([...seen]).toEqual(['ada:good', 'ada:again']);
  });

  test("the sender reads a RequestError's message", async () => {
    const onPresence = () => {
      throw new RequestError('muted', 'you are muted');
    };
    const { w, client } = await startBrowser(kind, 'ada', { onPresence });
    await expect(w.wait(client.subscribe('room', { presence: 1 }))).rejects.toEqual(code('ERR_INVALID_DATA', /muted/));
  });

  test('a revocation inside the callback leaves nobody present', async () => {
    const onPresence = () => void channels.revoke('ada', 'room');
    const { w, client, channels, gateway } = await startBrowser(kind, 'ada', { onPresence });
    const subscribed = vi.fn();
    gateway.on('subscribed', subscribed);
    const seen = watch(await w.wait(channels.subscribe('room')));
    await expect(w.wait(client.subscribe('room', { presence: 1 }))).rejects.toEqual(code('ERR_REFUSED'));
    await w.h.clock.advance(1000);
    expect([seen.size, subscribed.mock.calls]).toEqual([0, []]);
  });
});

test('a late replacement warns once', async () => {
  const onPresence: OnPresence = ({ replace }) => {
    queueMicrotask(() => replace('late'));
  };
  const w = await clientWorld(1, { onPresence });
  const room = await w.wait(w.client('ada').subscribe('room', { presence: 1 }));
  room.setPresence(2);
  await w.h.clock.advance(1000);
  expect(room.users().get('ada')).toEqual([2]);
  expect(w.servers[0].log.lines.filter((line) => line.includes('onPresence'))).toEqual([
    expect.stringContaining('has no effect'),
  ]);
});

test("a replacement counts against its sender's deliveries", async () => {
  const updatesWith = async (replacement: string) => {
    const onPresence = vi.fn<OnPresence>(({ replace }) => replace(replacement));
    const w = await clientWorld(1, { onPresence, limits: { deliveriesPerS: 10 } });
    const room = await w.wait(w.client('ada').subscribe('room'));
    for (let at = 0; at < 400; at++) {
      room.setPresence(at);
      await w.h.clock.advance(50);
    }
    return onPresence.mock.calls.length;
  };
  expect(await updatesWith('x'.repeat(1000))).toBeLessThan(0.8 * (await updatesWith('x')));
});

test('the option needs the option channels', async () => {
  const w = await clientWorld(0);
  await expect(
    createGateway(await w.h.member(), { ...TRUSTING, url: 'wss://balancer/', onPresence: stamp }),
  ).rejects.toEqual(code('ERR_OPTION', /option channels/));
});
