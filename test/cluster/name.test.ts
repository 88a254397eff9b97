/** Cluster names keep reachable clusters apart, even when addresses or ids are reused. */
import { expect, test } from 'vitest';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import { Harness } from '../support/cluster-harness.js';

/** Starts members that are identified by their address. */
function createNetwork() {
  const harness = new Harness();
  const start = (address: string, options: Partial<ClusterOptions> = {}) =>
    harness.member({ transport: harness.network.transport({ address }), ...options });
  const joins = (member: Cluster, address: string) => harness.within(member.join(address), 10_000);
  return { harness, start, joins };
}

/** The addresses of the members that a member considers alive, including itself. */
const alive = (cluster: Cluster) =>
  cluster
    .members()
    .filter(({ state }) => state === 'alive')
    .map(({ address }) => address)
    .sort();
const refusal = (work: Promise<unknown>) => work.then(String, ({ code, message }) => `${code}: ${message}`);
const named = (clusterName: string) => ({ clusterName });
const introduced = (clusterName: string) => ({ clusterName, acceptUnnamed: true });

test('a name refuses every other name, and members without one', async () => {
  const { start, joins } = createNetwork();
  const [shop, shop2, mail] = [
    await start('s', named('shop')),
    await start('s2', named('shop')),
    await start('m', named('mail')),
  ];
  const none = await start('n');
  expect(await joins(shop2, 's')).toBe(1);
  const code = 'ERR_JOIN_REJECTED';
  expect(await refusal(joins(mail, 's'))).toBe(`${code}: cluster "shop" does not accept members of cluster "mail"`);
  expect(await refusal(joins(shop, 'm'))).toBe(`${code}: cluster "mail" does not accept members of cluster "shop"`);
  expect(await refusal(joins(none, 's'))).toBe(`${code}: cluster "shop" does not accept members without a clusterName`);
  expect(await refusal(joins(shop, 'n'))).toBe(`${code}: cluster "shop" does not accept members without a clusterName`);
  expect([shop, mail, none].map((one) => one.members().map(({ address }) => address))).toEqual([
    ['s', 's2'],
    ['m'],
    ['n'],
  ]);
});

test('a member restarted in another cluster leaves the former one', async () => {
  const { harness, start, joins } = createNetwork();
  const all = [await start('a', named('shop')), await start('b', named('shop')), await start('c', named('shop'))];
  for (const one of all.slice(1)) await joins(one, 'a');
  const [a, b, c] = all as [Cluster, Cluster, Cluster];
  await harness.clock.advance(1000);
  await c.close();
  const mail = await start('m', named('mail'));
  const moved = await start('c', { ...named('mail'), id: c.id });
  await joins(moved, 'm');
  await harness.clock.advance(60_000);
  expect([a, b, mail, moved].map(alive)).toEqual([
    ['a', 'b'],
    ['a', 'b'],
    ['c', 'm'],
    ['c', 'm'],
  ]);
  // And back.
  await moved.leave();
  const back = await start('c', { ...named('shop'), id: c.id });
  await joins(back, 'b');
  await harness.clock.advance(60_000);
  expect([a, b, back, mail].map(alive)).toEqual([['a', 'b', 'c'], ['a', 'b', 'c'], ['a', 'b', 'c'], ['m']]);
});

test('a name is introduced member by member', async () => {
  const { harness, start, joins } = createNetwork();
  const places = ['a', 'b', 'c', 'd'];
  const members: Cluster[] = [];
  for (const place of places) {
    members.push(await start(place));
    if (place !== 'a') await joins(members.at(-1) as Cluster, 'a');
  }
  for (const options of [introduced('shop'), named('shop')]) {
    for (const [i, place] of places.entries()) {
      const { id } = members[i] as Cluster;
      await members[i]?.close();
      members[i] = await start(place, { ...options, id });
      await joins(members[i] as Cluster, places[(i + 1) % places.length] as string);
      await harness.clock.advance(5000);
      expect(members.map(alive)).toEqual(places.map(() => places));
    }
  }
  expect(members.map((one) => one.members().length)).toEqual([4, 4, 4, 4]);
  expect(await refusal(joins(await start('stranger'), 'a'))).toMatch('does not accept members without a clusterName');
});

test('an unnamed member does not merge two named clusters', async () => {
  const { harness, start, joins } = createNetwork();
  const members = [
    await start('s', introduced('shop')),
    await start('s2', introduced('shop')),
    await start('m', introduced('mail')),
    await start('m2', introduced('mail')),
  ];
  const none = await start('n');
  await joins(members[1] as Cluster, 's');
  await joins(members[3] as Cluster, 'm');
  await joins(none, 's');
  await joins(none, 'm');
  await harness.clock.advance(120_000);
  expect(alive(none)).toEqual(['m', 'm2', 'n', 's', 's2']);
  expect(members.map(alive)).toEqual([
    ['n', 's', 's2'],
    ['n', 's', 's2'],
    ['m', 'm2', 'n'],
    ['m', 'm2', 'n'],
  ]);
});
