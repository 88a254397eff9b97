/** The stand-in's transports, modelled on the library's two: UDP and TCP with one packet per connection, or HTTP. */
import { createSocket, type Socket as Datagrams } from 'node:dgram';
import { Agent, createServer as createHttpServer, type IncomingMessage, request } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { Answer } from './peer.js';

/** Handles a received frame. @returns whether it could be decoded. */
export type Receive = (frame: Uint8Array, source: { reliable: boolean }, answer?: Answer) => boolean;

export interface GoCarrier {
  /** What peers dial. */
  readonly address: string;
  transmit(to: string, frame: Uint8Array, reliable: boolean): void;
  exchange(to: string, frame: Uint8Array, done: (answer: Uint8Array | Error) => void): void;
}

/** Frames of at least this size go over TCP. Source: UDPMaxPacketSize of the Go library, like the next constants. */
const DATAGRAM_BYTES = 1400;
const FRAME_BYTES_MAX = 4_194_304;
const TCP_DEADLINE_MS = 2000;
/** How long a request by HTTP waits for its reply. Source: transportMaxWaitTime. */
const HTTP_WAIT_MS = 5000;
/** The high byte of a frame's flags says whether a reply is expected. */
const REPLY_EXPECTED = 0x40;
/** How many free TCP ports to try when the same UDP port is taken. Source: guess. */
const PORT_TRIES = 20;

/** Listens for UDP and TCP on one port. `tcpOnly` disables UDP in both directions, like `ForceReliableTransport`. */
export async function socketCarrier(bind: string, receive: Receive, tcpOnly = false): Promise<GoCarrier> {
  const { host, port } = hostAndPort(bind);
  const server = createServer((socket) => {
    const refuse = () => socket.destroy();
    socket.on('error', refuse);
    readFrame(socket, (frame) => {
      if (frame instanceof Error) return refuse();
      receive(frame, { reliable: true }, (answer) => {
        if (answer) socket.end(withLength(answer));
        else refuse();
      });
    });
  });
  const datagrams = tcpOnly ? undefined : await listenOnBoth(server, host, port);
  datagrams?.on('message', (frame) => receive(frame, { reliable: false }));
  datagrams?.on('error', () => {}); // of a datagram that could not be sent
  if (tcpOnly) await listen(server, host, port);
  return {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    transmit(to, frame, reliable) {
      const there = hostAndPort(to);
      if (datagrams && !reliable && frame.length < DATAGRAM_BYTES) datagrams.send(frame, there.port, there.host);
      else dial(to, frame, (socket) => socket.end()).on('error', () => {});
    },
    exchange(to, frame, done) {
      let open = true;
      const finish = (answer: Uint8Array | Error) => {
        if (open) done(answer);
        open = false;
        socket.destroy();
      };
      const socket = dial(to, frame, () => {});
      readFrame(socket, finish);
      socket.on('error', finish);
      socket.on('close', () => finish(new Error('EOF')));
    },
  };
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => server.once('error', reject).listen(port, host, resolve));
}

/** Listens by TCP and for datagrams at the same port. @throws Error: the address is in use. */
async function listenOnBoth(server: Server, host: string, port: number): Promise<Datagrams> {
  for (let tries = 1; ; tries++) {
    await listen(server, host, port);
    const datagrams = createSocket(host.includes(':') ? 'udp6' : 'udp4');
    try {
      await new Promise<void>((resolve, reject) => {
        datagrams.once('error', reject).bind((server.address() as AddressInfo).port, host, resolve);
      });
      return datagrams;
    } catch (error) {
      datagrams.close();
      await new Promise((resolve) => server.close(resolve));
      if (port !== 0 || tries === PORT_TRIES) throw error;
    }
  }
}

function dial(to: string, frame: Uint8Array, written: (socket: Socket) => void): Socket {
  const socket = connect(hostAndPort(to));
  socket.setTimeout(TCP_DEADLINE_MS, () => socket.destroy(new Error('i/o timeout')));
  socket.write(withLength(frame), () => written(socket));
  return socket;
}

