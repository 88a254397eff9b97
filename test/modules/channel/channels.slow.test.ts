/** Channels between real members, in virtual time. */
import { describe, expect, test } from 'vitest';
import { ModuleHost } from '../../../src/cluster/module-host.js';
import { json } from '../../../src/codec/json.js';
import { type ClusterOptions, defineMessage, type GossipError, type Schema } from '../../../src/index.js';
import { TYPES } from '../../../src/messages/message-types.js';
import { type Channels, createChannels, type Subscription } from '../../../src/modules/channel/index.js';
import { moduleRequest } from '../../../src/modules/wire-types.js';
import type { Subscriber } from '../../../src/subscriptions/port.js';
import { code, failing, Harness, recorder } from '../../support/cluster-harness.js';

const chat = defineMessage<unknown>('chat');
const HUB_BYTES = { type: TYPES.channelBytes.type, schema: undefined };

async function hubs(count: number, options: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  const members = await h.members(count, () => options);
  const all = members.map((member) => createChannels(member)) as [Channels, Channels, Channels, ...Channels[]];
  await h.clock.advance(100);
  return { h, all };
}

/** Subscribes, and records the data of messages, and gaps. */
async function listen(h: Harness, channels: Channels, name = 'room'): Promise<[unknown[], Subscription]> {
  const seen: unknown[] = [];
  const subscribe = async () => {
    const room = await channels.subscribe(name);
    room.on(chat, ({ data }) => seen.push(data));
    room.on('gap', () => seen.push('gap'));
    return room;
  };
  return [seen, await h.within(subscribe(), 6000)];
}

/** A subscriber as a gateway attaches it. */
function browser(channel: string, user = 'ada'): Subscriber & { errors: GossipError[] } {
  const errors: GossipError[] = [];
  const ignore = () => {};
  const callbacks = { ready: ignore, message: ignore, presence: ignore, gap: ignore };
  return {
    channel,
    user,
    sender: user,
    reads: true,
    watches: false,
    errors,
    ...callbacks,
    ended: (e) => errors.push(e),
  };
}

const range = (length: number) => Array.from({ length }, (_, i) => i);

