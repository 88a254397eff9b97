// A client of the application, connected to the URL in its argument. It chats five times a second, prints what it
// receives, and sends a request for each line of its input.
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, defineMessage, defineRequest } from 'isogossip/client';

const [url, name] = process.argv.slice(2);
const print = (event, fields) => console.log(JSON.stringify({ event, ...fields }));
const chat = defineMessage('chat');
const client = connect(url);
client.on('status', ({ status }) => print('status', { status }));
const room = await client.subscribe('room');
room.on(chat, ({ data }) => print('received', data));
room.on('gap', () => print('gap'));
print('subscribed');

createInterface({ input: process.stdin }).on('line', async (line) => {
  const { ref, type, data } = JSON.parse(line);
  const result = await client.request(defineRequest(type), data).then(
    (value) => ({ value }),
    (error) => ({ error: error.message }),
  );
  print('response', { ref, ...result });
});
for (let number = 0; ; number++) {
  const data = { from: name, number, time: Date.now() };
  await room.publish(chat, data).then(
    () => print('sent', data),
    (error) => print('failed', { error: error.message }),
  );
  await sleep(200);
}
