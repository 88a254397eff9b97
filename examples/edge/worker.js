// A Durable Object that is a cluster member at /member and a gateway for browser tabs at /gossip.
// The worker's URL is public, so both paths require a secret.
import { createCluster, defineMessage, defineRequest, defineStream, RequestError } from 'isogossip';
import { createChannels } from 'isogossip/channels';
import { aesGcm } from 'isogossip/cipher/aes-gcm';
import { createGateway } from 'isogossip/gateway';
import { createStore } from 'isogossip/store';
import { createStreams } from 'isogossip/streams';
import { webSocketTransport } from 'isogossip/transport/websocket';

// Cloudflare evicts an object after 70 to 140 s without events.
const ALARM_MS = 60_000;

const chat = defineMessage('chat');
const setTopic = defineRequest('setTopic');
const countdown = defineStream('countdown');

const words = (text = '') => text.split(/[\s,]+/).filter(Boolean);

/** Decodes a key in hexadecimal, as `isogossip keygen` prints it, or in base64. */
function decodeKey(text) {
  if (/^[\da-f]+$/i.test(text))
    return Uint8Array.from(text.length % 2 ? [] : text.match(/../g), (byte) => Number.parseInt(byte, 16));
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

/** Throws unless there is a key, and all keys are valid. */
const createCipher = (env) => aesGcm(words(env.KEY).map(decodeKey));

/** Compares in constant time. A missing secret matches nothing. */
function matches(given, secret) {
  const [a, b] = [given, secret].map((text) => new TextEncoder().encode(text));
  return b.length > 0 && a.length === b.length && crypto.subtle.timingSafeEqual(a, b);
}

export class Member {
  constructor(context, env) {
    this.storage = context.storage;
    // Start the member here: outside an object there are no timers and no random numbers.
    context.blockConcurrencyWhile(async () => {
      this.transport = webSocketTransport({ advertise: new URL('/member', env.URL).href });
      this.cluster = await createCluster({
        transport: this.transport,
        cipher: createCipher(env),
        metadata: { name: 'edge' },
        join: env.SEED, // retried until a member responds
        logger: console,
      });

      const store = await createStore(this.cluster, { serverOnly: true });
      this.cluster.handle(setTopic, ({ data }) => {
        if (typeof data !== 'string' || data.length > 200)
          throw new RequestError('invalid', 'a topic is a string of at most 200 characters');
        return store.map('lobby').set('topic', data);
      });
      createStreams(this.cluster).handle(countdown, async function* () {
        yield* [3, 2, 1];
      });

      this.gateway = await createGateway(this.cluster, {
        url: new URL('/gossip', env.URL).href,
        origins: words(env.ORIGINS),
        authorize: ({ ticket }) => matches(ticket, env.TICKET),
        expose: [{ message: chat, broadcast: true }, setTopic, countdown, { leaves: true }],
        channels: createChannels(this.cluster),
        authorizeChannel: (_from, name) => name === 'lobby',
        sharedState: (_from, name) => store.map(name),
      });
      await this.alarm();
    });
  }

  /** Keeps the object in memory, and starts it again after a deployment. */
  alarm() {
    return this.storage.setAlarm(Date.now() + ALARM_MS);
  }

  fetch(request) {
    const acceptor = { '/member': this.transport, '/gossip': this.gateway }[new URL(request.url).pathname];
    if (request.headers.get('upgrade')?.toLowerCase() !== 'websocket') return new Response('running\n');
    if (!acceptor) return new Response('not found\n', { status: 404 });
    const { 0: client, 1: server } = new WebSocketPair();
    server.accept();
    acceptor.accept(server, request);
    // A browser that offers subprotocols, as sharedTabs() does, needs one of them in the response.
    const [protocol] = words(request.headers.get('sec-websocket-protocol') ?? '');
    const headers = protocol ? { 'sec-websocket-protocol': protocol } : {};
    return new Response(null, { status: 101, headers, webSocket: client });
  }
}

export default {
  fetch(request, env) {
    if (words(env.KEY).length === 0) return new Response('the secret KEY is not set\n', { status: 503 });
    try {
      createCipher(env);
    } catch {
      return new Response('the secret KEY is invalid; create one with "npx isogossip keygen"\n', { status: 503 });
    }
    return env.MEMBER.get(env.MEMBER.idFromName('member')).fetch(request);
  },
};