describe('delivery', () => {
  test.each([
    ['msgpack', {}],
    ['JSON', { codec: json() }],
  ])('delivers in order, locally and remotely, with %s', async (_, options) => {
    const { h, all } = await hubs(2, options);
    const [here] = await listen(h, all[0], '__proto__');
    const [there] = await listen(h, all[1], '__proto__');
    for (const i of range(500)) void all[0].publish('__proto__', chat, i);
    await h.clock.advance(50);
    expect([here, there]).toEqual([range(500), range(500)]);
  });

  test('delivers a message that takes a minute to arrive', async () => {
    const h = new Harness();
    const narrow = (index: number) => {
      const transport = h.network.transport({ address: `m${index}` });
      const send = transport.send.bind(transport);
      let freeMs = 0;
      transport.send = async (address, frame, options) => {
        if (!options.reliable) return send(address, frame, options);
        // 128 kbit/s.
        freeMs = Math.max(freeMs, h.clock.now()) + frame.length / 16;
        h.clock.schedule(freeMs - h.clock.now(), () => void send(address, frame, options).catch(() => {}));
      };
      return { transport };
    };
    const [a, b] = (await h.members(2, narrow)).map((member) => createChannels(member)) as [Channels, Channels];
    const [seen] = await listen(h, b);
    await h.clock.advance(1000);
    void a.publish('room', chat, 'x'.repeat(1_000_000));
    void a.publish('room', chat, 'after');
    await h.clock.advance(80_000);
    expect(seen.map((data) => String(data).slice(0, 5))).toEqual(['xxxxx', 'after']);
  });

  test('sends only to members with a subscriber', async () => {
    const { h, all } = await hubs(3);
    const [seen, room] = await listen(h, all[1], 'räum 🏠');
    await all[0].publish('räum 🏠', chat, 1);
    await h.clock.advance(50);
    await room.unsubscribe();
    await h.clock.advance(50);
    await all[0].publish('räum 🏠', chat, 2);
    await h.clock.advance(50);
    expect(seen).toEqual([1]);
    expect(all.map(({ cluster }) => cluster.stats()['channels.received'] ?? 0)).toEqual([0, 1, 0]);
  });

  test('sends the messages of one turn in one frame', async () => {
    const { h, all } = await hubs(2);
    await listen(h, all[1]);
    const frames = () => all[0].cluster.stats()['channels.framesSent'] ?? 0;
    const before = frames();
    for (const i of range(100)) void all[0].publish('room', chat, i);
    await h.clock.advance(1);
    expect(frames() - before).toBe(1);
  });

  test('a subscription receives everything except its own messages', async () => {
    const { h, all } = await hubs(1);
    const [own, room] = await listen(h, all[0]);
    const [other] = await listen(h, createChannels(all[0].cluster));
    await room.publish(chat, 'hello');
    await h.clock.advance(50);
    expect([own, other]).toEqual([[], ['hello']]);
  });

  test('delivers what is published right after createChannels', async () => {
    const h = new Harness();
    const [seen] = await listen(h, createChannels(await h.member()));
    void createChannels(await h.member({ join: ['m0'] })).publish('room', chat, 'first');
    await h.clock.advance(1000);
    expect(seen).toEqual(['first']);
  });

  test('a server that is its own seed waits for the other seeds', async () => {
    const { h, all } = await hubs(1);
    await all[0].publish('room', chat, 'before');
    const transport = h.network.transport({ address: 'new' });
    const lookup = async (address: string) => {
      if (address === 'm0') await new Promise<void>((resolve) => h.clock.schedule(300, resolve));
      return [address];
    };
    const member = await h.member({ transport: Object.assign(transport, { lookup }), join: ['new', 'm0'] });
    const [seen] = await listen(h, createChannels(member));
    await all[0].publish('room', chat, 'after');
    await h.clock.advance(1000);
    expect(seen).toEqual(['after']);
  });

  test('does not wait for members without channels', async () => {
    const h = new Harness();
    const logger = recorder();
    const [a] = await h.pair({}, { logger });
    await h.within(createChannels(a).subscribe('room'), 100);
    expect(a.stats()['channels.framesSent']).toBe(0);
    expect(logger.lines.filter((line) => /^(warn|error)/.test(line))).toEqual([]);
  });

  test('keeps order through a slow schema, and survives bad data and handlers', async () => {
    const logger = recorder();
    const { h, all } = await hubs(1, { logger });
    const validate = async (value: unknown) => {
      await new Promise<void>((resolve) => h.clock.schedule(value === 1 ? 20 : 0, resolve));
      return typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] };
    };
    const schema: Schema<number> = { '~standard': { version: 1, vendor: 'test', validate } };
    const [seen, room] = await listen(h, all[0]);
    room.on(defineMessage('count', schema), ({ data }) => seen.push(data));
    room.on(chat, failing('broken handler'));
    for (const value of [1, 'two', 3]) void all[0].publish('room', defineMessage('count'), value);
    void all[0].publish('room', chat, 4);
    await h.clock.advance(100);
    expect(seen).toEqual([1, 3, 4]);
    expect(all[0].cluster.stats()['channels.handlersFailed']).toBe(2);
  });

  test('publish() waits for a slow hub, then refuses', async () => {
    const { h, all } = await hubs(2);
    const [seen] = await listen(h, all[1]);
    const outcomes: string[] = [];
    for (const _ of range(70)) {
      all[0].publish('room', chat, new Uint8Array(500_000)).then(
        () => outcomes.push('sent'),
        (error) => outcomes.push(error.code),
      );
    }
    for (const _ of range(4)) await Promise.resolve();
    // Eight messages fit into the window.
    expect(outcomes).toEqual([...Array(8).fill('sent'), 'ERR_OVERLOADED', 'ERR_OVERLOADED']);
    await h.until(() => outcomes.length === 70 && seen.length === 68, 2000);
  });

  test('a slow hub costs other subscribers no message', async () => {
    const { h, all } = await hubs(2);
    const [[near], [far]] = [await listen(h, all[0]), await listen(h, all[1])];
    await h.clock.advance(100);
    const { transport } = all[0].cluster.shell.framer;
    const { send } = transport;
    let [freeMs, bytesPerMs] = [0, 375];
    transport.send = async (...frame) => {
      freeMs = Math.max(freeMs, h.clock.now()) + frame[1].length / bytesPerMs;
      h.clock.schedule(freeMs - h.clock.now(), () => void send(...frame).catch(() => {}));
    };
    for (const _ of range(100)) {
      all[0].publish('room', chat, new Uint8Array(500_000)).catch(() => {});
      await h.clock.advance(100);
    }
    expect(near).toHaveLength(100);
    bytesPerMs = 100_000;
    await h.until(() => far.length === 100, 10_000);
    expect([...near, ...far]).not.toContain('gap');
  });
});

