/** The member lists of leaves under `policy.see`, and the work that they cause. */
import { expect, test } from 'vitest';
import type { ConnectionRequest } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, type Member } from '../../src/index.js';
import { KnownMembers } from '../../src/protocol/leaf-host/known-members.js';
import { Random } from '../../src/protocol/random.js';
import { gatewayWorld } from './world.js';

const chat = defineMessage<string>('chat');

test('each leaf lists its current room while all change rooms', async () => {
  const see = (leaf: Member, member: Member) => !member.via || member.metadata.room === leaf.metadata.room;
  const { h, gateways, leaf: start } = await gatewayWorld({ policy: { see } });
  const leaves: Cluster[] = [];
  for (let i = 0; i < 10; i++) {
    const { leaf, link, join } = await start('', { metadata: { room: 0 } });
    link.to = gateways[i % 2];
    await join();
    leaves.push(leaf);
  }
  const random = new Random(1);
  for (let round = 0; round < 10; round++) {
    for (const leaf of leaves) if (random.unit() < 0.4) leaf.setMetadata({ room: Math.floor(random.unit() * 3) });
    await h.clock.advance(1500);
    for (const leaf of leaves) {
      const room = leaves.filter(({ self }) => self.metadata.room === leaf.self.metadata.room);
      const listed = leaf.members().filter(({ via }) => via);
      expect(new Set(listed.map(({ id }) => id))).toEqual(new Set(room.map(({ id }) => id)));
    }
  }
});

test('messages arrive from a member that becomes visible', async () => {
  let isShown = false;
  const { h, b, leaf: start } = await gatewayWorld({ policy: { see: (_, { id }) => isShown || id !== b.id } });
  const { leaf, join } = await start();
  await join();
  const heard: string[] = [];
  leaf.on(chat, ({ data }) => heard.push(data));
  isShown = true;
  await b.broadcast(chat, 'hello');
  await h.clock.advance(500);
  expect(heard).toEqual(['hello']);
});

test('the policy is never asked about leaves of other tags', async () => {
  const strangers: Member[] = [];
  const see = (leaf: Member, member: Member) => {
    if (member.via ? member.tags[0] !== leaf.tags[0] : isBroadcasting && leaf.tags[0] !== 'red') strangers.push(leaf);
    return true;
  };
  let isBroadcasting = false;
  const authorize = ({ ticket }: ConnectionRequest) => ({ tags: [ticket] });
  const { h, b, client } = await gatewayWorld({ authorize, expose: [chat, { leaves: 'same-tag' }], policy: { see } });
  const tabs = [];
  for (const ticket of ['red', 'blue', 'red', 'blue']) tabs.push(await client({}, { ticket }));
  isBroadcasting = true;
  await b.broadcast(chat, 'hello', { tag: 'red' });
  await h.clock.advance(200);
  expect(tabs.map(({ got }) => got.some(({ type }) => type === 'broadcast'))).toEqual([true, false, true, false]);
  expect(strangers).toEqual([]);
});

test('known members behave like a set for each leaf', () => {
  const known = new KnownMembers<number>();
  const sets = [new Set<string>(), new Set<string>(), new Set<string>()];
  const random = new Random(2);
  for (let step = 0; step < 3000; step++) {
    const [leaf, id, choice] = [step % 3, `m${Math.floor(random.unit() * 150)}`, random.unit()];
    const set = sets[leaf] as Set<string>;
    const action = choice < 0.6 ? 'add' : choice < 0.995 ? 'delete' : 'clear';
    known[action](leaf, id);
    set[action](id);
    expect(known.of(leaf).sort().join()).toBe([...set].sort().join());
  }
});
