// A replica with channels and a gateway. For each number on its input, it sends one message of each kind.
import { createServer } from 'node:http';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineMessage } from 'isogossip';
import { startServer } from 'isogossip/server';

const [chat, notice, news] = ['chat', 'notice', 'news'].map((name) => defineMessage(name));
const server = await startServer({
  authorize: () => ({ user: 'ada' }),
  authorizeChannel: () => true,
  expose: [chat, notice, news, { leaves: 'none' }],
});
const http = createServer((_request, response) => response.end());
server.attach(http);
await new Promise((resolve) => http.listen(Number(process.env.PORT), '127.0.0.1', resolve));
process.on('SIGTERM', () => server.close().then(() => process.exit()));
server.cluster.on('state', ({ member }) => member.via || console.log(`a replica is ${member.state}.`));
createInterface({ input: process.stdin }).on('line', async (line) => {
  await server.channels.publish('room', chat, Number(line));
  await server.channels.sendToUser('ada', notice, Number(line));
  await server.cluster.broadcast(news, Number(line));
  console.log(`accepted ${line}.`);
});
while (!server.cluster.health().ready) await sleep(50);
console.log('ready.');