describe('restarts', () => {
  test.each([
    ['has expired', 1, 90_000, ['room', 'busy']],
    ['was evicted by newer messages of its channel', 40, 0, ['busy']],
  ])('a resume reports a gap if a message %s', async (_, count, awayMs, expected) => {
    const { h, all } = await hubs(2);
    await h.clock.advance(2500);
    const position = all[1].port?.position();
    await all[0].publish('room', chat, 'missed');
    for (const _ of range(count)) void all[0].publish('busy', chat, new Uint8Array(500_000));
    await h.clock.advance(awayMs);
    const gaps: string[] = [];
    for (const name of ['room', 'busy', 'quiet'])
      all[1].port?.attach({ ...browser(name), gap: () => gaps.push(name) }, { position });
    await h.clock.advance(100);
    expect(gaps).toEqual(expected);
  });

  test('a slow module does not use up the time for the handover', async () => {
    const { h, all } = await hubs(2);
    const [seen] = await listen(h, all[0]);
    await all[1].publish('room', chat, 'last');
    new ModuleHost(all[1].cluster, { kind: 'slow' }).onLeave(() => new Promise(() => {}));
    await h.within(all[1].cluster.leave(), 30_000);
    await h.clock.advance(1000);
    expect(seen).toEqual(['last']);
  });

  test('a forged position causes a gap', async () => {
    const { h, all } = await hubs(2);
    let gaps = 0;
    for (const time of [Number.NaN, -1, 0.5, 1e300]) {
      all[0].port?.attach({ ...browser('room'), gap: () => gaps++ }, { position: { epoch: 0, time } });
    }
    await h.clock.advance(100);
    expect(gaps).toBe(4);
  });

  test('subscribe() does not wait long for a silent server', async () => {
    const { h, all } = await hubs(2);
    await all[1].cluster.close();
    await h.within(all[0].subscribe('room'), 2600);
  });

  test('a crash of another server causes a gap', async () => {
    const { h, all } = await hubs(2);
    const [seen] = await listen(h, all[0]);
    await all[1].cluster.close();
    await h.until(() => seen.length > 0, 20_000);
    expect(seen).toEqual(['gap']);
  });

  test('a position stays valid while every server is replaced', async () => {
    const { h, all } = await hubs(2);
    const position = all[0].port?.position();
    await h.clock.advance(2500);
    let last = all[1];
    for (const [i, old] of all.entries()) {
      await old.publish('room', chat, i);
      await h.within(old.cluster.leave(), 1000);
      last = createChannels(await h.member({ join: [last.cluster.address] }));
      await h.clock.advance(200);
    }
    const seen: unknown[] = [];
    const record = {
      message: ({ payload }: { payload: Uint8Array }) => seen.push(payload[0]),
      gap: () => seen.push('gap'),
    };
    last.port?.attach({ ...browser('room'), ...record }, { position });
    await h.clock.advance(100);
    expect(seen).toEqual([0, 1]);
  });

  test('closing the member ends subscriptions and refuses calls', async () => {
    const { h, all } = await hubs(1);
    const [seen, room] = await listen(h, all[0]);
    room.on('closed', (error) => seen.push(error?.code));
    await all[0].cluster.close();
    await expect(all[0].subscribe('room')).rejects.toEqual(code('ERR_CLOSED'));
    await expect(all[0].publish('room', chat, 1)).rejects.toEqual(code('ERR_CLOSED'));
    expect(seen).toEqual(['ERR_CLOSED']);
    expect(h.clock.pending).toBe(0);
  });
});

