/** A leaf without `clusterName` takes its first gateway's, and keeps it. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway } from '../../src/gateway/gateway.js';
import type { ClusterOptions } from '../../src/index.js';
import { Harness } from '../support/cluster-harness.js';
import { TRUSTING } from '../support/trusting.js';

type Named = Pick<ClusterOptions, 'clusterName' | 'acceptUnnamed'>;
const [shop, other, none] = [{ clusterName: 'shop' }, { clusterName: 'other' }, {}];
const mixed = { ...shop, acceptUnnamed: true };

/** @returns for each server in turn, `admitted` or why it refused the leaf. */
async function visit(servers: Named[], own: Named = {}) {
  const h = new Harness();
  let gateway: Gateway;
  const balancer = { accept: (socket, info) => gateway.accept(socket, info) } as Gateway;
  let leaf: Awaited<ReturnType<Harness['leaf']>> | undefined;
  const results: string[] = [];
  for (const options of servers) {
    const member = await h.member(options);
    gateway = await createGateway(member, { ...TRUSTING, url: 'wss://balancer/' });
    leaf ??= await h.leaf(new Map([['wss://balancer/', balancer]]), own);
    const joined = results.length ? leaf.reconnect() : leaf.join();
    results.push(
      await h.within(
        joined.then(() => 'admitted', String),
        5000,
      ),
    );
    expect(member.member(leaf.id) !== undefined).toBe(results.at(-1) === 'admitted');
  }
  return results;
}

const refused = (text: string) => expect.stringContaining(text);

test('a leaf keeps the name of its first gateway', async () => {
  expect(await visit([shop, other, none, shop])).toEqual([
    'admitted',
    refused('"other" does not accept members of cluster "shop"'),
    refused('"shop" does not accept members without'),
    'admitted',
  ]);
});

test('only the first connection is unchecked', async () => {
  expect(await visit([none, shop])).toEqual(['admitted', refused('"shop" does not accept members without')]);
});

test('a leaf with a wrong name is refused', async () => {
  expect(await visit([shop], other)).toEqual([refused('"shop" does not accept members of cluster "other"')]);
});

test('an open tab survives adding and removing a name', async () => {
  expect(await visit([none, mixed, none, mixed, shop, mixed, none])).toEqual(Array(7).fill('admitted'));
});

test("a leaf's own name does not take over acceptUnnamed", async () => {
  expect(await visit([mixed, none], shop)).toEqual(['admitted', refused('without a clusterName')]);
});
