// @ts-check
// The bytes that a client receives on its TCP connection for 1 MB of JSON rows, with and without `deflate()`.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { WebSocket } from 'ws';

const NAMES = ['Ada', 'Ben', 'Chloe', 'Dmitri', 'Elena', 'Farid', 'Grace', 'Hiro', 'Ines', 'Jonas', 'Kavya', 'Liam'];
const STATES = ['open', 'paid', 'shipped', 'refunded'];

/** Orders with pseudo-random fields, the same in each run. @param {number} jsonBytes */
function orders(jsonBytes) {
  const rows = [];
  for (let id = 0, bytes = 0; bytes < jsonBytes; id++) {
    const random = createHash('sha256').update(String(id)).digest();
    const name = `${NAMES[random.readUInt8(0) % NAMES.length]}`;
    const row = {
      id,
      name,
      email: `${name.toLowerCase()}${random.readUInt16LE(1)}@example.com`,
      status: STATES[random.readUInt8(3) % STATES.length],
      total: random.readUInt16LE(4) / 100,
      createdAt: new Date(Date.UTC(2026, 0) + random.readUInt32LE(6)).toISOString(),
    };
    bytes += JSON.stringify(row).length + 1;
    rows.push(row);
  }
  return rows;
}

/**
 * @param {{ jsonBytes: number }} options
 * @returns {Promise<{ what: string, plainBytes: number, deflateBytes: number }[]>}
 */
export async function measureCompression({ jsonBytes }) {
  // Loaded here, because the list of parts must load without a build.
  const { connect } = await import('isogossip/client');
  const { deflate } = await import('isogossip/compressor/deflate');
  const { startServer } = await import('isogossip/server');
  const rows = orders(jsonBytes);
  const byId = new Map(rows.map((row) => [String(row.id), row]));
  const server = await startServer({
    compressor: deflate(),
    logger: {},
    authorize: () => true,
    authorizeChannel: () => ({ read: true }),
    snapshot: () => rows,
    sharedState: () => ({ entries: () => byId.entries(), watch: () => () => {} }),
  });
  const http = createServer().listen(0, '127.0.0.1');
  server.attach(http);
  await once(http, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (http.address());

  /** @param {'snapshot' | 'state'} event @param {import('isogossip').Compressor} [compressor] */
  async function bytesFor(event, compressor) {
    let socket = { bytesRead: 0 };
    class Watched extends WebSocket {
      /** @param {string} url */
      constructor(url) {
        super(url);
        this.on('upgrade', (response) => {
          socket = response.socket;
        });
      }
    }
    const client = connect({ gateways: `ws://127.0.0.1:${port}/gossip`, compressor, WebSocket: Watched });
    const room = await client.subscribe('orders');
    await new Promise((resolve) => room.on(event, resolve));
    await client.close();
    return socket.bytesRead;
  }

  try {
    const results = [];
    for (const what of /** @type {const} */ (['snapshot', 'state']))
      results.push({ what, plainBytes: await bytesFor(what), deflateBytes: await bytesFor(what, deflate()) });
    return results;
  } finally {
    await server.close();
    http.close();
  }
}
