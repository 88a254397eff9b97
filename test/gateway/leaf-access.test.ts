/** `authorize` and the policy deny access unless they clearly grant it. */
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { type ConnectionRequest, decide } from '../../src/gateway/admission.js';
import { createGateway, type GatewayOptions, type LeafPolicy } from '../../src/gateway/gateway.js';
import { defineMessage } from '../../src/index.js';
import { alone, code, recorder } from '../support/cluster-harness.js';
import { gatewayWorld } from './world.js';

const chat = defineMessage<string>(129);

class Denied {}
class Session {
  get user() {
    return 'ada';
  }
}

async function outcomeOf(verdict: unknown) {
  const failures: string[] = [];
  const result = await decide(
    () => verdict as boolean,
    { ticket: '' } as ConnectionRequest,
    new AbortController().signal,
  ).catch(({ message }) => {
    failures.push(message);
    return 'failed';
  });
  return { admitted: typeof result !== 'string', failures: failures.length };
}

test.each<[string, unknown]>([
  ['true', true],
  ['an empty object', {}],
  ['an object without a prototype', Object.create(null)],
  ['an object of another realm', runInNewContext('({})')],
  ['an admission with unset fields', { tags: undefined, limits: {}, policy: {} }],
  ['a class instance with a getter', new Session()],
])('authorize admits with %s', async (_name, verdict) => {
  expect(await outcomeOf(verdict)).toEqual({ admitted: true, failures: 0 });
});

test.each([false, undefined, null, 0, '', 'true'])('authorize rejects with %j', async (verdict) => {
  expect(await outcomeOf(verdict)).toEqual({ admitted: false, failures: 0 });
});

test.each<[string, unknown]>([
  ['an Error', new Error('bad token')],
  ['an Error with a user', Object.assign(new Error('banned'), { user: 'ada' })],
  ['a Response', new Response(null, { status: 401 })],
  ['an empty array', []],
  ['an array of rows', [{ user: 'ada' }]],
  ['a Map', new Map()],
  ['a Date', new Date(0)],
  ['a boxed false', Object(false)],
  ['a number', 401],
  ['a bigint', 1n],
  ['a symbol', Symbol('denied')],
  ['a function', () => true],
  ['an empty class instance', new Denied()],
  ['an empty query result', { data: null, error: null }],
  ['a promise as policy', { policy: Promise.resolve({ see: () => false }) }],
  ['an array as policy', { policy: [] }],
  ['a Map as limits', { limits: new Map([['types', []]]) }],
])('authorize fails with %s', async (_name, verdict) => {
  expect(await outcomeOf(verdict)).toEqual({ admitted: false, failures: 1 });
});

test.each(['policy', 'limits'])('createGateway rejects a promise as its %s', async (name) => {
  const [, member] = await alone();
  const options = { url: 'wss://a/', [name]: Promise.reject(new Error('not awaited')) };
  await expect(createGateway(member, options)).rejects.toEqual(code('ERR_OPTION', /has the type Promise/));
});

test('a very long reason for a rejection reaches the leaf truncated', async () => {
  const world = await gatewayWorld({ authorize: () => 'é'.repeat(3_000_000) });
  const { join } = await world.leaf();
  await expect(join()).rejects.toEqual(code('ERR_JOIN_REJECTED', 'é'.repeat(512)));
});

test('a codec that throws during admission rejects the leaf', async () => {
  const base = msgpack();
  const encode = (value: unknown) => (Object(value).bad ? base.encode(Symbol()) : base.encode(value));
  const world = await gatewayWorld({}, { codec: { ...base, encode } });
  const client = await world.client({ metadata: { bad: true }, metadataBytes: 1 });
  expect([client.closed, world.a.stats().leavesRefused]).toEqual([4003, 1]);
});

test('rejects a leaf when authorize returns too many tags', async () => {
  const world = await gatewayWorld({ authorize: () => ({ tags: Array.from({ length: 65 }, (_, at) => `${at}`) }) });
  expect((await world.client()).bye).toMatch(/limits.tagsMax/);
});

test('a ticket that is no string fails with a clear error', async () => {
  const { join } = await (await gatewayWorld()).leaf(7 as never);
  await expect(join()).rejects.toEqual(code('ERR_JOIN_FAILED', /must return a string/));
});

