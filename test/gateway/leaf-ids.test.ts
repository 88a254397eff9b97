/** A leaf keeps its id across connections, and no other leaf can take the id or its messages. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { code } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';
import { gatewayWorld } from './world.js';

const chat = defineMessage<string>(129);
const ID = '0190f0a0-0000-7000-8000-00000000000a';

describe.each([
  ['a generated id', {}],
  ['an id option', { id: ID }],
])('a leaf with %s and no crypto.subtle', (_name, options) => {
  /** A connected leaf, which all members know. */
  async function connected() {
    const subtle = vi.spyOn(crypto, 'subtle', 'get').mockReturnValue(undefined as never);
    onTestFinished(() => subtle.mockRestore());
    const world = await gatewayWorld();
    const { leaf, link, join } = await world.leaf('', options);
    await join();
    await world.h.clock.advance(1000);
    const reaches = (state: string) =>
      world.h.until(() => [world.a, world.b].every((one) => one.member(leaf.id)?.state === state), 15_000);
    const cut = (to?: number) => {
      link.to = to === undefined ? undefined : world.gateways[to];
      link.socket?.terminate();
    };
    return { ...world, leaf, link, reaches, cut };
  }

  test.each([0, 1])('reconnects to gateway %i within a second', async (at) => {
    const { h, a, b, leaf, cut } = await connected();
    cut(at);
    await h.clock.advance(1000);
    expect([leaf.status, leaf.self.via]).toEqual(['connected', [a, b][at]?.id]);
    expect([a, b].map((one) => one.stats().leavesRefused)).toEqual([0, 0]);
  });

  test.each(['alive', 'suspect'])('keeps its id from others while it is %s', async (state) => {
    const { leaf, client, reaches, cut } = await connected();
    if (state === 'suspect') cut();
    await reaches(state);
    // The last is the public hash of the secret.
    const hash = Uint8Array.from(Buffer.from(leaf.address.slice(-36).replaceAll('-', ''), 'hex'));
    for (const proof of [new Uint8Array(), new Uint8Array(16), hash]) {
      for (const at of [0, 1]) expect((await client({ id: leaf.id }, { at, proof })).bye).toContain('id is in use');
    }
  });

  test.each([0, 1])('does not leave its messages to a successor at gateway %i', async (at) => {
    const { h, a, leaf, client, reaches, cut } = await connected();
    cut();
    await reaches('suspect');
    await h.within(a.send(leaf.id, chat, 'private'), 100);
    await reaches('dead');
    const successor = await client({ id: leaf.id, via: a.id, version: 30_000n }, { at });
    await h.clock.advance(2000);
    expect(successor.welcome).toBe(leaf.id);
    expect(successor.got.filter(({ type }) => type === 'message')).toEqual([]);
  });

  test.each([0, 1])('gets its messages at gateway %i after being declared dead', async (at) => {
    const { h, a, leaf, link, gateways, reaches, cut } = await connected();
    const received: string[] = [];
    leaf.on(chat, ({ data }) => received.push(data));
    cut();
    await reaches('suspect');
    await h.within(a.send(leaf.id, chat, 'private'), 100);
    await reaches('dead');
    link.to = gateways[at];
    await h.until(() => received.length > 0, 20_000);
    expect(received).toEqual(['private']);
  });
});

test('an id is protected before the gateway has announced it', async () => {
  const world = await gatewayWorld();
  world.pause(2000);
  const id = uuidV7();
  const first = await world.client({ id });
  expect([first.welcome, world.a.member(id)]).toEqual([id, undefined]);
  expect((await world.client({ id })).bye).toContain('id is in use');
});

test('a restarted leaf gets its id soon after its predecessor dies', async () => {
  const world = await gatewayWorld();
  const crashed = await world.leaf('', { id: ID });
  await crashed.join();
  await world.h.clock.advance(1000);
  await crashed.leaf.close();
  // This seed makes the first random pause long.
  const { leaf, join } = await world.leaf('', { id: ID, seed: 1_234_567_890 });
  await expect(join()).rejects.toEqual(code('ERR_JOIN_REJECTED', /id is in use/));
  await world.h.until(() => leaf.status === 'connected', 12_000);
  expect(world.a.stats().leavesRefused).toBeGreaterThan(2);
});

test.each(['the same id', 'a new id'])('a page that omits its first user keeps it, with %s', async (kind) => {
  const authorize = ({ ticket }: { ticket: string }) => ({
    user: ticket,
    id: ticket === 'ben' && kind === 'a new id' ? uuidV7() : ID,
  });
  const w = await gatewayWorld({ authorize });
  await (await w.leaf('ada')).join();
  await w.h.clock.advance(1000);
  const ben = await w.client({ id: ID, via: w.a.id, version: 1000n }, { ticket: 'ben' });
  expect(ben.bye).toContain('another user');
});

test.each([
  ['ada', true],
  ['ben', false],
])('%s takes over a live id without repeating requests', async (user, isSameUser) => {
  const w = await gatewayWorld({ authorize: ({ ticket }) => ({ user: ticket, id: ID }) });
  const { send } = PairSocket.prototype;
  const delay = vi.spyOn(PairSocket.prototype, 'send').mockImplementation(function (this: PairSocket, data) {
    const copy = data.slice();
    w.h.clock.schedule(50, () => send.call(this, copy));
  });
  onTestFinished(() => delay.mockRestore());
  const job = defineRequest<number, void>('job');
  const open = async (ticket: string) => {
    const tab = await w.leaf(ticket);
    const [heard, ran] = [new Set<string>(), new Set<number>()];
    tab.leaf.on(chat, ({ data }) => heard.add(data));
    tab.leaf.handle(job, ({ data }) => void ran.add(data));
    return { ...tab, heard, ran };
  };
  const first = await open('ada');
  await first.join();
  await w.h.clock.advance(7000);
  const second = await open(user);
  second.link.to = w.gateways[1];
  for (let at = 0; at < 20; at++) {
    w.a.send(ID, chat, `${at}`).catch(() => {});
    w.a.request(ID, job, at).catch(() => {});
    await w.h.clock.advance(20);
  }
  await w.h.clock.advance(500);
  expect([first.ran.size > 0, second.ran.size > 0]).toEqual([true, true]);
  expect([...first.ran].filter((one) => second.ran.has(one))).toEqual([]);
  expect([...first.heard].some((one) => second.heard.has(one))).toBe(isSameUser);
});
