/** Short batches go straight to a real socket, and still keep to the order, the pace and the limit of its queue. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import WebSocket from 'ws';
import { CLIENT_REVISION } from '../../src/base/features.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { TO_CLIENT, TO_GATEWAY, type ToGateway } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { chat, range } from '../client/world.js';
import { closeAll, memberWith } from './stranger.js';

afterEach(closeAll);

/** A subscribed client that acknowledges marks and pieces only if `acknowledges`. */
async function start(acknowledges: boolean, onAbort = () => {}) {
  const member = await memberWith();
  const channels = createChannels(member);
  const listen = webSocketListener({ bind: '127.0.0.1:0' });
  const limits = { queueBytesMax: 32_768 };
  const gateway = await createGateway(member, {
    authorize: () => true,
    listen,
    channels,
    limits,
    expose: [chat],
    authorizeChannel: ({ signal }) => {
      signal.addEventListener('abort', onAbort);
      return true;
    },
  });
  const socket = new WebSocket(gateway.url);
  const send = (packet: ToGateway) => socket.send(TO_GATEWAY.encode(packet, new Writer()));
  const seqs: number[] = [];
  let isReady = false;
  socket.on('message', (data: Buffer, isBinary) => {
    if (!isBinary) return void (acknowledges && `${data}` === 'mark' && socket.send('ok 1'));
    const packet = TO_CLIENT.decode(data);
    if (packet.kind === 'welcome')
      send({ kind: 'subscribe', call: 1, subscription: 1, channel: 'room', position: undefined, presence: undefined });
    else if (packet.kind === 'ready') isReady = true;
    else if (packet.kind === 'message') seqs.push(packet.seq);
    else if (packet.kind === 'messages') seqs.push(...packet.messages.map(({ seq }) => seq));
  });
  await once(socket, 'open');
  socket.send('isogossip 1 -');
  socket.send('paced');
  send({ kind: 'hello', secret: new Uint8Array(16), codec: 'msgpack', ticket: '', revision: CLIENT_REVISION });
  await vi.waitUntil(() => isReady, 10_000);
  const publish = async (count: number) => {
    for (const _ of range(count)) await Promise.all([channels.publish('room', chat, new Uint8Array(900)), sleep(12)]);
  };
  return { member, socket, seqs, publish };
}

test('messages with and without marks arrive in order', async () => {
  const { seqs, publish } = await start(true);
  await publish(30);
  await vi.waitUntil(() => seqs.length >= 30, 10_000);
  expect(seqs).toEqual(range(30).map((n) => n + 1));
});

test('a client that acknowledges nothing gets one window, and is disconnected', async () => {
  const { member, socket, seqs, publish } = await start(false);
  const closed = once(socket, 'close');
  await publish(16);
  expect(seqs.length).toBeLessThanOrEqual(12);
  await publish(30);
  await closed;
  expect(member.stats()['leaf.sendQueueFull']).toBe(1);
});

test("a slow reader's signal aborts outside the publisher's context", async () => {
  const user = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const { publish } = await start(false, () => void seen.push(user.getStore()));
  while (seen.length === 0) await user.run('ada', async () => Promise.all([publish(1), sleep(15)]));
  expect(seen).toEqual([undefined]);
});
