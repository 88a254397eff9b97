/** One user with several tabs and devices: each is a separate member with the same `user`. */
import { expect, test } from 'vitest';
import { createGateway } from '../../src/gateway/gateway.js';
import { defineMessage } from '../../src/index.js';
import { alone, recorder } from '../support/cluster-harness.js';

const chat = defineMessage<string>(129);

test('each tab is a member, and only authorize sets its user', async () => {
  const [h, member] = await alone();
  const authorize = ({ ticket }: { ticket: string }) => (ticket ? { user: ticket } : true);
  const gateways = new Map([['wss://a/', await createGateway(member, { expose: '*', url: 'wss://a/', authorize })]]);
  const tickets = ['ada', 'ada', 'ben', ''];
  const tabs = await Promise.all(
    tickets.map((ticket, at) =>
      h.leaf(gateways, { tags: at === 3 ? ['user=ada', 'page'] : ['page'] }, async () => ticket),
    ),
  );
  for (const tab of tabs) await h.within(tab.join(), 5000);
  await h.until(() => tabs.every((tab) => tab.members().length === 5), 5000);
  const usersAt = (one: typeof member) => tabs.map(({ id }) => one.member(id)?.user);
  expect(new Set(tabs.map(({ id }) => id)).size).toBe(4);
  for (const one of [member, ...tabs]) expect(usersAt(one)).toEqual(['ada', 'ada', 'ben', undefined]);

  const heard: number[] = [];
  tabs.forEach((tab, at) => {
    tab.on(chat, () => heard.push(at));
  });
  member.broadcast(chat, 'to Ada, wherever she is', { tag: 'user=ada' });
  await h.clock.advance(1000);
  expect(heard).toEqual([0, 1]);
});

test('giving two tabs one id logs a warning with the fix', async () => {
  const logger = recorder();
  const [h, member] = await alone({ logger });
  const id = '0190f0a0-0000-7000-8000-00000000000a';
  const gateways = new Map([
    ['wss://a/', await createGateway(member, { expose: '*', url: 'wss://a/', authorize: () => ({ id }) })],
  ]);
  const pages = [recorder(), recorder()];
  const one = await h.leaf(gateways, { logger: pages[0], seed: 1_234_567_890 });
  await h.within(one.join(), 5000);
  expect(member.stats().leafIdsTaken).toBe(0);
  const two = await h.leaf(gateways, { logger: pages[1], seed: 1_345_678_901 });
  await h.within(two.join(), 5000);
  await h.clock.advance(1000);
  expect(member.stats().leafIdsTaken).toBe(1);
  expect(JSON.stringify(logger.fields)).toContain('return user instead of id');
  expect(pages[0]?.lines.join('\n')).toMatch(
    /warn: .*another connection took over this id.* return user instead of id/,
  );
});

test('authorize can still set the user with a tag', async () => {
  const [h, member] = await alone();
  const authorize = () => ({ tags: ['page', 'user=ada'] });
  const leaf = await h.leafAt(member, { authorize });
  expect(member.member(leaf.id)).toMatchObject({ tags: ['page', 'user=ada'], user: 'ada' });
});
