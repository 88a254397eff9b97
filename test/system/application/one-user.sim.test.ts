/** One user uses everything that the limits allow. The workloads of the others must not notice. */
import { expect } from 'vitest';
import { CLIENT_REVISION } from '../../../src/base/features.js';
import { connect, defineMessage, defineRequest } from '../../../src/client/index.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { TO_GATEWAY, type ToGateway } from '../../../src/wire/client-packets.js';
import { Writer } from '../../../src/wire/native/bytes.js';
import { seeded } from '../../support/sim/seeded.js';
import { type Application, Process, type Server, sleep, type Workload } from './application.js';
import { webSocketOf } from './platform/websocket.js';
import { simulate } from './simulate.js';
import { ChannelTraffic } from './workloads/channels.js';
import { Membership } from './workloads/membership.js';
import { Requests } from './workloads/requests.js';

const each = seeded();
const noise = defineMessage<unknown>('noise');
const search = defineRequest<unknown, unknown>('search');
/** Small, so that little CPU time reaches them. */
const LIMITS = { connectionsPerUserMax: 8, channelsMax: 16, deliveriesPerS: 2000, memoryBytesPerUserMax: 1_000_000 };
const gateway = { limits: LIMITS, gatewayConnectionsMax: 20 };
/** 4 kB on the wire, and 256 kB once it is decoded. */
const EXPANDING = Array(4000).fill({});

/** A slow handler, and the most calls that it had at once. */
class Searches implements Workload {
  readonly expose = [noise, search];
  mostRunning = 0;

  server({ cluster }: Server): void {
    let running = 0;
    cluster.handle(search, async () => {
      this.mostRunning = Math.max(this.mostRunning, ++running);
      await sleep(2000);
      running--;
    });
  }
}

/** Runs code as the user, and checks that nobody else has had a failure, a gap or a new connection meanwhile. */
async function asOneUser(seed: number, code: (Socket: ReturnType<typeof webSocketOf>, app: Application) => unknown) {
  const faults = async (app: Application) => {
    const eve = new Process(app, 'eve');
    const [server] = app.servers as [Server];
    const { length } = app.lines;
    await eve.run(() =>
      code(
        webSocketOf(eve, () => server),
        app,
      ),
    );
    eve.kill();
    const noticed = app.lines.slice(length).filter((line) => /(client|leaf)\d+: |\w failed: |gap in/.test(line));
    if (noticed.length > 0) app.fail(`others have noticed: ${noticed.join('\n')}`);
  };
  const workloads = [Membership, Requests, ChannelTraffic, Searches];
  return simulate(seed, faults, { servers: 2, workloads, gateway });
}

const tabsOf = (WebSocket: ReturnType<typeof webSocketOf>) =>
  Array.from({ length: LIMITS.connectionsPerUserMax }, () =>
    connect({ gateways: ['wss://app.test/'], ticket: 'eve', WebSocket, logger: {} }),
  );

each('one user publishes on all connections and subscriptions', 3, async (seed) => {
  let deliveries = 0;
  await asOneUser(seed, async (Socket) => {
    const subscribing = tabsOf(Socket).flatMap((tab) =>
      Array.from({ length: LIMITS.channelsMax }, () => tab.subscribe('eve')),
    );
    const rooms = await Promise.all(subscribing);
    for (const room of rooms) {
      room.on(noise, () => deliveries++);
      for (let n = 0; n < 10; n++) void room.publish(noise, n);
    }
    await sleep(5000);
  });
  // A burst of two seconds, and five seconds at the rate.
  expect(deliveries / LIMITS.deliveriesPerS).toBeCloseTo(7, 0);
});

each('one user sends values that grow when decoded', 3, async (seed) => {
  const app = await asOneUser(seed, async (Socket) => {
    for (const tab of tabsOf(Socket)) for (let n = 0; n < 10; n++) tab.request(search, EXPANDING).catch(() => {});
    await sleep(8000);
  });
  expect(app.workload(Searches).mostRunning).toBe(4);
});

each('one user changes message numbers', 3, async (seed) => {
  const app = await asOneUser(seed, async (Socket) => {
    const socket = new Socket();
    const say = (packet: ToGateway) => socket.send(TO_GATEWAY.encode(packet, new Writer()));
    await sleep(500);
    socket.send('isogossip 1 -');
    say({ kind: 'hello', secret: new Uint8Array(16), codec: 'msgpack', ticket: 'eve', revision: CLIENT_REVISION });
    await sleep(500);
    say({ kind: 'subscribe', call: 1, subscription: 1, channel: 'room', position: undefined, presence: undefined });
    for (let n = 0; n < 50; n++) {
      const seq = [1, 100][n] ?? n;
      say({ kind: 'publish', call: n + 2, subscription: 1, seq, type: 'noise', payload: msgpack().encode(n) });
      await sleep(50);
    }
  });
  expect(app.servers[0]?.cluster.stats().leafFramesMalformed).toBe(48);
});

each('strangers never finish their first frame', 3, async (seed) => {
  let status = '';
  const app = await asOneUser(seed, async (Socket) => {
    const strangers = Array.from({ length: 2 * gateway.gatewayConnectionsMax }, () => new Socket());
    await sleep(500);
    for (const socket of strangers)
      for (const message of ['isogossip 1 -', 'paced', 'part', new Uint8Array(5000)]) socket.send(message);
    const ada = connect({ gateways: ['wss://app.test/'], ticket: 'ada', WebSocket: Socket, logger: {} });
    void ada.whenReady();
    await sleep(1000);
    status = ada.status;
  });
  expect(status).toBe('connected');
  expect(app.servers[0]?.cluster.stats().leavesOverLimit).toBe(0);
});
