/** A new page takes the id of a leaf. Nothing that is for or from the former user is taken for the next one's. */
import { expect, test } from 'vitest';
import type { Member } from '../../src/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import { openLeaf } from '../client/both-kinds.js';
import { ask, chat, clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';

const KIOSK = '00000000-0000-4000-8000-000000000001';
const CHANGED = code('ERR_UNREACHABLE', /user .* has changed/);

/** A kiosk with a fixed id, and Cyd's leaf, both at the first server. */
async function start(first = 'ada') {
  const authorize = ({ ticket }: { ticket: string }) => {
    if (!ticket) return 'please log in';
    return { tags: ['tab'], ...(ticket !== 'guest' && { user: ticket }), ...(ticket !== 'cyd' && { id: KIOSK }) };
  };
  const w = await clientWorld(2, { expose: '*', authorize });
  const seen: string[] = [];
  let user = first;
  const open = async () => {
    const { leaf } = await openLeaf(w, async () => user, { id: KIOSK });
    leaf.on(chat, ({ data }) => seen.push(`${data}`));
    leaf.handle(ask, ({ data }) => seen.push(`${data}`));
    return leaf;
  };
  const page = { leaf: await open() };
  const cyd = await openLeaf(w, async () => 'cyd');
  await w.h.clock.advance(1000);
  cyd.leaf.on(chat, ({ data, from }) => seen.push(`${data} as ${from.user}`));
  /** Loads a new page, unless the leaf can stay. */
  const logIn = async (next: string) => {
    const former = page.leaf.self.user;
    user = next;
    if (former && next && next !== former) {
      await w.wait(page.leaf.close());
      page.leaf = await open();
    }
    await w.wait(page.leaf.reconnect());
    await w.h.clock.advance(300);
  };
  const callers = [...w.servers.map(({ cluster }) => cluster), cyd.leaf];
  return { w, page, cyd, seen, logIn, ada: page.leaf.self, callers };
}

test.each(['ben', 'guest'])("calls to Ada's member reject once it is %s", async (next) => {
  const { w, page, ada, callers, logIn, seen } = await start();
  await logIn(next);
  for (const caller of [...callers, page.leaf]) {
    await expect(w.wait(caller.send(ada, chat, 1))).rejects.toEqual(CHANGED);
    await expect(w.wait(caller.request(ada, ask, 2))).rejects.toEqual(CHANGED);
  }
  const { cluster } = w.servers[1];
  await expect(w.wait(createStreams(cluster).open(defineStream('s'), 3, { member: ada }))).rejects.toEqual(CHANGED);
  expect([seen, page.leaf.status]).toEqual([[], 'connected']);
  cluster.forget(ada);
});

test('logging out does not save a tab from disconnect', async () => {
  const { w, page, ada, logIn } = await start();
  await logIn('guest');
  let resumes = 0;
  page.leaf.on('resumed', () => resumes++);
  await w.wait(w.servers[1].gateway.disconnect(ada));
  await w.h.clock.advance(3000);
  expect(resumes).toBe(1);
});

test('a call that waits for the first join checks the user', async () => {
  const { w, ada, logIn } = await start();
  await logIn('ben');
  const late = await w.h.member({ join: [w.servers[0].cluster.address] });
  const results = await w.wait(Promise.allSettled([late.send(ada, chat, 1), late.request(ada, ask, 2)]));
  expect(results).toMatchObject([{ reason: CHANGED }, { reason: CHANGED }]);
});

test('ids, groups, guests and a returning user are still reached', async () => {
  const { w, page, ada, callers, logIn, seen } = await start();
  await logIn('guest');
  const guest = page.leaf.self;
  await logIn('ben');
  const groups = callers.map((caller) => createGroup(caller, { tag: 'tab' }));
  await logIn('ada');
  const [{ cluster }, other] = w.servers;
  for (const to of [page.leaf.id, guest, ada]) await w.wait(cluster.request(to, ask, 'direct'));
  for (const group of groups) await w.wait(group.request(ask, 'group'));
  expect(seen).toEqual([...Array(3).fill('direct'), ...Array(3).fill('group')]);
  const serverForUser: Member = { ...other.cluster.self, user: 'ada' };
  await w.wait(cluster.send(serverForUser, chat, 1));
});

test.each([
  ['send', 0],
  ['send', 1],
  ['broadcast', 0],
  ['broadcast', 1],
])("a missed %s never names its sender's next user, at gateway %i", async (kind, to) => {
  const { w, page, cyd, logIn, seen } = await start();
  const say = (text: string) =>
    w.wait(kind === 'send' ? page.leaf.send(cyd.leaf.id, chat, text) : page.leaf.broadcast(chat, text));
  let missedMs = 0;
  cyd.leaf.on('resumed', (event) => (missedMs += event.missedMs));
  cyd.route.to = undefined;
  cyd.route.socket.terminate();
  await w.h.clock.advance(100);
  await say('ada');
  await w.h.clock.advance(100);
  await logIn('ben');
  await say('ben');
  cyd.route.to = to;
  await w.wait(cyd.leaf.join());
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['ben as ben']);
  expect(missedMs).toBeGreaterThan(0);
});

