// @ts-check
// The rest of a cluster, as the one measured server sees it. That server has the number 0.
import { once } from 'node:events';
import { connect } from 'node:net';
import { Encoder } from '@msgpack/msgpack';
import { Redis } from 'ioredis';
import { BROKER_PORT, built, HOST, startMember } from '../commands.mjs';
import { payload } from './isogossip-client.mjs';

/**
 * @typedef {object} OtherServers
 * @property {(room: string, servers: number[]) => Promise<number>} subscribe - returns how many copies of each message
 *   will arrive.
 * @property {(room: string, server: number, user: string) => (text: string) => void} publisher
 * @typedef {(bytes: Uint8Array) => void} OnMessage
 */

const ignore = () => {};

/**
 * Real members. They publish through the interface that gateways use, so they also request confirmations.
 * @param {number} size @param {OnMessage} onMessage @returns {Promise<OtherServers>}
 */
export async function otherMembers(size, onMessage) {
  const { createChannels } = await built('modules/channel/index');
  const clusters = [];
  const ports = new Map();
  // They share an event loop, and would time out on each other if all started at once.
  for (let server = 1; server < size; server++) {
    const cluster = await startMember(server, 1);
    clusters.push(cluster);
    ports.set(server, createChannels(cluster).port);
    await cluster.waitFor({ members: server + 1 });
  }
  await Promise.all(clusters.map((cluster) => cluster.waitFor({ members: size })));

  /** @param {string} channel @param {number} server */
  const attach = (channel, server) =>
    new Promise((ready, ended) => {
      /** @type {import('../../../src/subscriptions/port.js').Subscriber} */
      const subscriber = {
        channel,
        sender: `reader-${server}`,
        user: undefined,
        reads: true,
        watches: false,
        ready,
        ended,
        message: (message) => onMessage(message.payload),
        presence: ignore,
        // The count of deliveries shows a gap.
        gap: ignore,
      };
      ports.get(server).attach(subscriber);
    });
  return {
    subscribe: async (room, servers) => (await Promise.all(servers.map((server) => attach(room, server)))).length,
    publisher(channel, server, user) {
      const sender = { channel, sender: user, user };
      let seq = 0;
      return (text) => ports.get(server).publish(sender, ++seq, 'chat', payload(text), ignore);
    },
  };
}

/**
 * Exchanges with Redis what Socket.IO's adapters on other servers would. It writes to a plain socket, which is faster.
 * @param {boolean} isSharded @param {OnMessage} onMessage @returns {OtherServers}
 */
export function otherAdapters(isSharded, onMessage) {
  const prefix = isSharded ? 's' : '';
  const writer = connect({ port: BROKER_PORT, host: HOST, noDelay: true }).resume();
  const reader = new Redis(BROKER_PORT, HOST);
  // ioredis fails its ready check if a subscription gets ahead of it.
  const ready = once(reader, 'ready');
  reader.on(`${prefix}messageBuffer`, (_channel, bytes) => onMessage(bytes));
  const encoder = new Encoder();
  const channelOf = (/** @type {string} */ room) => `socket.io#/#${room}#`;

  /** @param {string[]} words */
  function command(...words) {
    if (!writer.writableCorked) {
      writer.cork();
      process.nextTick(() => writer.uncork());
    }
    writer.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`, 'latin1');
  }
  return {
    async subscribe(room) {
      await ready;
      await (isSharded ? reader.ssubscribe(channelOf(room)) : reader.subscribe(channelOf(room)));
      return 1;
    },
    publisher: (room, server, user) => (text) => {
      const uid = `server-${server}`;
      const packet = { type: 2, data: ['chat', { user, text }], nsp: '/' };
      const opts = { rooms: [room], except: [user.padEnd(20, '-')], flags: {} };
      const body = isSharded
        ? JSON.stringify({ type: 3, uid, nsp: '/', data: { packet, opts } })
        : Buffer.from(encoder.encodeSharedRef([uid, packet, opts])).toString('latin1');
      command(`${prefix}publish`, channelOf(room), body);
    },
  };
}