/** Calls back once, with the first frame on a socket or with an error. */
function readFrame(socket: Socket, done: (frame: Uint8Array | Error) => void): void {
  const chunks: Buffer[] = [];
  let length = 0;
  const onData = (chunk: Buffer) => {
    chunks.push(chunk);
    length += chunk.length;
    if (length < 4) return;
    const head = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    const size = head.readUInt32LE();
    if (size <= FRAME_BYTES_MAX && length < 4 + size) return;
    socket.off('data', onData);
    done(size > FRAME_BYTES_MAX ? new Error('the packet is too large') : head.subarray(4, 4 + size));
  };
  socket.on('data', onData);
}

function withLength(frame: Uint8Array): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32LE(frame.length);
  return Buffer.concat([length, frame]);
}

function hostAndPort(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':');
  const port = Number(address.slice(colon + 1));
  if (colon < 0 || !Number.isInteger(port) || port < 0 || port > 65_535) throw new Error(`no address: ${address}`);
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1') || '127.0.0.1', port };
}

export interface HttpOptions {
  bind: string;
  path: string;
  bearer: string;
}

/** Listens for HTTP. The library assumes that every peer uses the same path as itself. */
export async function httpCarrier({ bind, path, bearer }: HttpOptions, receive: Receive): Promise<GoCarrier> {
  const { host, port } = hostAndPort(bind);
  const server = createHttpServer((incoming, response) => {
    const end = (status: number, body?: Uint8Array) => {
      if (!response.writableEnded) response.writeHead(status, { 'content-type': 'application/octet-stream' }).end(body);
    };
    if (incoming.url !== path) return end(404);
    if (bearer !== '' && incoming.headers.authorization !== `Bearer ${bearer}`) return end(401);
    if (incoming.method !== 'POST') return end(405);
    readBody(incoming, (frame) => {
      if (frame instanceof Error) return end(400);
      const asked = ((frame[1] ?? 0) & REPLY_EXPECTED) !== 0;
      if (asked) setTimeout(end, HTTP_WAIT_MS, 204).unref();
      // If there is no reply, the library holds the request until its timeout.
      const answer = asked ? (reply?: Uint8Array) => reply && end(200, reply) : undefined;
      if (!receive(frame, { reliable: asked }, answer)) end(400);
      else if (!asked) end(204);
    });
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(port, host, resolve));
  const agent = new Agent({ keepAlive: true });
  const exchange: GoCarrier['exchange'] = (to, frame, done) => {
    const headers: Record<string, string | number> = {
      'content-type': 'application/octet-stream',
      'content-length': frame.length,
    };
    if (bearer !== '') headers.authorization = `Bearer ${bearer}`;
    const options = { method: 'POST', agent, headers, timeout: TCP_DEADLINE_MS };
    const outgoing = request(new URL(path, to), options, (response) => {
      readBody(response, (body) => {
        const { statusCode } = response;
        done(
          statusCode === 200
            ? body
            : new Error(statusCode === 204 ? 'nil response from peer' : `HTTP error: ${statusCode}`),
        );
      });
    });
    outgoing.on('timeout', () => outgoing.destroy(new Error('timeout')));
    outgoing.on('error', done);
    outgoing.end(frame);
  };
  return {
    address: `http://${host}:${(server.address() as AddressInfo).port}${path}`,
    transmit: (to, frame) => exchange(to, frame, () => {}),
    exchange,
  };
}

function readBody(message: IncomingMessage, done: (body: Uint8Array | Error) => void): void {
  const chunks: Buffer[] = [];
  let length = 0;
  message.on('data', (chunk: Buffer) => {
    length += chunk.length;
    if (length <= FRAME_BYTES_MAX) chunks.push(chunk);
  });
  message.on('end', () => done(length > FRAME_BYTES_MAX ? new Error('the body is too large') : Buffer.concat(chunks)));
}