describe('presence', () => {
  test('groups tabs by user, and forgets those of a dead server', async () => {
    const { h, all } = await hubs(2);
    const enter = (at: 0 | 1, user: string, presence: string) =>
      h.within(all[at].subscribe('room', { user, presence }), 100);
    const [, room] = await listen(h, all[0]);
    const tab = await enter(0, 'ada', 'first');
    await enter(1, 'ada', 'second');
    await enter(1, '__proto__', 'third');
    tab.setPresence('typing');
    await h.clock.advance(50);
    expect([...room.users()]).toEqual([
      ['ada', ['typing', 'second']],
      ['__proto__', ['third']],
    ]);
    await all[1].cluster.close();
    await h.clock.advance(30_000);
    expect([...room.users()]).toEqual([['ada', ['typing']]]);
    await tab.unsubscribe();
    await h.clock.advance(50);
    expect(room.users().size).toBe(0);
  });

  test('refuses a large state and a crowded channel', async () => {
    const { h, all } = await hubs(1);
    await expect(all[0].subscribe('room', { presence: 'x'.repeat(1024) })).rejects.toEqual(code('ERR_TOO_LARGE'));
    for (const i of range(1000)) all[0].port?.attach(browser('room', `u${i}`), { presence: Uint8Array.of(1) });
    await h.clock.advance(50);
    await expect(all[0].subscribe('room', { presence: 1 })).rejects.toEqual(code('ERR_OVERLOADED', /1000 presence/));
  });
});

describe('access', () => {
  test('revoke ends only that user and channel, everywhere', async () => {
    const { h, all } = await hubs(2);
    const tabs = [browser('room'), browser('room'), browser('other'), browser('room', 'bob')];
    for (const [i, tab] of tabs.entries()) all[i % 2]?.port?.attach(tab);
    await h.clock.advance(50);
    await h.within(all[0].revoke('ada', 'room'), 50);
    expect(tabs.map(({ errors }) => errors)).toEqual([[code('ERR_REFUSED')], [code('ERR_REFUSED')], [], []]);
  });

  test('revoke names the servers that did not confirm', async () => {
    const { h, all } = await hubs(3);
    await all[2].cluster.close();
    const error = await h.within(all[0].revoke('ada', 'room').catch(String), 3000);
    expect(error).toContain(all[2].cluster.id);
    expect(error).not.toContain(all[1].cluster.id);
  });

  test('a server-only declaration applies at every server', async () => {
    const { h, all } = await hubs(2);
    const early = browser('internal:a');
    all[1].port?.attach(early);
    createChannels(all[0].cluster, { serverOnly: ['jobs', 'internal:*'] });
    const late = createChannels(await h.member({ join: ['m1'] }));
    await h.clock.advance(1000);
    expect(early.errors).toEqual([code('ERR_REFUSED')]);
    expect(() => late.port?.attach(browser('jobs'))).toThrow(code('ERR_REFUSED'));
    expect(late.port?.isServerOnly('jobs2')).toBe(false);
    await listen(h, late, 'jobs');
  });

  test('a leaf cannot pose as a hub', async () => {
    const { h, all } = await hubs(1);
    const { cluster } = all[0];
    const tab = browser('room');
    all[0].port?.attach(tab);
    const leaf = await h.leafAt(cluster);
    await h.within(leaf.send(cluster.id, HUB_BYTES, new Uint8Array(32).fill(1)), 1000);
    await h.within(
      leaf.request(cluster.id, moduleRequest('channelControl'), { c: '1', user: 'ada', channel: 'room' }),
      1000,
    );
    expect(cluster.stats()).toMatchObject({ 'channels.framesRefused': 2, 'channels.hubs': 1 });
    expect(tab.errors).toEqual([]);
  });

  test('a malformed frame causes a gap, and the link recovers', async () => {
    const { h, all } = await hubs(2);
    const [seen] = await listen(h, all[0]);
    void all[1].cluster.send(all[0].cluster.id, HUB_BYTES, 1);
    await h.clock.advance(1000);
    await all[1].publish('room', chat, 1);
    await h.clock.advance(50);
    expect(seen).toEqual(['gap', 1]);
  });

  test('invalid names and options give clear errors', async () => {
    const { all } = await hubs(1);
    await expect(all[0].subscribe('')).rejects.toEqual(code('ERR_OPTION', /non-empty/));
    await expect(all[0].subscribe('é'.repeat(128))).rejects.toEqual(code('ERR_TOO_LARGE', /256 bytes/));
    expect(() => all[0].publish(42 as never, chat, 1)).toThrow(code('ERR_OPTION', /channel name/));
    expect(() => all[0].publish('room', 'chat' as never, 1)).toThrow(code('ERR_OPTION'));
    expect(() => createChannels(all[0].cluster, { serverOnly: ['a*b'] })).toThrow(code('ERR_OPTION', /at its end/));
  });
});