test.each([0, 1])("only a guest's missed messages survive a login, at gateway %i", async (to) => {
  const { w, page, cyd, logIn, seen } = await start();
  cyd.route.to = undefined;
  cyd.route.socket.terminate();
  for (const next of ['guest', 'ben']) {
    const name = page.leaf.self.user ?? 'guest';
    await w.wait(page.leaf.send(cyd.leaf.id, chat, `${name} sends`));
    await w.wait(page.leaf.broadcast(chat, `${name} broadcasts`));
    await w.h.clock.advance(100);
    await logIn(next);
  }
  cyd.route.to = to;
  await w.wait(cyd.leaf.join());
  await w.h.clock.advance(1000);
  expect(seen.sort()).toEqual(['guest broadcasts as ben', 'guest sends as ben']);
});

test('a dropped message that was in flight is reported once', async () => {
  const { w, page, cyd, logIn, seen } = await start();
  const { clock } = w.h;
  await clock.advance(11_000);
  cyd.leaf.on('gap', () => seen.push('gap'));
  const { socket } = cyd.route;
  const send = socket.send.bind(socket);
  socket.send = (data) => void clock.schedule(150, send.bind(socket, data.slice()));
  // The first arrives after the gateway has sent the second.
  for (const text of ['first', 'second']) {
    void page.leaf.send(cyd.leaf.id, chat, text);
    await clock.advance(100);
  }
  cyd.route.to = undefined;
  socket.terminate();
  await logIn('ben');
  cyd.route.to = 0;
  await clock.advance(20_000);
  cyd.route.socket.terminate();
  await clock.advance(3000);
  expect(seen).toEqual(['first as ada', 'gap']);
});

test("a message held during a move never names its sender's next user", async () => {
  const { w, page, cyd, logIn, seen } = await start();
  cyd.route.to = 1;
  await w.wait(cyd.reconnect());
  await w.h.clock.advance(1000);
  // No inbox comes from a crashed gateway, so the next one holds messages back.
  await w.kill(w.servers[1]);
  await w.wait(cyd.reconnect());
  await w.h.clock.advance(20);
  cyd.leaf.on('resumed', ({ missedMs }) => missedMs > 0 && seen.push('missed'));
  await w.wait(page.leaf.send(cyd.leaf.id, chat, 'ada'));
  await logIn('ben');
  await w.h.clock.advance(1000);
  expect(seen).toEqual(['missed']);
});

test('health forgets a refusal after the login', async () => {
  const { page, logIn } = await start();
  await Promise.allSettled([logIn(''), page.leaf.broadcast(chat, 1)]);
  expect(page.leaf.health().reasons.join()).toContain('please log in');
  await logIn('ada');
  expect(page.leaf.health().reasons).toEqual([]);
});
