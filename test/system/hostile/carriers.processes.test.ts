/**
 * Fuzzes real transports, as a peer without the key or as a page. The members must keep working, and keep no state for
 * the sender. The seed chooses the input and its order, but the source frames are recorded again in each run.
 */
import type { Socket } from 'node:net';
import { assert } from 'vitest';
import Client from 'ws';
import type { Transport } from '../../../src/index.js';
import { httpTransport } from '../../../src/transport/http/http.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { packFrames } from '../../../src/transport/http/post-queue.js';
import { withLength } from '../../../src/transport/socket/framing.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { MUX_PROTOCOL } from '../../../src/transport/websocket/mux.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { datagrams, joined } from '../../support/io/attack.js';
import { client } from '../../support/io/peers.js';
import { mutate } from '../../support/mutate.js';
import { seeded } from '../../support/sim/seeded.js';
import { FRAME_BYTES_MAX, Loopback, portsOf } from './loopback.js';
import { type PageSocket, page, Words, withoutKey } from './speakers.js';

const UTTERANCES = 150;
/** The number of seeds in CI. */
const SEEDS = 3;
/** For all seeds of a test: several times what they take on a busy machine. */
const TIMEOUT_MS = 120_000;
const bind = '127.0.0.1:0';

/** Wraps frames in a transport's stream format. `claim` is the address that the sender claims. */
type OnStream = (frames: readonly Uint8Array[], claim: string, odd: boolean) => Uint8Array;

