/** When a gateway's member leaves, its leaves first move to another gateway, even behind one URL. */
import { expect, test } from 'vitest';
import { createGateway } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage } from '../../src/index.js';
import { Harness } from '../support/cluster-harness.js';
import { TRUSTING } from '../support/trusting.js';

const chat = defineMessage<number>(129);
const URL = 'wss://balancer.example/';

async function behindOneUrl(h: Harness) {
  const members = await h.members(3);
  const [one, two] = await Promise.all(
    members.slice(0, 2).map((member) => createGateway(member, { ...TRUSTING, url: URL })),
  );
  if (!one || !two) throw new Error('no gateways');
  const balancer = new Map([[URL, one]]);
  const leaf = await h.leaf(balancer);
  await h.within(leaf.join(), 5000);
  const seen: string[] = [];
  leaf.on('state', ({ member }) => seen.push(`${member.id === leaf.id ? 'leaf' : 'member'} ${member.state}`));
  leaf.on('resumed', () => seen.push('resumed'));
  return { members: members as [Cluster, Cluster, Cluster], two, balancer, leaf, seen };
}

test('a leaf behind a load balancer moves without losing messages', async () => {
  const h = new Harness();
  const { members, two, balancer, leaf, seen } = await behindOneUrl(h);
  const heard: number[] = [];
  leaf.on(chat, ({ data }) => heard.push(data));
  // The balancer sends nobody to a gateway that is about to leave.
  balancer.set(URL, two);
  let left = false;
  const leaving = members[0].leave().then(() => (left = true));
  let sent = 0;
  while (!left) {
    members[2].broadcast(chat, sent++);
    await h.clock.advance(50);
    if (sent > 200) throw new Error('the gateway does not leave');
  }
  await leaving;
  await h.clock.advance(500);
  expect(leaf.self.via).toBe(members[1].id);
  expect(heard).toEqual(Array.from({ length: sent }, (_, n) => n));
  expect(seen).toEqual([]);
});

test('the last gateway leaves without waiting for its leaves', async () => {
  const h = new Harness();
  const { members, two, leaf, seen } = await behindOneUrl(h);
  await h.within(two.close(), 100);
  const atMs = h.clock.now();
  await h.within(members[0].leave(), 2000);
  expect(h.clock.now() - atMs).toBeLessThan(1000);
  expect(seen).toEqual(['leaf suspect']);
  expect(leaf.stats().attachedNow).toBe(0);
});
