import { createServer } from 'node:http';
import express from 'express';
import { startServer, withShutdown } from 'isogossip/server';
import { chat, greet, moved, roll } from '../messages.ts';
import { loginRoutes, readToken } from './login.ts';

const server = await startServer({
  bind: process.env.ISOGOSSIP_BIND ?? '127.0.0.1:7946', // where the services join
  authorize: async ({ cookie }) => (await readToken(cookie('token'))) ?? 'please log in',
  expose: [{ leaves: true }, { message: chat, broadcast: true }, { message: moved, broadcast: true }, greet, roll],
});

const app = express();
app.use('/session', loginRoutes);
app.use(express.static('dist')); // the output of vite build
const http = createServer(withShutdown(server, app, { noticeMs: Number(process.env.NOTICE_MS ?? 5000) }));
server.attach(http.listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1'));
