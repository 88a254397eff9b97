// A Durable Object that is a cluster member at /member and a gateway for browser tabs at /gossip.
// The worker's URL is public, so both paths require a secret.
import { createCluster, defineMessage } from 'isogossip';
import { aesGcm } from 'isogossip/cipher/aes-gcm';
import { createGateway } from 'isogossip/gateway';
import { webSocketTransport } from 'isogossip/transport/websocket';

// Cloudflare evicts an object after 70 to 140 s without events.
const ALARM_MS = 60_000;

const words = (text = '') => text.split(/[\s,]+/).filter(Boolean);
const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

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
      const cipher = aesGcm(words(env.KEY).map(fromBase64)); // throws without a valid key
      this.transport = webSocketTransport({ advertise: `${env.URL}/member` });
      this.cluster = await createCluster({
        transport: this.transport,
        cipher,
        metadata: { name: 'edge' },
        join: env.SEED, // retried until a member responds
        logger: console,
      });
      this.gateway = await createGateway(this.cluster, {
        url: `${env.URL}/gossip`,
        origins: words(env.ORIGINS),
        authorize: ({ ticket }) => matches(ticket, env.TICKET),
        expose: [{ message: defineMessage('chat'), broadcast: true }, { leaves: true }],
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
    return env.MEMBER.get(env.MEMBER.idFromName('member')).fetch(request);
  },
};
