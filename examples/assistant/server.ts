/** The assistant's server. A kept stream carries the answer, and shared state tells a user's tabs which one to read. */
import { type Server, startServer } from 'isogossip/server';
import { createStore } from 'isogossip/store';
import { answer, type Question } from './answer.js';
import { userOf } from './guests.js';
import { model } from './model.js';

export async function startAssistant(origins: string[]): Promise<Server> {
  const server: Server = await startServer({
    origins,
    expose: [answer],
    authorize({ cookie }) {
      const user = userOf(cookie('assistant'));
      return user ? { user } : 'allow cookies, and reload this page';
    },
    // All users subscribe to one name, and each gets a map of their own.
    authorizeChannel: (_from, name) => ({ read: name === 'questions' }),
    sharedState: (from) => questionsOf(from),
  });
  // The answers are only in memory, so their questions need not outlive the replicas either.
  const store = await createStore(server.cluster, { serverOnly: true, durable: false });
  const questionsOf = ({ user }: { user?: string | undefined }) => store.map<Question>(`questions/${user}`);

  server.streams.handle(answer, async function* ({ data, from, signal }) {
    // With a model that costs money, check the quota of `from.user` here, and throw a `RequestError`.
    await questionsOf(from).set('latest', data);
    yield* model(data.prompt, signal);
  });
  return server;
}
