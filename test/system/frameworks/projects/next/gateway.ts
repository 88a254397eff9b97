import { createServer } from 'node:http';
import { RequestError } from 'isogossip';
import { startServer } from 'isogossip/server';
import { findUser } from '@/auth';
import { chat } from '@/realtime';

const server = await startServer({
  origins: [process.env.APP_ORIGIN ?? 'http://localhost:3000'],
  expose: [chat], // everything else is denied
  async authorize({ cookie }) {
    const user = await findUser(cookie('session') ?? '');
    return user ? { user } : 'please log in';
  },
  authorizeChannel: (_, name) => name === 'lobby',
  onPublish({ data }) {
    if (typeof data !== 'string') throw new RequestError('invalid', 'expected a string');
  },
});
server.attach(createServer((_request, response) => response.writeHead(404).end()).listen(3001, '127.0.0.1'));
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => server.close().finally(() => process.exit()));
