/** The replica set for `acks: 'majority'`. Dead members count until they are known to be gone permanently. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { ReplicaSet } from '../../../src/modules/store/replica-set.js';
import type { Store, StoredChange } from '../../../src/modules/store/store.js';
import { Harness } from '../../support/cluster-harness.js';
import { TRUSTING } from '../../support/trusting.js';
import { closeStores, storeOn } from './open-stores.js';

closeStores();

/** Members that each keep a store, and have compared. */
async function group(count: number, timing = {}) {
  const h = new Harness();
  const members = await h.members(count, () => ({ timing }));
  const stores: Store[] = [];
  for (const member of members) stores.push(await storeOn(h, member));
  await h.clock.advance(15_000);
  return { h, members, stores };
}

/** What comes of a write that a majority is to have. */
async function outcome(h: Harness, store: Store | undefined, acks: number | 'majority' = 'majority'): Promise<string> {
  const written = (store as Store).set('k', 1, { acks, timeoutMs: 3000 });
  return h.within(
    written.then(
      () => 'written',
      ({ message }) => message,
    ),
    4000,
  );
}

/** Ends members as a crash does. */
async function crash(h: Harness, members: readonly (Cluster | undefined)[]): Promise<void> {
  for (const member of members) await member?.close();
  await h.clock.advance(20_000);
}

test('a member that left does not count', async () => {
  const { h, members, stores } = await group(4);
  const [m0, ...others] = members;
  for (const member of others) await h.within(member.leave(), 1000);
  expect(await outcome(h, stores[0])).toBe('written');
  await h.clock.advance(60_000);
  // The cluster takes them for dead by now.
  expect(m0?.members().filter(({ state }) => state === 'dead')).toHaveLength(3);
  expect(await outcome(h, stores[0])).toBe('written');
});

test('a cut-off replica learns who has left meanwhile', async () => {
  const h = new Harness();
  let isCut = false;
  const members = await h.members(5, (index) => {
    const inner = h.network.transport({ address: `m${index}` });
    const send: typeof inner.send = async (to, ...rest) => {
      if (!isCut || (index === 0) === (to === 'm0')) await inner.send(to, ...rest);
    };
    return { transport: { ...inner, send } };
  });
  const stores: Store[] = [];
  for (const member of members) stores.push(await storeOn(h, member));
  await h.clock.advance(15_000);
  isCut = true;
  await h.clock.advance(60_000);
  for (const member of members.slice(2)) await h.within(member.leave(), 30_000);
  await h.clock.advance(60_000);
  expect(await outcome(h, stores[0])).toMatch(/^0 of 2 /);
  isCut = false;
  await h.clock.advance(60_000);
  expect(await outcome(h, stores[0])).toBe('written');
  // The one that stayed still counts.
  await crash(h, [members[1]]);
  expect(await outcome(h, stores[0])).toMatch(/^0 of 1 .*; 1 dead or unreachable/);
});

test('a crashed member counts, even when no longer listed', async () => {
  const { h, members, stores } = await group(4, { tombstoneMs: 60_000 });
  await crash(h, members.slice(2));
  const why =
    /^1 of 2 members confirmed the write in time; .*; 2 dead or unreachable members count toward the majority until "isogossip forget ID" or store\.forget\(\) removes them: /;
  expect(await outcome(h, stores[0])).toMatch(why);
  await h.clock.advance(120_000);
  expect(members[0]?.members()).toHaveLength(2);
  expect(await outcome(h, stores[0])).toMatch(why);
  const late = await storeOn(h, await h.member({ join: ['m0'] }));
  await h.clock.advance(15_000);
  // Of five three are there.
  expect(await outcome(h, late)).toBe('written');
  await crash(h, [members[1]]);
  expect(await outcome(h, late)).toMatch(/^1 of 2 .*; 3 dead or unreachable/);
});

test('a crashed member counts until an operator forgets it', async () => {
  const { h, members, stores } = await group(5, { tombstoneMs: 60_000 });
  const [m0, , , m3, m4] = members as [Cluster, Cluster, Cluster, Cluster, Cluster];
  await crash(h, members.slice(2));
  for (const store of stores.slice(0, 2)) expect(await outcome(h, store)).toMatch(/^1 of 2 /);
  m0.forget(m4.id);
  await h.clock.advance(30_000);
  // Of four two are no majority.
  for (const store of stores.slice(0, 2)) expect(await outcome(h, store)).toMatch(/^1 of 2 /);
  await h.clock.advance(60_000);
  expect(m0.member(m3.id)).toBe(undefined);
  stores[0]?.forget(m3.id);
  await h.clock.advance(30_000);
  for (const store of stores.slice(0, 2)) expect(await outcome(h, store)).toBe('written');
});

