/** What a browser gets after a break in a busy channel. */
import { expect, test } from 'vitest';
import { chat, clientWorld, range, record } from './world.js';

async function start() {
  const w = await clientWorld(1, { limits: { queueBytesMax: 256 * 1024 } });
  const ada = w.client('ada');
  const [board, talk] = [record(await w.wait(ada.subscribe('board'))), record(await w.wait(ada.subscribe('talk')))];
  const { channels } = w.servers[0];
  async function miss(messages: unknown[]): Promise<void> {
    ada.route.socket.terminate();
    await w.h.clock.advance(0);
    for (const data of messages) void channels.publish('board', chat, data);
    void channels.publish('talk', chat, 'hello');
    await w.h.clock.advance(1000);
  }
  return { w, channels, board, talk, miss };
}

test('a resume skips the messages that have arrived', async () => {
  const { w, channels, board, talk, miss } = await start();
  for (const _ of range(100)) {
    void channels.publish('board', chat, new Uint8Array(5000));
    await w.h.clock.advance(20);
  }
  await miss(['missed']);
  expect([board.slice(100), talk]).toEqual([['missed'], ['hello']]);
});

test('many small messages are replayed in batches', async () => {
  const { board, talk, miss } = await start();
  await miss(range(2000));
  expect([board, talk]).toEqual([range(2000), ['hello']]);
});

test('a gap in a busy channel spares the quiet one', async () => {
  const { board, talk, miss } = await start();
  await miss(range(200).map(() => new Uint8Array(1000)));
  expect([board, talk]).toEqual([['GAP'], ['hello']]);
});
