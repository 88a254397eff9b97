/** A client that sends arbitrary packets, beside the clients of another tenant. */

import { expect, test } from 'vitest';
import { CLIENT_REVISION } from '../../src/base/features.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { Generator } from '../../src/protocol/random.js';
import { TO_CLIENT, TO_GATEWAY, type ToGateway } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { RUN_SEED, tries } from '../support/effort.js';
import { socketPair } from '../support/socket-pair.js';
import { ask, chat, clientWorld, range, record } from './world.js';

const NAMES = [
  'evil:room',
  'evil:2',
  'GOOD:room',
  'GOOD:room\0',
  '\ufeffGOOD:room',
  'internal:jobs',
  '__proto__',
  '*',
  '',
];
const TYPES = ['chat', 'chat', 'chat', 'ask', 'hidden', '__proto__', 1, 120, 121, 123, 200];

const contentOf = (channel: string) => (/^evil:(?!write-only$)/.test(channel) ? 'own' : 'GOOD content');

const SEEDS = range(tries(4, 1)).map((at) => RUN_SEED + at);

test.each(SEEDS)('no byte of one tenant reaches the other, seed %i', async (seed) => {
  const random = new Generator(seed);
  const below = (count: number) => Math.floor(random.unit() * count);
  const pick = <T>(values: readonly T[]) => values[below(values.length)] as T;
  const saved: { id: string; user: string | undefined; channel: string }[] = [];
  const w = await clientWorld(2, {
    authorizeChannel: async ({ user }, name) => {
      await new Promise<void>((done) => w.h.clock.schedule(below(30), done));
      if (name === 'evil:write-only') return { write: true };
      return name.startsWith('internal:') || name.startsWith(`${user?.split('/')[0]}:`);
    },
    snapshot: (_from, name) => contentOf(name),
    sharedState: (_from, name) => ({
      entries: () => new Map([['key', contentOf(name)]]).entries(),
      watch: () => () => {},
    }),
    onPublish: ({ id, from, channel }) => saved.push({ id, user: from.user, channel }),
  });
  for (const { cluster } of w.servers) cluster.handle(ask, ({ from }) => from.user);
  const victims = [w.client('GOOD/ada', 0), w.client('GOOD/ben', 1)] as const;
  // The attacker even knows the secret of a victim.
  const secret = new Uint8Array(16).fill(7);
  const original = crypto.getRandomValues;
  crypto.getRandomValues = (() => secret) as never;
  const ready = victims[0].whenReady();
  crypto.getRandomValues = original;
  await w.wait(ready);
  const rooms = await w.wait(Promise.all(victims.map((one) => one.subscribe('GOOD:room', { presence: 'GOOD state' }))));
  const seen = record(rooms[1] as never);

  const codec = msgpack();
  const writer = new Writer();
  const hello: ToGateway = { kind: 'hello', secret, codec: codec.name, ticket: 'evil/eve', revision: CLIENT_REVISION };
  const { route, accept } = w.route(0);
  let [socket] = socketPair();
  let position = { epoch: 1, time: 0 };
  let last = 0;
  const connect = async () => {
    const pair = socketPair();
    [socket] = pair;
    route.to = below(2);
    accept(pair[1], { headers: new Headers() });
    socket.send('isogossip 1 -');
    socket.send(TO_GATEWAY.encode(hello, writer));
    last = 0;
    await w.h.clock.advance(0);
  };
  const packet = (): ToGateway => {
    const [call, subscription, type] = [below(1000), pick([last, 1 + below(last + 1)]), pick(['chat', pick(TYPES)])];
    const payload = codec.encode(pick(['evil text', { user: 'evil' }, null]));
    const earlier = pick([
      undefined,
      position,
      { ...position, time: below(position.time) },
      { epoch: below(9), time: 0 },
    ]);
    const subscribe = (): ToGateway => {
      const presence = pick([undefined, payload]);
      return {
        kind: 'subscribe',
        call,
        subscription: ++last,
        channel: pick(['evil:room', 'evil:write-only', pick(NAMES)]),
        position: earlier,
        presence,
      };
    };
    // The type requires an entry for each packet of `TO_GATEWAY`, and so for every new one.
    const packets: Record<ToGateway['kind'], [weight: number, create: () => ToGateway]> = {
      hello: [1, () => ({ ...hello, ticket: 'GOOD/ada' })],
      subscribe: [12, subscribe],
      publish: [18, () => ({ kind: 'publish', call, subscription, seq: below(5), type, payload })],
      request: [6, () => ({ kind: 'request', call, type, payload })],
      presence: [6, () => ({ kind: 'presence', subscription, state: payload })],
      unsubscribe: [6, () => ({ kind: 'unsubscribe', subscription })],
      ping: [2, () => ({ kind: 'ping' })],
      pong: [2, () => ({ kind: 'pong' })],
      leave: [1, () => ({ kind: 'leave' })],
      snapshot: [6, () => ({ kind: 'snapshot', subscription })],
      state: [6, () => ({ kind: 'state', subscription, isWanted: below(4) > 0 })],
    };
    return pick(Object.values(packets).flatMap(([weight, create]) => range(weight).map(() => create)))();
  };

  await connect();
  const ROUNDS = 300;
  const published: Promise<void>[] = [];
  for (const round of range(ROUNDS)) {
    if (socket.readyState !== 1 || below(40) === 0) await connect();
    for (const _ of range(4)) {
      const frame = TO_GATEWAY.encode(packet(), writer).slice();
      if (below(12) === 0) frame[below(frame.length)] = below(256);
      socket.send(below(40) === 0 ? frame.slice(0, below(frame.length)) : frame);
    }
    published.push(rooms[0]?.publish(chat, `GOOD ${round}`) as Promise<void>);
    rooms[1]?.setPresence(`GOOD ${round}`);
    void w.servers[1].channels.publish('internal:jobs', chat, 'GOOD job');
    await w.h.clock.advance(40);
    const answer = route.received.length > 0 && TO_CLIENT.decode(route.received.at(-1) as Uint8Array);
    if (answer && 'position' in answer && answer.position) position = answer.position;
  }
  await w.wait(Promise.all(published));

  const packets = route.received.map((frame) => TO_CLIENT.decode(frame));
  // A refusal repeats the name that the attacker asked for, and nothing else.
  const echoes = /access to channel "[^"]*"/g;
  const text = Buffer.concat(route.received).toString('latin1').replace(echoes, '');
  const senders = saved.filter(({ user }) => user === 'GOOD/ada').map(({ id }) => id.split(':')[0] as string);
  const ids = w.servers.map(({ cluster }) => cluster.id);
  const binaryIds = ids.map((id) => Buffer.from(id.replaceAll('-', ''), 'hex').toString('latin1'));
  for (const hidden of ['GOOD', senders[0], ...ids, ...binaryIds]) expect(text).not.toContain(hidden);
  for (const { route } of victims) expect(Buffer.concat(route.received).includes('evil')).toBe(false);
  expect(seen).toEqual(range(ROUNDS).map((round) => `GOOD ${round}`));
  expect(victims.map(({ route }) => route.connections)).toEqual([1, 1]);
  const forged = saved.filter(({ user }) => user === 'evil/eve');
  expect(
    forged.filter(({ id, channel }) => !channel.startsWith('evil:') || id.startsWith(senders[0] as string)),
  ).toEqual([]);
  // The attack was not simply turned away at the door.
  expect(forged.length).toBeGreaterThan(5);
  expect(packets.map(({ kind }) => kind)).toEqual(
    expect.arrayContaining(['ready', 'presence', 'failed', 'refused', 'snapshot', 'state']),
  );
});