test('a successor at its address replaces a crashed member', async () => {
  const { h, members, stores } = await group(3);
  await crash(h, members.slice(1));
  expect(await outcome(h, stores[0])).toMatch(/^0 of 1 .*; 2 dead or unreachable/);
  for (let times = 0; times < 3; times++) {
    const next = await h.member({ transport: h.network.transport({ address: 'm2' }), join: ['m0'] });
    await storeOn(h, next);
    await h.clock.advance(15_000);
    expect(await outcome(h, stores[0])).toBe('written');
    await crash(h, [next]);
  }
});

test('a successor with its disk replaces a crashed member', async () => {
  const { h, stores } = await group(1);
  const kept: StoredChange[] = [];
  const storage = {
    open: async () => [...kept],
    save: async (change: StoredChange) => void kept.push(change),
    close: async () => {},
  };
  for (let times = 0; times < 4; times++) {
    const next = await h.member({ join: ['m0'] });
    await storeOn(h, next, { storage });
    await h.clock.advance(15_000);
    expect(await outcome(h, stores[0])).toBe('written');
    await crash(h, [next]);
  }
});

test('a successor may arrive before the crash is detected', () => {
  const replicaSet = new ReplicaSet();
  const look = (alive: string[], all: string[]) =>
    replicaSet.look({ alive, all, full: all, ended: new Map() }, () => false);
  look(['a', 'b'], ['a', 'b']);
  replicaSet.remove('b', 'c');
  expect([...replicaSet.voters()]).toEqual(['a', 'b']);
  look(['a', 'c'], ['a', 'b', 'c']);
  expect([...replicaSet.voters()]).toEqual(['a', 'c']);
  look(['a'], ['a', 'c']);
  expect(replicaSet.missing()).toEqual(['c']);
});

test('a member still connecting is no majority alone', async () => {
  const h = new Harness();
  const alone = await storeOn(h, await h.member({ join: ['nobody'] }));
  await h.clock.advance(20_000);
  expect(await outcome(h, alone)).toMatch(/^no other member responded in time/);
});

test('leaves count only if no full member does', async () => {
  for (const keeps of [true, false]) {
    const h = new Harness();
    const members = await h.members(2);
    const [first] = members as [Cluster, Cluster];
    const gateways = new Map([['wss://a/', await createGateway(first, { ...TRUSTING, url: 'wss://a/' })]]);
    for (const member of keeps ? members : []) await storeOn(h, member);
    const leaves: Store[] = [];
    for (let i = 0; i < 5; i++) {
      const leaf = await h.leaf(gateways);
      await h.within(leaf.join(), 5000);
      leaves.push(await storeOn(h, leaf));
    }
    await h.clock.advance(30_000);
    expect(await outcome(h, leaves[0])).toBe('written');
    for (const leaf of leaves.slice(1)) await leaf.close();
    await h.clock.advance(1000);
    expect(await outcome(h, leaves[0])).toMatch(keeps ? 'written' : /^0 of 3 /);
  }
});

test.each([
  { join: ['m0', 'm1', 'm2'], majority: /^written$/ },
  { join: ['m0', 'm2'], majority: /^no other member responded in time/ },
])('a replica that restarts alone with seeds $join cannot meet acks: 1', async ({ join, majority }) => {
  const h = new Harness();
  const kept: StoredChange[] = [];
  const storage = {
    open: async () => [...kept],
    save: async (change: StoredChange) => void kept.push(change),
    close: async () => {},
  };
  const members = await h.members(3);
  for (const [i, member] of members.entries()) await storeOn(h, member, i === 1 ? { storage } : {});
  await h.clock.advance(15_000);
  await crash(h, members);
  const restart = (address: string) => h.member({ transport: h.network.transport({ address }), join });
  const store = await storeOn(h, await restart('m1'), { storage });
  await h.clock.advance(20_000);
  // The documented limit: with itself as a seed, it is the first member of a new cluster.
  expect(await outcome(h, store)).toMatch(majority);
  expect(await outcome(h, store, 1)).toMatch(/^0 of 1 /);
  await storeOn(h, await restart('m2'));
  await h.clock.advance(60_000);
  expect([await outcome(h, store), await outcome(h, store, 1)]).toEqual(['written', 'written']);
});

test('a first member that starts connecting again is no majority alone', async () => {
  const h = new Harness();
  const member = await h.member();
  const store = await storeOn(h, member);
  expect(await outcome(h, store)).toBe('written');
  await expect(h.within(member.join('m1'), 20_000)).rejects.toThrow();
  expect(member.status).toBe('connecting');
  expect(await outcome(h, store)).toMatch(/^no other member responded in time/);
  await storeOn(h, await h.member());
  await h.clock.advance(60_000);
  expect(await outcome(h, store)).toBe('written');
});

test('a restarted replica that its seeds reject is no majority alone', async () => {
  const { h, members } = await group(3);
  await crash(h, [members[1]]);
  const transport = h.network.transport({ address: 'm1' });
  const member = await h.member({ transport, clusterName: 'other' });
  const store = await storeOn(h, member);
  await h.within(member.join(['m1', 'm0', 'm2']), 10_000);
  await h.clock.advance(1000);
  expect(await outcome(h, store)).toMatch(/^no other member responded in time/);
});
