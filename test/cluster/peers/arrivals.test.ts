/** What the application sees while a member's large metadata is on its way. */
import { expect, test, vi } from 'vitest';
import { ModuleHost } from '../../../src/cluster/module-host.js';
import { createGateway, type GatewayOptions } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createDataGroup } from '../../../src/modules/group/index.js';
import type { Core } from '../../../src/protocol/member.js';
import { type MemberRow, toRecord } from '../../../src/protocol/membership/row.js';
import { Harness } from '../../support/cluster-harness.js';
import { TRUSTING } from '../../support/trusting.js';

const note = defineMessage<unknown>('note');
const echo = defineRequest<number, number>('echo');
const metadata = { url: 'db://new', key: 'k'.repeat(2000) };

/** A new member, whose metadata `server` and its leaf cannot get until `unblock` is called. */
async function blocked(options: GatewayOptions = {}) {
  const h = new Harness();
  const [seed, server] = await h.pair();
  const url = 'wss://a/';
  const gateways = new Map([[url, await createGateway(server, { ...TRUSTING, url, ...options })]]);
  const leaf = await h.leaf(gateways);
  await h.within(leaf.join(), 1000);
  const member = await h.member({ tags: ['db'], metadata });
  const unblock = block(seed, member);
  const logs = [server, leaf].map((cluster) => logOf(cluster, member));
  await h.within(member.join(seed.address), 1000);
  await h.clock.advance(200);
  return { h, gateways, seed, server, leaf, member, logs, unblock };
}

/** Makes members ignore pulls. @returns a function that ends that. */
function block(...members: Cluster[]): () => void {
  const spies = members.map(({ shell }) => vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue());
  return () => {
    for (const spy of spies) spy.mockRestore();
  };
}

function logOf(cluster: Cluster, { id }: Cluster): string[] {
  const log: string[] = [];
  for (const type of ['joined', 'state', 'metadata', 'left', 'removed'] as const)
    cluster.on(type, ({ member }) => member.id === id && log.push(`${type} ${member.metadata.url}`));
  cluster.on(note, ({ from }) => log.push(`note ${from.metadata.url}`));
  cluster.handle(echo, ({ data }) => data);
  return log;
}

test('lists, groups and handlers wait for the metadata together', async () => {
  const { h, server, leaf, member, logs, unblock } = await blocked();
  const groups = [server, leaf].map((one) => createDataGroup(one, { tag: 'db', create: (db) => db.metadata.url }));
  const found = [server, leaf].map((one) => one.waitFor({ members: 1, tag: 'db' }));
  await member.broadcast(note, 1);
  const response = member.request(server.id, echo, 7);
  await h.clock.advance(300);
  expect(logs).toEqual([[], []]);
  for (const one of [server, leaf]) {
    expect(one.member(member.id)).toBeUndefined();
    expect(one.members()).toHaveLength(3);
  }
  unblock();
  expect(await h.within(response, 1500)).toBe(7);
  for (const [db] of await h.within(Promise.all(found), 500)) expect(db?.metadata.url).toBe('db://new');
  expect(groups.map((group) => group.get(member.id))).toEqual(['db://new', 'db://new']);
  for (const log of logs) expect(log).toEqual(['joined db://new', 'note db://new', 'metadata db://new']);
});

test('a hidden member can be called by its id', async () => {
  const { h, server, member } = await blocked();
  member.handle(echo, ({ data }) => data);
  expect(await h.within(server.request(member.id, echo, 1), 100)).toBe(1);
  expect(server.member(member.id)).toBeUndefined();
});

test('after 3 s a member appears without its metadata', async () => {
  const { h, server, member, logs, unblock } = await blocked();
  await member.broadcast(note, 1);
  const response = member.request(server.id, echo, 7);
  await h.clock.advance(2600);
  expect(logs).toEqual([[], []]);
  await h.clock.advance(500);
  expect(await response).toBe(7);
  for (const log of logs) expect(log).toEqual(['joined undefined', 'note undefined']);
  unblock();
  await h.until(() => logs.every((log) => log.at(-1) === 'metadata db://new'), 60_000);
});

test('a member that leaves during the wait joins first', async () => {
  const { h, member, logs } = await blocked();
  await member.broadcast(note, 1);
  await h.within(member.leave(), 2000);
  await h.clock.advance(3000);
  for (const log of logs) expect(log).toEqual(['joined undefined', 'note undefined', 'left undefined']);
});

test('join() waits for the members of the first list', async () => {
  const { h, gateways, server, member, unblock } = await blocked();
  const [other, leaf] = [await h.member(), await h.leaf(gateways)];
  const seen = [other.join(server.address).then(() => other), leaf.join().then(() => leaf)].map(
    async (joined) => (await joined).member(member.id)?.metadata,
  );
  await h.clock.advance(200);
  unblock();
  expect(await h.within(Promise.all(seen), 3000)).toEqual([metadata, metadata]);
});

