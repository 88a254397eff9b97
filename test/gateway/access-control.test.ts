/** `expiresAt` and `gateway.disconnect`. */
import { describe, expect, test } from 'vitest';
import { type Admission, type ConnectionRequest, createGateway } from '../../src/gateway/gateway.js';
import { defineMessage } from '../../src/index.js';
import { code } from '../support/cluster-harness.js';
import { gatewayWorld } from './world.js';

const chat = defineMessage<number>('chat');
const expose = [{ message: chat, direct: true }];
const byTicket = ({ ticket }: ConnectionRequest) => ({ user: ticket });

describe('disconnect', () => {
  test('ends all connections of a user at every gateway', async () => {
    const { h, a, gateways, client } = await gatewayWorld({ expose, authorize: byTicket });
    const tabs = [];
    for (const ticket of ['ada', 'bob']) for (const at of [0, 1]) tabs.push(await client({}, { ticket, at }));
    await h.within(gateways[0].disconnect({ user: 'ada' }), 100);
    await h.clock.advance(800);
    expect(tabs.map(({ bye }) => bye?.split(':')[0])).toEqual(['refused', 'refused', undefined, undefined]);
    expect(tabs.map(({ closed }) => closed !== undefined)).toEqual([true, true, false, false]);
    expect(tabs.map(({ id }) => a.member(id)?.state)).toEqual(['leaving', 'leaving', 'alive', 'alive']);
  });

  test('ends one connection by its id or member', async () => {
    const { h, a, gateways, client } = await gatewayWorld({ expose, authorize: () => ({ user: 'ada' }) });
    const [one, two, three] = [await client({}, { at: 1 }), await client(), await client()];
    await h.within(gateways[0].disconnect(one.id.toUpperCase()), 100);
    await h.within(gateways[0].disconnect(a.member(two.id) ?? ''), 100);
    expect([one, two, three].map(({ closed }) => closed !== undefined)).toEqual([true, true, false]);
  });

  test('names the gateways that did not confirm, and only those', async () => {
    const { h, b, gateways, client } = await gatewayWorld({ expose, authorize: byTicket });
    const [worker, former] = [await h.member(), await h.member()];
    for (const one of [worker, former]) await h.within(one.join('m0'), 5000);
    const closing = await createGateway(former, { authorize: () => true, url: 'wss://c/', expose });
    const tab = await client({}, { ticket: 'ada' });
    await h.within(closing.close(), 1000);
    await Promise.all([b.close(), worker.close()]);
    const error = await h.within(gateways[0].disconnect({ user: 'ada' }), 2100).catch((thrown) => thrown);
    expect(error).toEqual(code('ERR_UNREACHABLE', new RegExp(`disconnect: ${b.id} at m1 \\(\\w+\\)$`)));
    expect(tab.closed).toBeDefined();
  });

  test('cannot be requested by a leaf, even without expose', async () => {
    const { h, a, client, leaf: start } = await gatewayWorld({ authorize: byTicket });
    const victim = await client({}, { ticket: 'ada' });
    const { leaf, join } = await start('eve');
    await join();
    const control = { type: 123, schema: undefined, answerSchema: undefined };
    expect(await h.within(leaf.request(a.id, control, { user: 'ada' }), 500)).toBe(false);
    expect(victim.closed).toBeUndefined();
  });

  test.each(['ada', {}, { user: '' }, { user: 7 }, undefined])('rejects the argument %j', async (who) => {
    const { gateways } = await gatewayWorld({ expose });
    await expect(gateways[0].disconnect(who as never)).rejects.toEqual(code('ERR_OPTION', /\{ user/));
  });
});

describe('expiresAt', () => {
  async function expiring(expiresAt: (nowMs: number) => unknown) {
    const calls = { count: 0 };
    const authorize = (): Admission => {
      calls.count++;
      return { user: 'ada', expiresAt: expiresAt(world.h.clock.epochMs + world.h.clock.now()) as number };
    };
    const world = await gatewayWorld({ expose, authorize });
    return { ...world, calls };
  }

  test.each([0, 1])('a leaf renews at gateway %i without losing messages', async (at) => {
    const { h, b, gateways, calls, leaf: start } = await expiring((nowMs) => new Date(nowMs + 3000));
    const { leaf, link, join } = await start();
    await join();
    await h.clock.advance(300);
    const [down, up, statuses]: [number[], number[], string[]] = [[], [], []];
    leaf.on(chat, ({ data }) => down.push(data));
    b.on(chat, ({ data }) => up.push(data));
    leaf.on('status', ({ status }) => statuses.push(status));
    leaf.on('resumed', ({ type }) => statuses.push(type));
    b.on('state', ({ member }) => statuses.push(member.state));
    const numbers = Array.from({ length: 200 }, (_, n) => n);
    for (const n of numbers) {
      link.to = gateways[at && calls.count % 2];
      void (n % 2 ? b.broadcast(chat, n) : b.send(leaf.id, chat, n));
      void leaf.send(b.id, chat, n);
      await h.clock.advance(50);
    }
    await h.clock.advance(1000);
    expect(calls.count).toBeGreaterThan(4);
    expect([down.sort((x, y) => x - y), up, statuses]).toEqual([numbers, numbers, []]);
  });

  test('a fixed expiry causes only a few renewals', async () => {
    let endMs: number | undefined;
    const { h, calls, leaf: start } = await expiring((nowMs) => (endMs ??= nowMs + 40_000));
    const { leaf, join } = await start();
    await join();
    await h.clock.advance(39_000);
    expect([leaf.status, calls.count <= 8]).toEqual(['connected', true]);
    await h.clock.advance(2000);
    expect(leaf.status).not.toBe('connected');
  });
});
