/** A scripted leaf sends random packets, and so do the servers. Only what `expose` grants may pass. */

import { expect, test } from 'vitest';
import { msgpack } from '../../src/codec/msgpack.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { readNamed, withName } from '../../src/messages/message-types.js';
import { Random } from '../../src/protocol/random.js';
import { Writer } from '../../src/wire/native/bytes.js';
import type { NativePacket } from '../../src/wire/packet.js';
import { seedOf } from '../support/effort.js';
import { Stranger } from './stranger.js';
import { gatewayWorld } from './world.js';

const codec = msgpack();
const KINDS = ['broadcast', 'message', 'request'] as const;
const TYPES = ['chat', 'news', 'order', 'secret', '129', 129, 130, 96, 97, 100, 104, 105, 106, 107, 120, 121, 123, 127];
const INSTANCES = ['board', 'private', 'lock/tabs', 'lock/private', 'tabs', '__proto__'];

const expose = [
  { message: defineMessage('chat'), broadcast: true },
  { message: defineMessage('news'), receiveOnly: true },
  { message: defineMessage(129), direct: true },
  defineRequest('order'),
  { store: 'board' },
  { locks: 'tabs' },
  { leaves: 'same-tag' as const },
];

/** What may pass, as `kind type`, with the instance for modules. */
const BETWEEN_LEAVES = ['broadcast chat', 'message 129'];
const TO_SERVERS = [
  ...BETWEEN_LEAVES,
  'request order',
  'request 105 board',
  'request 106 board',
  'request 97 lock/tabs',
];
const TO_LEAVES = ['chat', 'news', '129', '104 board', '100 tabs'].flatMap((one) => [
  `broadcast ${one}`,
  `message ${one}`,
]);

function describePacket(kind: string, messageType: number, payload: Uint8Array): string {
  const named = readNamed(messageType, payload);
  if (!named) return `${kind} malformed`;
  const { key, data } = named;
  if (key === '129') return `${kind} name 129`;
  const isModule = typeof key === 'number' && key < 127;
  return isModule ? `${kind} ${key} ${(codec.decode(data) as { n: string }).n}` : `${kind} ${key}`;
}

test.each([1, 2])('nothing passes without a grant, seed %i', async (seed) => {
  const random = new Random(seedOf(`hostile leaf ${seed}`));
  const pick = <T>(items: readonly T[]) => items[Math.floor(random.unit() * items.length)] as T;
  const authorize = ({ ticket }: { ticket: string }) => ({ tags: [ticket] });
  const world = await gatewayWorld({ expose, authorize }, { metadata: { dsn: 'private' } });
  const { h, a, b, client } = world;
  // A gateway without `expose` lets its leaf send anything.
  const lax = await h.member();
  await h.within(lax.join('m0'), 5000);
  const unchecked = Object.assign(
    new Stranger(await createGateway(lax, { expose: '*', url: 'wss://lax/', authorize })),
    {
      id: '00000000-0000-7000-8000-000000000001',
    },
  );
  unchecked.attach(unchecked.id, undefined, 'red');
  const hostile = await client({ tags: ['blue'] }, { ticket: 'red' });
  const [friend, outsider] = [await client({}, { ticket: 'red', at: 1 }), await client({}, { ticket: 'blue' })];
  await h.clock.advance(1000);

  const atServer = new Set<string>();
  const { core } = b.shell;
  const emit = core.emit.bind(core);
  core.emit = (effect) => {
    if ((effect.type === 'message' || effect.type === 'incoming-request') && effect.from === hostile.id) {
      const kind = effect.type !== 'message' ? 'request' : effect.direct ? 'message' : 'broadcast';
      atServer.add(describePacket(kind, effect.messageType, effect.payload));
    }
    emit(effect);
  };

  const ids = [a.id, b.id, hostile.id, friend.id, outsider.id];
  const draw = () => {
    const [type, name] = [pick(TYPES), pick(INSTANCES)];
    const data = codec.encode({ n: name, q: name, locks: name, m: { do: pick(['propose', 'change']) } });
    const isNamed = typeof type === 'string';
    return { messageType: isNamed ? 120 : type, payload: withName(isNamed ? type : undefined, data, new Writer()) };
  };
  const forge = (from: string): NativePacket => {
    const [type, messageId] = [pick([...KINDS, 'reply'] as const), world.messageId()];
    const content = { from, messageId, ...draw() };
    if (type === 'reply') return { type, to: pick(ids), status: 'ok', ...content };
    if (type !== 'broadcast') return { type, to: pick(ids), ...content };
    return { type, origin: pick(ids), hops: 0, reliable: true, tag: pick(['', 'red', 'blue']), ...content };
  };
  for (let round = 0; round < 440; round++) {
    hostile.say(forge(hostile.id));
    if (round % 20 === 0) hostile.say({ type: 'pull', from: hostile.id, ids: [outsider.id] });
    const packet = forge(unchecked.id);
    if (packet.type !== 'reply') unchecked.say(packet);
    const [kind, ref] = [pick(KINDS), 1e6 + round];
    if (kind === 'broadcast') b.shell.input({ type: kind, tag: '', reliable: true, ...draw() });
    else if (kind === 'message') b.shell.input({ type: 'send', to: hostile.id, reliable: true, ref, ...draw() });
    else b.shell.input({ type: kind, to: hostile.id, timeoutMs: 1000, ref, ...draw() });
    await h.clock.advance(10);
  }
  await h.clock.advance(200);

  const received = ({ got }: Stranger, sender: string) =>
    got.flatMap((packet) => {
      if (!('payload' in packet) || ('origin' in packet ? packet.origin : packet.from) !== sender) return [];
      return 'messageType' in packet ? describePacket(packet.type, packet.messageType, packet.payload) : [];
    });
  const expectOnly = (passed: Iterable<string>, granted: readonly string[]) => {
    expect([...passed].filter((one) => !granted.includes(one))).toEqual([]);
    expect([...passed]).not.toEqual([]);
  };
  expect(hostile.closed).toBeUndefined();
  expectOnly(atServer, TO_SERVERS);
  expectOnly(received(hostile, b.id), TO_LEAVES);
  expectOnly([...received(friend, hostile.id), ...received(friend, unchecked.id)], BETWEEN_LEAVES);
  expect(friend.got.filter((one) => one.type === 'reply' && one.from === hostile.id)).toEqual([]);
  const textOf = ({ got }: Stranger) => JSON.stringify(got, (_, value) => (typeof value === 'bigint' ? '' : value));
  expect(textOf(outsider)).not.toContain(hostile.id);
  expect(hostile.told).not.toContain(outsider.id);
  expect(textOf(hostile)).not.toMatch(/dsn|"m\d"|wss:/);
});
