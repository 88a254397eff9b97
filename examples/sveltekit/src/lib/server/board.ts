/** Importing this module starts a member. Use `await import()` inside a function, so that the build does not. */
import { RequestError } from 'isogossip';
import { startServer } from 'isogossip/server';
import { createStore, type Store } from 'isogossip/store';
import { addNote, deleteNote, type Note, Room } from '../messages.ts';

export const LOGIN_MS = 86_400_000;

interface Login {
  name: string;
  role: 'editor' | 'reader';
}

export const server = await startServer({
  backend: process.env.ISOGOSSIP_BACKEND ?? 'file:.isogossip',
  authorize: ({ cookie }) => {
    const session = findLogin(cookie('session'));
    return session ? { user: session.name, session } : 'please log in';
  },
  expose: [addNote, deleteNote],
  authorizeChannel: (_from, room) => Room.safeParse(room).success && { read: true, presence: true },
  sharedState: (_from, room) => store.map(room),
});
const store: Store = await createStore(server.cluster, { serverOnly: true, durable: true });

server.cluster.handle(addNote, ({ data, from }) => {
  const note: Note = { text: data.text, author: requireEditor(from.session).name };
  // Browsers sort the notes by key. The write resolves when the backend has it.
  return store.map(data.room).set(`${Date.now()} ${crypto.randomUUID()}`, note);
});

server.cluster.handle(deleteNote, ({ data, from }) => {
  requireEditor(from.session);
  return store.map(data.room).delete(data.key);
});

function requireEditor(login: Login | undefined): Login {
  if (login?.role !== 'editor') throw new RequestError('forbidden', 'only editors can change notes');
  return login;
}

export function findLogin(id: string | undefined): Login | undefined {
  return id && /^[\da-f-]{36}$/.test(id) ? store.get<Login>(`login/${id}`) : undefined;
}

/** @returns the secret for the cookie. */
export async function saveLogin(login: Login): Promise<string> {
  const id = crypto.randomUUID();
  await store.set(`login/${id}`, login, { ttlMs: LOGIN_MS });
  return id;
}
