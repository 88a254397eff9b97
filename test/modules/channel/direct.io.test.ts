/** The short path between hubs over real connections. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm as webCrypto } from '../../../src/cipher/aes-gcm.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import type { Framer } from '../../../src/cluster/framing/framer.js';
import { createCluster, defineMessage } from '../../../src/index.node.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';

const bind = '127.0.0.1:0';
const sockets = () => socketTransport({ bind });
const webSockets = () => webSocketTransport({ listen: webSocketListener({ bind }) });
const count = defineMessage<number>('count');

test.each([
  ['sockets', sockets, aesGcm],
  ['sockets with WebCrypto', sockets, webCrypto],
  ['WebSocket', webSockets, aesGcm],
  ['WebSocket with WebCrypto', webSockets, webCrypto],
])('short messages skip the stream over %s', async (_, transport, cipher) => {
  const start = async () => {
    const cluster = await createCluster({ transport: transport(), cipher: cipher([new Uint8Array(32)]) });
    onTestFinished(() => cluster.close());
    return cluster;
  };
  const [a, b] = [await start(), await start()];
  await b.join(a.address);
  const [sender, receiver] = [createChannels(a), createChannels(b)];
  const seen: unknown[] = [];
  const room = await receiver.subscribe('room');
  room.on(count, ({ data }) => seen.push(data));
  room.on('gap', () => seen.push('gap'));
  const receive = vi.spyOn((b.shell.framer as Framer).direct as NonNullable<Framer['direct']>, 'receive');
  const direct = () => receive.mock.calls.filter(([{ isBare }]) => !isBare);
  const sent: number[] = [];
  // Messages take the stream until a pause lets its last ack return.
  while (direct().length < 10 && sent.length < 100) {
    const arrived = new Promise((resolve) => room.on(count, resolve));
    await sender.publish('room', count, sent.push(sent.length) - 1);
    await arrived;
    if (direct().length === 0) await sleep(sent.length);
  }
  expect([direct().length, seen]).toEqual([10, sent]);
});
