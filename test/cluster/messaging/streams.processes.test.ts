/** Streams over each real transport, through a proxy that is slow, restarts or swallows bytes. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'vitest';
import { type Cluster, createCluster, defineMessage, defineRequest, type Transport } from '../../../src/index.js';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { freePort } from '../../support/io/free-port.js';
import { throttle } from '../../support/io/throttle.js';

const note = defineMessage<unknown>(129);
const call = defineRequest<number, number>(130);

const TRANSPORTS: Record<string, (bind: string, proxy: string) => Transport> = {
  TCP: (bind, advertise) => socketTransport({ bind, advertise, tcpOnly: true }),
  WebSocket: (bind, proxy) => webSocketTransport({ listen: webSocketListener({ bind }), advertise: `ws://${proxy}/` }),
  HTTP: (bind, proxy) => httpTransport({ listen: httpListener({ bind }), advertise: `http://${proxy}/` }),
};

interface Proxy {
  readonly address: string;
  close(): void;
}

/** A proxy whose current connections can be ended or made to swallow bytes. */
async function sidecar(port: () => number) {
  const sockets = new Set<Socket>();
  let toRefuse = 0;
  const server = createServer({ noDelay: true }, (near) => {
    sockets.add(near.on('error', () => {}));
    if (toRefuse-- > 0) {
      near.once('data', () => near.destroy());
      return;
    }
    const far = connect({ host: '127.0.0.1', port: port(), noDelay: true });
    sockets.add(far.on('error', () => {}));
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cut = () => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Ends all connections, and closes the next one after it has accepted it. */
    restart() {
      toRefuse = 1;
      cut();
    },
    swallow() {
      for (const socket of sockets) socket.unpipe().resume();
    },
    close() {
      server.close();
      cut();
    },
  };
}

for (const [name, transport] of Object.entries(TRANSPORTS)) {
  /** Two members, each behind a proxy of its own. */
  async function start<P extends Proxy>(
    context: TestContext,
    proxyFor: (port: () => number) => Promise<P>,
    // Probes share the faulty connections, and a member that is declared dead would end the stream.
    timing = { suspicionMult: 30 },
  ) {
    const proxies: P[] = [];
    const member = async (): Promise<Cluster> => {
      const port = await freePort();
      const proxy = await proxyFor(() => port);
      const cluster = await createCluster({ transport: transport(`127.0.0.1:${port}`, proxy.address), timing });
      context.onTestFinished(() => cluster.close().then(proxy.close));
      proxies.push(proxy);
      return cluster;
    };
    const [a, b] = [await member(), await member()];
    await b.join(a.address);
    await Promise.all([a, b].map((one) => one.waitFor({ members: 2, timeoutMs: 10_000 })));
    const received: unknown[] = [];
    b.on(note, ({ data }) => received.push(data));
    let calls = 0;
    b.handle(call, () => ++calls);
    return { a, b, proxies, received };
  }

  test.concurrent(`${name} carries a large message at 128 kbit/s without suspicion`, {
    timeout: 30_000,
  }, async (context) => {
    const { a, b, received } = await start(context, (port) => throttle(port, 16_000));
    const states: string[] = [];
    for (const member of [a, b]) member.on('state', (event) => states.push(event.member.state));
    const sent = Uint8Array.from({ length: 64_000 }, (_, i) => i);
    await a.send(b.id, note, sent);
    await a.request(b.id, call, 0, { timeoutMs: 25_000 });
    // `toEqual` on the bytes would block the members of the concurrent tests for half a second.
    context.expect([received.map((data) => Buffer.compare(data as Uint8Array, sent)), states]).toEqual([[0], []]);
  });

  if (name === 'WebSocket') {
    test.concurrent('WebSocket members survive a sudden drop to 128 kbit/s', { timeout: 30_000 }, async (context) => {
      const { a, b, proxies, received } = await start(context, (port) => throttle(port, 1e8), { suspicionMult: 2 });
      // This opens the windows.
      await a.send(b.id, note, new Uint8Array(1_000_000));
      await a.request(b.id, call, 0);
      const states: string[] = [];
      for (const member of [a, b]) member.on('state', (event) => states.push(event.member.state));
      for (const proxy of proxies) proxy.setRate(16_000);
      await a.send(b.id, note, new Uint8Array(100_000));
      await a.request(b.id, call, 0, { timeoutMs: 25_000 });
      context.expect(received).toHaveLength(2);
      context.expect(states).toContain('suspect');
      context.expect(states).not.toContain('dead');
    });
  }

  test.concurrent.for(['restart', 'swallow'] as const)(
    `${name} loses nothing when proxies %s`,
    { timeout: 30_000 },
    async (fault, context) => {
      const { a, b, proxies, received } = await start(context, sidecar);
      const sent = Array.from({ length: 200 }, (_, n) => n);
      const all = new Promise<void>((resolve) => b.on(note, ({ data }) => data === 199 && resolve()));
      a.on('lost', ({ reason }) => received.push(reason));
      for (const n of sent) {
        await a.send(b.id, note, n);
        if (n !== 50) continue;
        await a.request(b.id, call, 0);
        for (const proxy of proxies) proxy[fault]();
      }
      await all;
      context.expect(received).toEqual(sent);
    },
  );
}
