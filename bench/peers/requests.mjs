// One side of the comparison of requests: `requests.mjs KIND PORT DIST [OTHER_PORT]`. Without OTHER_PORT it answers on 127.0.0.1:PORT, and sends back
// what it is asked; with it, it asks the one there. It prints and reads lines of JSON as ../contract.mjs has them:
//
//   {"event":"started"}                                         it can be asked, or can ask
//   {"atOnce","count"}  {"event":"asked","p50Ms"}
//
// DIST is the folder of our own build. Every library runs by its defaults.
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { median } from '../statistics.mjs';

const [kind, portText, dist, otherText] = process.argv.slice(2);
const port = Number(portText);
const other = otherText === undefined ? undefined : Number(otherText);
const QUESTION = { id: 70_000, room: 'general', text: 'The quick brown fox jumps over the lazy dog.' };
const say = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);

/** Frames with their length before them, one system call each, as one writes it by hand. */
function framed(socket, onFrame) {
  let rest = Buffer.alloc(0);
  socket.setNoDelay(true);
  socket.on('data', (chunk) => {
    rest = rest.length > 0 ? Buffer.concat([rest, chunk]) : chunk;
    let at = 0;
    while (rest.length - at >= 4) {
      const end = at + 4 + rest.readUInt32LE(at);
      if (end > rest.length) break;
      onFrame(rest.subarray(at + 4, end));
      at = end;
    }
    rest = rest.subarray(at);
  });
  return (body) => {
    const frame = Buffer.allocUnsafe(4 + body.length);
    frame.writeUInt32LE(body.length);
    frame.set(body, 4);
    socket.write(frame);
  };
}

/** By kind: makes one side, and returns how it asks. */
const SIDES = {
  async net() {
    const { decode, encode } = await import('@msgpack/msgpack');
    if (other === undefined) {
      const server = createServer((socket) => {
        const write = framed(socket, (frame) => write(encode(decode(frame))));
      });
      await new Promise((done) => server.listen(port, '127.0.0.1', done));
      return undefined;
    }
    const socket = connect(other, '127.0.0.1');
    await new Promise((done) => socket.once('connect', done));
    const waiting = new Map();
    let last = 0;
    const write = framed(socket, (frame) => {
      const [id, answer] = decode(frame);
      waiting.get(id)(answer);
      waiting.delete(id);
    });
    return (question) =>
      new Promise((done) => {
        waiting.set(++last, done);
        write(encode([last, question]));
      });
  },

  async isogossip(cipher) {
    const load = (file) => import(pathToFileURL(`${dist}/${file}`).href);
    const { createCluster, defineRequest } = await load('index.js');
    const { socketTransport } = await load('transport/socket/socket.node.js');
    const echo = defineRequest(130);
    const cluster = await createCluster({
      transport: socketTransport({ bind: `127.0.0.1:${port}` }),
      ...(cipher && { cipher }),
    });
    if (other === undefined) {
      cluster.handle(echo, ({ data }) => data);
      return undefined;
    }
    await cluster.join(`127.0.0.1:${other}`);
    const peer = () => cluster.members().find(({ id, state }) => id !== cluster.id && state === 'alive');
    if (!peer()) await new Promise((done) => cluster.on('joined', done));
    const { id } = peer();
    return (question) => cluster.request(id, echo, question);
  },

  async 'isogossip aes-gcm'() {
    const { aesGcm } = await import(pathToFileURL(`${dist}/cipher/aes-gcm.node.js`).href);
    return SIDES.isogossip(aesGcm([new Uint8Array(32).fill(7)]));
  },

  async moleculer() {
    const { ServiceBroker } = await import('moleculer');
    const name = (at) => `m${at}`;
    const urls = [port, other].filter(Boolean).map((at) => `127.0.0.1:${at}/${name(at)}`);
    const options = { port, udpDiscovery: false, urls, useHostname: false };
    const broker = new ServiceBroker({ nodeID: name(port), logger: false, transporter: { type: 'TCP', options } });
    if (other === undefined) broker.createService({ name: 'echo', actions: { ask: ({ params }) => params } });
    await broker.start();
    if (other === undefined) return undefined;
    await broker.waitForServices('echo', 60_000, 100);
    return (question) => broker.call('echo.ask', question);
  },

  /** Its port is that of the server between the two. */
  async nats() {
    const { connect: connectNats } = await import('@nats-io/transport-node');
    const { decode, encode } = await import('@msgpack/msgpack');
    const connection = await connectNats({ servers: `127.0.0.1:${other ?? port}` });
    if (other === undefined) {
      connection.subscribe('echo', { callback: (_, message) => message.respond(encode(decode(message.data))) });
      await connection.flush();
      return undefined;
    }
    return async (question) => decode((await connection.request('echo', encode(question), { timeout: 10_000 })).data);
  },

  async fetch() {
    if (other === undefined) {
      // Connections must outlast the turns of the other libraries, or one may close under a request.
      const server = createHttpServer({ keepAliveTimeout: 600_000 }, async (request, response) => {
        const chunks = [];
        for await (const chunk of request) chunks.push(chunk);
        response.setHeader('content-type', 'application/json');
        response.end(JSON.stringify(JSON.parse(Buffer.concat(chunks).toString())));
      });
      await new Promise((done) => server.listen(port, '127.0.0.1', done));
      return undefined;
    }
    const url = `http://127.0.0.1:${other}/`;
    return async (question) => (await fetch(url, { method: 'POST', body: JSON.stringify(question) })).json();
  },
};

/** @returns the median latency. */
async function round(ask, atOnce, count) {
  const latencies = [];
  let left = count;
  const one = async () => {
    for (let nowMs = performance.now(); left-- > 0;) {
      const answer = await ask(QUESTION);
      if (answer.id !== QUESTION.id) throw new Error('another answer');
      const thenMs = performance.now();
      latencies.push(thenMs - nowMs);
      nowMs = thenMs;
    }
  };
  await Promise.all(Array.from({ length: atOnce }, one));
  return median(latencies);
}

const ask = await SIDES[kind]();
say({ event: 'started' });
for await (const text of createInterface({ input: process.stdin })) {
  const { atOnce, count } = JSON.parse(text);
  say({ event: 'asked', p50Ms: await round(ask, atOnce, count) });
}
process.exit(0);