const text = (...lines: string[]) => new TextEncoder().encode(lines.join('\r\n'));
const hostOf = (claim: string) => claim.replace(/^\w+:\/\//, '').replace(/\/.*$/, '');

/** An HTTP request head that names the claimed address as host, origin and proxy. */
const head = (method: string, claim: string, odd: boolean, ...more: string[]) => {
  const host = hostOf(claim);
  const origin = odd ? [`origin: http://${host}`] : [];
  return text(`${method} / HTTP/1.1`, `host: ${host}`, `x-forwarded-for: ${host}`, ...origin, ...more, '', '');
};

const posted: OnStream = (frames, claim, odd) => {
  const bodies = odd ? [packFrames(frames)] : frames;
  const type = `content-type: application/${odd ? 'vnd.isogossip.frames' : 'octet-stream'}`;
  return joined(...bodies.flatMap((body) => [head('POST', claim, odd, type, `content-length: ${body.length}`), body]));
};

/** A WebSocket client frame. Its mask is zero, so the payload is unchanged. */
function message(data: string | Uint8Array): Uint8Array {
  const bytes = typeof data === 'string' ? text(data) : data;
  const start = new DataView(new ArrayBuffer(14));
  start.setUint16(0, typeof data === 'string' ? 0x81ff : 0x82ff);
  start.setBigUint64(2, BigInt(bytes.length));
  return joined(new Uint8Array(start.buffer), bytes);
}

const inWebSocket: OnStream = (frames, claim, odd) => {
  const key = 'sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==';
  const upgrade = ['upgrade: websocket', 'connection: Upgrade', 'sec-websocket-version: 13', key];
  const protocol = odd ? [`sec-websocket-protocol: ${MUX_PROTOCOL}`] : [];
  return joined(
    head('GET', claim, odd, ...upgrade, ...protocol),
    message(`isogossip 1 ${claim}`),
    ...frames.map(message),
  );
};

interface Carrier {
  transport(): Transport;
  onStream: OnStream;
  hasDatagrams?: boolean;
  isGateway?: boolean;
}

const sockets = () => socketTransport({ bind });
const CARRIERS: Record<string, Carrier> = {
  'UDP and TCP': {
    transport: sockets,
    onStream: (frames) => joined(...frames.map((frame) => withLength(frame))),
    hasDatagrams: true,
  },
  HTTP: { transport: () => httpTransport({ listen: httpListener({ bind }) }), onStream: posted },
  WebSocket: { transport: () => webSocketTransport({ listen: webSocketListener({ bind }) }), onStream: inWebSocket },
  'a gateway': { transport: sockets, onStream: inWebSocket, isGateway: true },
};

/** A fuzzing peer that uses real connections. */
interface Visitor {
  say(): Promise<void>;
  /** Breaks all of its connections. @returns their ports. */
  leave(): ReadonlySet<string>;
}

function stranger(world: Loopback, words: Words, { onStream, hasDatagrams, isGateway }: Carrier): Visitor {
  const { random, bender } = words;
  const said = withoutKey(world, words, hostOf(world.gateway.url));
  const opened: Socket[] = [];
  const ports = new Set<string>();
  const frame = () => {
    const how = random.below(20);
    if (how === 18) return Uint8Array.from({ length: random.below(300) }, () => random.below(256));
    // Little is read after an oversized frame.
    if (how === 19) return new Uint8Array(FRAME_BYTES_MAX + random.below(3));
    return isGateway ? said.toGateway() : said.toMember(how % 5);
  };
  return {
    async say() {
      const to = bender.pick(world.servers);
      const frames = Array.from({ length: random.below(12) }, frame);
      if (hasDatagrams && random.below(2) === 0) return datagrams(to.port, frames);
      const claim = bender.pick([...world.servers.map(({ cluster }) => cluster.address), world.gateway.url, '-']);
      const whole = onStream(frames, claim, random.below(4) === 0);
      const bytes = random.below(4) === 0 ? mutate(random.uint32(), [whole], 3) : whole;
      const { socket } = await client(isGateway ? Number(new URL(world.gateway.url).port) : to.port);
      opened.push(socket);
      ports.add(portsOf(socket));
      const end = bender.pick(['left', 'left', 'half-closed', 'reset', 'reset at once'] as const);
      const written = new Promise((resolve) => socket.write(bytes, resolve));
      if (end === 'half-closed') socket.end();
      if (end === 'reset') await written;
      if (end.startsWith('reset')) socket.resetAndDestroy();
    },
    leave() {
      for (const socket of opened) socket.destroy();
      return ports;
    },
  };
}

/** A page that also sends invalid frames, and ends its connections in every possible way. */
function visitingPage(world: Loopback, words: Words): Visitor {
  const { random, bender } = words;
  const opened: Client[] = [];
  const ports = new Set<string>();
  const streams = new WeakMap<Client, Socket>();
  const dial = (): PageSocket => {
    const socket = new Client(world.gateway.url);
    const waiting: (string | Uint8Array)[] = [];
    opened.push(socket);
    socket.on('error', () => {});
    socket.once('upgrade', ({ socket: stream }) => {
      streams.set(socket, stream);
      ports.add(portsOf(stream));
    });
    socket.once('open', () => {
      for (const data of waiting) socket.send(data, () => {});
    });
    return {
      get readyState() {
        return Math.max(Client.OPEN, socket.readyState);
      },
      send: (data) => void (socket.readyState === Client.CONNECTING ? waiting.push(data) : socket.send(data, () => {})),
      terminate: () => socket.terminate(),
    };
  };
  const one = page(world, words, dial);
  return {
    async say() {
      for (let i = random.below(10); i >= 0; i--) one.say();
      const socket = opened.at(-1) as Client;
      if (socket.readyState === Client.CONNECTING)
        await new Promise((resolve) => socket.once('open', resolve).once('close', resolve));
      const stream = streams.get(socket);
      const odd = random.below(60);
      if (odd === 0) socket.send(new Uint8Array(FRAME_BYTES_MAX + 1), () => {});
      if (odd === 1) socket.send('a text', () => {});
      if (odd === 2) stream?.end();
      if (odd === 3) stream?.resetAndDestroy();
      if (odd === 4) stream?.write(mutate(random.uint32(), [message(bender.pick(world.pageFrames))], 3));
      await new Promise((resolve) => setImmediate(resolve));
    },
    leave() {
      for (const socket of opened) socket.terminate();
      return ports;
    },
  };
}

async function play(carrier: Carrier, isPage: boolean, seed: number): Promise<void> {
  const unseen: unknown[] = [];
  const note = (reason: unknown) => void unseen.push(reason);
  process.on('unhandledRejection', note);
  const world = new Loopback(seed);
  try {
    await world.start(carrier.transport);
    const words = new Words(world, seed);
    const visitor = isPage ? visitingPage(world, words) : stranger(world, words, carrier);
    for (let i = 0; i < UTTERANCES; i++) await visitor.say();
    // Checks the cluster both while the connections are open and after they have closed.
    await world.assertWorks();
    await world.assertGone(visitor.leave());
    await world.assertWorks();
    assert.deepEqual(
      world.heard.filter(({ byPage }) => !isPage || !byPage),
      [],
    );
  } finally {
    await world.close();
    process.off('unhandledRejection', note);
  }
  assert.deepEqual(unseen, []);
}

const histories = seeded(2);

for (const [name, carrier] of Object.entries(CARRIERS)) {
  histories(
    `a stranger says all that it can by ${name}, and the members work as before`,
    SEEDS,
    (seed) => play(carrier, false, seed),
    TIMEOUT_MS,
  );
}

histories(
  'a page says all that it can by a gateway, and the members work as before',
  SEEDS,
  (seed) => play(CARRIERS['a gateway'] as Carrier, true, seed),
  TIMEOUT_MS,
);
