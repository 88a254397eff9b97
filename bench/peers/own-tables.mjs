// @ts-check
// The server or the tabs of ../own-tables.mjs. Both systems read the same SQLite table, and use the same schemas.
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { DatabaseSync } from 'node:sqlite';
import { WebSocket } from 'ws';
import * as z from 'zod';
import { built, CLIENT_PORT, HOST, serve, userRecord } from './commands.mjs';

/** @type {{ kind: 'isogossip' | 'socket.io', rows: number, tabs: number, isServer?: boolean }} */
const { kind, rows, tabs: count, isServer } = JSON.parse(process.argv[2] ?? '');
const ORIGIN = `ws://${HOST}:${CLIENT_PORT}`;

const row = z.object({ name: z.string(), email: z.string(), score: z.number() });
const edit = z.object({ id: z.string(), name: z.string() });

function openTable() {
  const database = new DatabaseSync(':memory:');
  database.exec('CREATE TABLE users (id TEXT PRIMARY KEY, name TEXT, email TEXT, score REAL)');
  const insert = database.prepare('INSERT INTO users VALUES (?, ?, ?, ?)');
  for (const { id, name, email, score } of Array.from({ length: rows }, (_, id) => userRecord(id)))
    insert.run(String(id), name, email, score);
  const select = database.prepare('SELECT * FROM users');
  const update = database.prepare('UPDATE users SET name = :name WHERE id = :id');
  return {
    read: () => select.all().map((one) => [one.id, one]),
    write: (/** @type {z.infer<typeof edit>} */ change) => update.run(change),
  };
}

/**
 * @typedef {object} System
 * @property {(http: import('node:http').Server, table: ReturnType<typeof openTable>) => Promise<void>} attach
 * @property {(user: string, onRows: (rows: Map<string, { name: string }>) => void) => Promise<Tab>} open
 * @typedef {{ write(change: z.infer<typeof edit>): unknown, reconnect(): unknown }} Tab
 */

/** @type {Record<typeof kind, System>} */
const SYSTEMS = {
  isogossip: {
    async attach(http, table) {
      const write = (await built('index')).defineRequest('write', { request: edit });
      const server = await (await built('server/server.node')).startServer({
        env: {},
        authorize: (/** @type {{ ticket: string }} */ { ticket }) => ({ user: ticket }),
        authorizeChannel: () => ({ read: true }),
        expose: [write],
        sharedState: { load: table.read, schema: row },
      });
      server.cluster.handle(write, async (/** @type {{ data: z.infer<typeof edit> }} */ { data }) => {
        table.write(data);
        await server.channels.refresh('users');
      });
      server.attach(http);
    },
    async open(ticket, onRows) {
      const { connect, defineRequest } = await built('client/index');
      const client = connect({ gateways: `${ORIGIN}/gossip`, ticket, WebSocket });
      (await client.subscribe('users')).on('state', onRows);
      return { write: (change) => client.request(defineRequest('write'), change), reconnect: () => client.reconnect() };
    },
  },
  'socket.io': {
    async attach(http, table) {
      const { Server } = await import(String('socket.io'));
      const io = new Server(http);
      const read = () => table.read().map(([id, one]) => [id, row.parse(one)]);
      io.on('connection', (/** @type {EventEmitter} */ socket) => {
        socket.emit('rows', read());
        socket.on('write', (change) => {
          table.write(edit.parse(change));
          io.emit('rows', read());
        });
      });
    },
    async open(_user, onRows) {
      const dial = () =>
        new WebSocket(`${ORIGIN}/socket.io/?EIO=4&transport=websocket`).on('message', function (frame) {
          // Packet 0 opens the connection, 2 is a ping, 40 enters the main namespace, and 42 is an event.
          const text = String(frame);
          if (text.startsWith('0')) this.send('40');
          else if (text === '2') this.send('3');
          else if (text.startsWith('42')) onRows(new Map(JSON.parse(text.slice(2))[1]));
        });
      let socket = dial();
      return {
        write: (change) => socket.send(`42${JSON.stringify(['write', change])}`),
        reconnect() {
          socket.close();
          socket = dial();
          return once(socket, 'open');
        },
      };
    },
  },
};

/** Emits a tab's index whenever it gets rows. */
const received = new EventEmitter();
/** @type {Tab[]} */
const tabs = [];
let edits = 0;

if (isServer) {
  const http = createServer();
  await SYSTEMS[kind].attach(http, openTable());
  await once(http.listen(CLIENT_PORT, HOST), 'listening');
} else {
  for (let index = 0; index < count; index++) {
    const loaded = once(received, String(index));
    tabs.push(await SYSTEMS[kind].open(`user${index}`, (all) => received.emit(String(index), all)));
    await loaded;
  }
}

serve({
  /** @returns the milliseconds from an edit until every tab has the row. */
  async write() {
    const [name, startMs] = [`edit ${++edits}`, performance.now()];
    const states = Promise.all(tabs.map((_, index) => once(received, String(index))));
    tabs[0]?.write({ id: '0', name });
    for (const [all] of await states)
      if (all.size !== rows || all.get('0').name !== name) throw new Error('a tab has the wrong rows');
    return performance.now() - startMs;
  },
  reconnect: () => Promise.all(tabs.map((tab) => tab.reconnect())).then(() => count),
});