test.each<[string, () => unknown]>([
  ['a promise', async () => true],
  ['a rejected promise', () => Promise.reject(new Error('database is down'))],
  ['a string', () => 'no'],
  ['an array', () => []],
])('a policy that returns %s denies and is logged', async (_name, rule) => {
  const logger = recorder();
  const authorize = ({ ticket }: ConnectionRequest) => ({ policy: { [ticket]: rule } as LeafPolicy });
  const world = await gatewayWorld({ authorize }, { logger });
  const [blind, mute] = [await world.leaf('see'), await world.leaf('send')];
  for (const one of [blind, mute]) await one.join();
  expect(blind.leaf.members()).toEqual([blind.leaf.self]);
  await expect(world.h.within(mute.leaf.broadcast(chat, ''), 1000)).rejects.toEqual(code('ERR_REFUSED'));
  expect(JSON.stringify(logger.fields)).toContain('must return true or false synchronously');
});

const ROOMS: GatewayOptions = {
  authorize: ({ ticket }) => ({ tags: [ticket] }),
  policy: {
    see: (leaf, member) => !member.via || member.tags[0] === leaf.tags[0],
    send: (leaf) => leaf.tags[0] === 'red',
  },
};

test.each([0, 2000])('policy.see applies to a leaf that joins after a pause of %i ms', async (ms) => {
  const world = await gatewayWorld(ROOMS);
  const [red, blue] = [await world.leaf('red'), await world.leaf('blue')];
  for (const one of [red, blue]) await one.join();
  await world.h.clock.advance(500);
  world.pause(ms);
  const late = await world.leaf('blue');
  await late.join();
  expect(late.leaf.member(blue.leaf.id)).toBeDefined();
  expect(late.leaf.member(red.leaf.id)).toBeUndefined();
});

test('the policy gets the tags of the new connection, not the previous one', async () => {
  const id = uuidV7();
  const authorize = ({ ticket, metadata }: ConnectionRequest) => ({ tags: [ticket], ...(!metadata.other && { id }) });
  const world = await gatewayWorld({ ...ROOMS, authorize });
  const [red, first] = [await world.leaf('red', { metadata: { other: true } }), await world.leaf('red')];
  for (const one of [red, first]) await one.join();
  await world.h.clock.advance(1000);
  // The other gateway announces the move only after the client's first packet.
  const moved = await world.client({ id }, { ticket: 'blue', at: 1 });
  expect(moved.told).toContain(world.b.id);
  expect(moved.told).not.toContain(red.leaf.id);
  const payload = new Uint8Array([0xc0]);
  world.b.on('message', () => {});
  const { messagesDelivered } = world.b.stats();
  moved.say({ type: 'message', from: id, to: world.b.id, messageId: world.messageId(), messageType: 129, payload });
  await world.h.clock.advance(100);
  expect(world.b.stats()).toMatchObject({ leafNotAllowed: 1, messagesDelivered });
});

test('denies a message to an unknown member without calling policy.send', async () => {
  const recipients: unknown[] = [];
  const world = await gatewayWorld({ policy: { send: (_leaf, { to }) => recipients.push(to) > 0 } });
  const client = await world.client();
  const payload = new Uint8Array();
  client.say({ type: 'message', from: client.id, to: uuidV7(), messageId: 1n, messageType: 129, payload });
  await world.h.clock.advance(100);
  expect([recipients, world.a.stats().leafNotAllowed]).toEqual([[], 1]);
});

test('a leaf with a policy learns that a member was removed', async () => {
  const world = await gatewayWorld(ROOMS);
  const [one, other] = [await world.leaf('red'), await world.leaf('red')];
  for (const { join } of [one, other]) await join();
  await world.h.within(other.leaf.leave(), 2000);
  await world.h.clock.advance(500);
  expect(one.leaf.member(other.leaf.id)).toBeDefined();
  world.a.forget(other.leaf.id);
  await world.h.until(() => !one.leaf.member(other.leaf.id), 1000);
});

test('a leaf with another protocol version is refused', async () => {
  const w = await gatewayWorld();
  expect((await w.client({ protocolVersion: 2 })).bye).toContain('incompatible protocol version');
});

test('a full cluster refuses a leaf', async () => {
  const w = await gatewayWorld({}, { limits: { membersMax: 2 } });
  for (let at = 0; at < 2; at++) await (await w.leaf()).join();
  await w.h.clock.advance(1000);
  expect((await w.client()).bye).toContain('the cluster is full');
});
