/** The access rules and handlers. Only `main.ts` imports this file; a route calls `startServer()` without options. */
import { RequestError } from 'isogossip';
import { type Server, startServer } from 'isogossip/server';
import { createStore, type Store, type StoreMap } from 'isogossip/store';
import { addItem, chat, ITEMS_MAX, type Item, Presence, ROOM, removeItem } from '../messages';
import { findLogin, readSecrets } from './login';

/** @param fail - gets an error that waiting does not repair, such as a missing `ISOGOSSIP_BACKEND`. */
export async function startRoom(fail: (error: unknown) => void): Promise<Server> {
  readSecrets(); // fail at the start, not at the first login

  let store: Store | undefined;
  function list(): StoreMap<Item> {
    if (!store) throw new Error('the list is still waiting for the database');
    return store.map<Item>(ROOM);
  }

  const server = await startServer({
    async authorize({ cookie }) {
      const login = await findLogin(cookie('session'));
      if (!login) return 'please log in';
      list(); // while this throws, browsers retry, and may reach another replica
      return login;
    },
    expose: [chat, addItem, removeItem], // everything else is denied
    connectionLimits: { messagesPerS: 20 },
    authorizeChannel: (_from, name) => name === ROOM,
    onPublish: ({ data, from, replace }) => replace({ text: data.text, name: from.session.name, at: Date.now() }),
    presence: Presence,
    onPresence: ({ state, from, replace }) => replace({ typing: (state as Presence).typing, name: from.session.name }),
    sharedState: list,
  });

  // Not awaited: it waits for the database, and pages must not.
  createStore(server.cluster, { serverOnly: true, durable: true }).then(
    (opened) => (store = opened),
    (error) => server.cluster.closed.aborted || fail(error),
  );

  server.cluster.handle(addItem, ({ data: { key, text }, from }) => {
    if (!from.session) throw new RequestError('forbidden', 'only users may add items');
    const earlier = list().get(key); // a retry has the same key
    if (!earlier && list().size >= ITEMS_MAX) throw new RequestError('full', 'the list is full');
    return list().set(key, earlier ?? { text, name: from.session.name, at: Date.now() }); // resolves once it is saved
  });
  server.cluster.handle(removeItem, async ({ data: { key } }) => {
    if (list().has(key)) await list().delete(key);
  });
  return server;
}
