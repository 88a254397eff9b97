/** The guards that keep the users of one leaf id apart, each with what leaks without it. */
import { openLeaf } from '../../client/both-kinds.js';
import { ask, chat, clientWorld } from '../../client/world.js';
import type { Guard } from './broken.js';

export const LOGIN_GUARDS: readonly (Guard & { leak: string })[] = [
  { leak: 'message to Ada', file: 'cluster/cluster.ts', text: 'checkUser(to, shell.member(id))', without: '' },
  { leak: 'request to Ada', file: 'cluster/cluster.ts', text: 'checkUser(given, shell.member(to))', without: '' },
  {
    leak: 'message as ben',
    file: 'protocol/leaf-host/gateway-rules.ts',
    text: 'this.#transfer.dropFrom(id)',
    without: '',
  },
  {
    leak: 'broadcast as ben',
    file: 'protocol/leaf-host/missed.ts',
    text: 'logins.hasChanged(sender, atMs)',
    without: 'false',
  },
];

const id = '00000000-0000-4000-8000-000000000001';

/** Ben's page takes the id of Ada's while Cyd is away. @returns what was taken for his. */
export async function leaks(): Promise<unknown[]> {
  const w = await clientWorld(2, {
    expose: '*',
    authorize: ({ ticket: user }) => (user === 'cyd' ? { user } : { user, id }),
  });
  const [{ leaf }, cyd] = [await openLeaf(w, async () => 'ada', { id }), await openLeaf(w, async () => 'cyd')];
  await w.h.clock.advance(1000);
  const ada = leaf.self;
  const found: unknown[] = [];
  cyd.leaf.on(chat, ({ data, from }) => found.push(`${data} as ${from.user}`));
  const step = async (...calls: Promise<unknown>[]) => {
    await w.wait(Promise.allSettled(calls));
    await w.h.clock.advance(500);
  };
  cyd.route.to = undefined;
  cyd.route.socket.terminate();
  await step(leaf.send(cyd.leaf.id, chat, 'message'), leaf.broadcast(chat, 'broadcast'));
  await w.wait(leaf.close());
  const { leaf: next } = await openLeaf(w, async () => 'ben', { id });
  next.on(chat, ({ data }) => found.push(data));
  next.handle(ask, ({ data }) => found.push(data));
  await step(next.join());
  cyd.route.to = 1;
  const { cluster } = w.servers[0];
  await step(cyd.leaf.join(), cluster.send(ada, chat, 'message to Ada'), cluster.request(ada, ask, 'request to Ada'));
  return found;
}
