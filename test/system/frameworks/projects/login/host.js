/** An Express application around the files of the login guide. Its login trusts the request. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import express from 'express';
import { startRooms } from './rooms.mjs';

const { authorize, createTicket, logIn, sessions } = await import(`./${process.argv[2]}`);
const app = express();
if (sessions) app.use(sessions);
app.post('/login', async (request, response) => {
  await logIn(sessions ? request : response, request.query);
  response.end();
});
app.post('/ticket', async (request, response) => response.end(await createTicket(request.query)));
app.post('/cart', (request, response) => {
  if (sessions) request.session.cart = ['tea'];
  response.end();
});
const http = createServer(app);
await startRooms(http, authorize);
await once(http.listen(0, '127.0.0.1'), 'listening');
console.log(`listening on ${http.address().port}`);
