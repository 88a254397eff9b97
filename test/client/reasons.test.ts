/** No text or code of the application changes what a browser does. */
import { expect, test } from 'vitest';
import { RequestError } from '../../src/client/index.js';
import type { Gateway } from '../../src/gateway/gateway.js';
import { chat, clientWorld, record } from './world.js';

const TEXTS = [
  'suspended (temporary)',
  'authorization failed (temporary)',
  'the requested id is in use by another leaf',
  'the server disconnected this connection',
  'the first packet must be attach',
];

test.each(TEXTS)('"%s" from authorize is a denial, and arrives unchanged', async (text) => {
  const w = await clientWorld(1, { authorize: () => text });
  const { accept } = w.route(0);
  const leaf = await w.h.leaf(new Map([['wss://balancer/', { accept } as Gateway]]), {}, async () => 'ada');
  for (const connect of [() => leaf.join(), () => w.client('ada').whenReady()]) {
    const error = await w.wait(connect().catch((thrown) => thrown));
    expect([error.temporary, error.message.endsWith(text)]).toEqual([false, true]);
  }
});

test.each(['ERR_CLOSED', 'ERR_OVERLOADED', 'ERR_ABORTED', 'ERR_TIMEOUT'])(
  'a RequestError with %s ends only its subscription or message',
  async (code) => {
    const fail = () => {
      throw new RequestError(code, 'presence entries, channelsMax');
    };
    const w = await clientWorld(1, { snapshot: fail, onPublish: fail });
    const client = w.client('ada');
    const [board, room] = await w.wait(
      Promise.all([client.subscribe('board', { presence: 1 }), client.subscribe('room')]),
    );
    const seen = [board, room].map(record);
    board.on('snapshot', () => {});
    await expect(w.wait(room.publish(chat, 1))).rejects.toMatchObject({ code, temporary: false });
    await w.wait(w.servers[0].channels.publish('room', chat, 2));
    await w.h.clock.advance(1000);
    expect([seen, client.route.connections]).toEqual([[[`CLOSED ${code}`], [2]], 1]);
  },
);
