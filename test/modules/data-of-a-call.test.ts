/** A call sends the data that it was given, also if the caller changes it and the call sends later or again. */
import { expect, test, vi } from 'vitest';
import { clientStreams, defineStream } from '../../src/client/index.js';
import { ModuleCall } from '../../src/cluster/module-host.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import type { Cluster } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { GroupRequests } from '../../src/modules/group/requests.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { openLeaf } from '../client/both-kinds.js';
import { ask, chat, clientWorld, range } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import { fleet, work } from './group/fleet.js';

const echo = defineStream<unknown, unknown>('echo');
const original = () => ({ lines: [1, 2], bytes: Uint8Array.of(3, 4) });

/** Makes a call, and changes its data at once. */
function reusing<T>(call: (data: unknown) => T): T {
  const data = original();
  const result = call(data);
  data.lines.length = 0;
  data.bytes.fill(0);
  return result;
}

test('requestAny encodes once for all its attempts', async () => {
  const codec = { ...msgpack() };
  const { h, group, workers } = await fleet(3, { codec });
  workers[0].handle(work, ({ data }) => data);
  const encode = vi.spyOn(codec, 'encode');
  const calls = range(3).map(() => reusing((data) => group.requestAny(work, data)));
  expect(await h.within(Promise.all(calls), 0)).toEqual(range(3).map(original));
  expect(group.stats().askedAgain).toBeGreaterThan(1);
  expect(encode).toHaveBeenCalledTimes(3);
});

test('group.request keeps its data beyond the pool', async () => {
  const { h, api, workers } = await fleet(1);
  workers[0].handle(work, ({ data }) => data);
  const requests = new GroupRequests(api, new Map(), { isExpected: false, wait: async () => {} });
  const members = range(300).map(() => workers[0].self);
  const results = reusing((data) =>
    requests.all(members, new ModuleCall(api, work, data, { kind: 'role', tag: '' }), {}),
  );
  expect((await h.within(results, 1000)).map(({ response }) => response)).toEqual(range(300).map(original));
});

test('group.request without members encodes nothing', async () => {
  const { group } = await fleet(0);
  expect(await group.request(work, Symbol())).toEqual([]);
  await expect(group.requestAny(work, Symbol())).rejects.toEqual(code('ERR_CODEC'));
});

/** A server that records all data that it receives. */
async function recording(gateway: GatewayInput = { expose: [ask, chat, echo, { leaves: 'none' }] }) {
  const w = await clientWorld(1, gateway, { tags: ['worker'] });
  const { cluster, channels } = w.servers[0];
  const seen: unknown[] = [];
  const record = ({ data }: { data: unknown }) => void seen.push(data);
  cluster.on(chat, record);
  (await w.wait(channels.subscribe('room'))).on(chat, record);
  createRing(cluster, { tag: 'worker' });
  createStreams(cluster).handle(echo, async function* (request) {
    yield record(request);
  });
  // Late, so that requests are sent again.
  w.h.clock.schedule(100, () => cluster.handle(ask, record));
  const expectOriginal = async (call: (data: unknown) => Promise<unknown>) => {
    await w.wait(reusing(call));
    await w.h.clock.advance(1000);
    expect(seen).toEqual([original()]);
  };
  return { w, cluster, channels, record, expectOriginal };
}

const tag = 'worker';
const MEMBER_CALLS: Record<string, (member: Cluster, data: unknown) => Promise<unknown>> = {
  requestAny: (member, data) => createGroup(member, { tag }).requestAny(ask, data, { waitMs: 1000 }),
  'group.broadcast': (member, data) => createGroup(member, { tag }).broadcast(chat, data),
  'group.broadcast with where': (member, data) => createGroup(member, { tag, where: {} }).broadcast(chat, data),
  'ring.request': (member, data) => createRing(member, { tag }).request('key', ask, data),
  publish: (member, data) => createChannels(member).publish('room', chat, data),
};

test.each(Object.entries(MEMBER_CALLS))('%s keeps its data at a joining server', async (name, call) => {
  const { w, cluster, expectOriginal } = await recording();
  const member = await w.h.member({ join: cluster.address });
  // A hub does not keep a message for servers that it has not met.
  if (name === 'publish') await w.wait(createChannels(member).subscribe('room'));
  await expectOriginal((data) => call(member, data));
});

test.each(Object.entries(MEMBER_CALLS))('%s keeps its data at a new leaf', async (name, call) => {
  // With `expose`, a leaf may not send messages.
  const { w, expectOriginal } = await recording(name.includes('broadcast') ? { expose: '*' } : undefined);
  const { leaf } = await openLeaf(w, () => new Promise((resolve) => w.h.clock.schedule(50, () => resolve('ada'))));
  await expectOriginal((data) => call(leaf, data));
});

test.each(['server', 'other server', 'leaf', 'client'])('a stream of a %s keeps its data', async (kind) => {
  const { w, cluster, expectOriginal } = await recording();
  const member =
    kind === 'leaf' ? (await w.leaf('ada')).leaf : kind === 'server' ? cluster : (await w.addServer()).cluster;
  const streams = kind === 'client' ? clientStreams(w.client('ada')) : createStreams(member);
  const options = { id: 'one', ...(kind === 'other server' && { member: cluster.id }) };
  await expectOriginal((data) => streams.open(echo, data, options));
});

test('a stream keeps a chunk that its handler reuses', async () => {
  const { h, api } = await fleet(0);
  const streams = createStreams(api);
  streams.handle(echo, async function* () {
    const chunk = new Uint8Array(1);
    for (const byte of [1, 2]) yield chunk.fill(byte);
  });
  const chunks = await h.within(streams.open(echo, null, { id: 'one' }), 100);
  const seen: unknown[] = [];
  await h.within(chunks.pipeTo(new WritableStream({ write: (chunk) => void seen.push(chunk) })), 100);
  expect(seen).toEqual([Uint8Array.of(1), Uint8Array.of(2)]);
});

test.each(['request', 'publish'])("a new client's %s keeps its data", async (kind) => {
  const { w, expectOriginal } = await recording();
  await w.h.clock.advance(100);
  const client = w.client('ada');
  await expectOriginal((data) => (kind === 'request' ? client.request(ask, data) : client.publish('room', chat, data)));
});

test('sendToUser keeps its data for a resuming client', async () => {
  const { w, channels, record, expectOriginal } = await recording();
  const client = w.client('ada');
  client.on(chat, record);
  await w.wait(client.whenReady());
  client.route.socket.terminate();
  await expectOriginal((data) => channels.sendToUser('ada', chat, data));
});