test('a leaf waits for the exposed keys of a server', async () => {
  const { h, logs, unblock } = await blocked({ expose: [{ serverMetadata: ['url'] }] });
  unblock();
  await h.clock.advance(1500);
  expect(logs[1]).toEqual(['joined db://new', 'metadata db://new']);
});

test('a restarted member is listed as gone until it appears', async () => {
  const { h, seed, server, leaf, member, logs, unblock } = await blocked();
  unblock();
  await h.until(() => leaf.member(member.id) !== undefined, 2000);
  await h.within(member.leave(), 2000);
  await h.clock.advance(500);
  const next = await h.member({ id: member.id, metadata: { ...metadata, url: 'db://next' } });
  const unblockNext = block(seed, next);
  await h.within(next.join(seed.address), 1000);
  await h.clock.advance(300);
  for (const one of [server, leaf]) {
    expect(one.shell.member(member.id)?.state).toBe('alive');
    expect(one.member(member.id)?.state).toBe('leaving');
    expect(one.members({ state: 'alive' })).toHaveLength(3);
  }
  unblockNext();
  await h.clock.advance(2500);
  for (const log of logs) expect(log.slice(2)).toEqual(['left db://new', 'joined db://next', 'metadata db://next']);
});

test('too many waiting bytes end the wait early', async () => {
  const { h, member, logs } = await blocked();
  for (let i = 0; i < 34; i++) await h.within(member.broadcast(note, new Uint8Array(500_000)), 100);
  await h.clock.advance(100);
  expect(logs[0]).toEqual(['joined undefined', ...Array(34).fill('note undefined')]);
});

test('leave() first delivers the messages that wait', async () => {
  const { h, server, member, logs } = await blocked();
  await member.send(server.id, note, 1);
  await h.clock.advance(50);
  await h.within(server.leave(), 2000);
  expect(logs[0]).toEqual(['joined undefined', 'note undefined']);
});

test("messages that wait never reach a leaf's next login", async () => {
  const { h, leaf, member, logs } = await blocked();
  const gaps: unknown[] = [];
  leaf.on('gap', (gap) => gaps.push(gap));
  await member.broadcast(note, 1);
  await h.clock.advance(200);
  await h.within(leaf.reconnect(), 4000);
  expect(logs[1]).toEqual(['joined undefined']);
  expect(gaps).toHaveLength(1);
});

test('leave() first responds to the requests that wait', async () => {
  const { h, server, leaf, member } = await blocked();
  const responses = Promise.allSettled([server, leaf].map(({ id }) => member.request(id, echo, 7)));
  await h.clock.advance(50);
  await h.within(leaf.leave(), 2000);
  await h.within(server.leave(), 2000);
  expect(await h.within(responses, 100)).toEqual(Array(2).fill({ status: 'fulfilled', value: 7 }));
});

test('a message that arrives during leave() does not wait', async () => {
  const { h, server, member, logs } = await blocked();
  const host = new ModuleHost(server, { kind: 'slow' });
  host.onLeave(() => new Promise((resolve) => h.clock.schedule(500, resolve)));
  const left = server.leave();
  await h.clock.advance(50);
  await member.send(server.id, note, 1);
  await h.clock.advance(50);
  expect(logs[0]).toEqual(['joined undefined', 'note undefined']);
  await h.within(left, 2000);
});

test('messages that wait for a guest never reach the user', async () => {
  let user = '';
  const { h, gateways, leaf, member, logs } = await blocked({ authorize: () => !user || { user } });
  await member.send(leaf.id, note, 1);
  await h.clock.advance(100);
  user = 'ben';
  for (const gateway of gateways.values()) void gateway.disconnect(leaf.self);
  await h.until(() => leaf.self.user === 'ben', 2000);
  expect(logs[1]).toEqual([]);
  await h.clock.advance(4000);
  expect(logs[1]).toEqual(['joined undefined']);
});

/** A member that `server` has seen die, and that a state update revives. */
async function revived() {
  const { h, seed, server, member, logs, unblock } = await blocked();
  unblock();
  await h.clock.advance(5000);
  const { members } = server.shell.core as Core;
  const own = (member.shell.core as Core).members;
  const former = toRecord(own.self, true);
  const log = logs[0] as string[];
  members.mergeState(members.get(member.id) as MemberRow, former.incarnation, 'dead', server.id, true);
  own.renewSelf('alive');
  members.applyOpinion({ id: member.id, state: 'alive', incarnation: own.self.incarnation }, seed.id);
  log.length = 0;
  return { h, seed, members, own, former, log };
}

test('a fetch of unchanged metadata causes no event', async () => {
  const { h, log } = await revived();
  await h.clock.advance(2000);
  expect(log).toEqual(['state db://new', 'joined db://new']);
});

test('an outdated record does not end the wait', async () => {
  const { h, seed, members, own, former, log } = await revived();
  own.updateSelf({ metadata: { ...metadata, url: 'db://next' } });
  members.merge(former, seed.id);
  expect(members.get(former.id)?.version).toBe(0n);
  await h.clock.advance(2000);
  expect(log).toContain('joined db://next');
});
