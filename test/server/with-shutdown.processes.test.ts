/** What `withShutdown` does on Node alone. `test/system/runtime/shutdown.runtime.ts` has the steps on each runtime. */
import { existsSync } from 'node:fs';
import { afterAll, expect, test } from 'vitest';
import { startCluster, withShutdown } from '../../src/server/server.node.js';
import { freePort } from '../support/io/free-port.js';
import { endAll, Program } from '../support/io/program.js';

afterAll(endAll);

const PRELUDE = `
  import { once } from 'node:events';
  import { createServer } from 'node:http';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { startCluster, startServer, withShutdown } from 'isogossip/server';

  async function listen(handler, port = 0) {
    const http = createServer(handler).listen(port, '127.0.0.1');
    await once(http, 'listening');
    return { http, url: 'http://127.0.0.1:' + http.address().port };
  }
  const stop = () => process.kill(process.pid, 'SIGTERM');
`;

/** @returns what the program has printed, once it has exited with 0. */
async function run(code: string, env = {}): Promise<string> {
  const program = new Program(process.execPath, ['--input-type=module', '-e', PRELUDE + code], env);
  expect(await program.ended, program.printed).toBe(0);
  return program.printed;
}

test('wrong arguments throw before a signal handler is installed', async () => {
  await using cluster = await startCluster({ bind: '127.0.0.1:0', env: {} });
  const handlers = process.listenerCount('SIGTERM');
  const handler = () => {};
  expect(() => withShutdown(Promise.resolve(cluster) as never, handler)).toThrow('await startServer()');
  expect(() => withShutdown(cluster, {} as never)).toThrow('and a function');
  expect(() => withShutdown(cluster, handler, { timeoutMs: 1 } as never)).toThrow('timeoutMs is unknown');
  for (const leaveMs of [-1, Number.NaN, Number.POSITIVE_INFINITY])
    expect(() => withShutdown(cluster, handler, { leaveMs })).toThrow('must be from 0 to');
  expect(process.listenerCount('SIGTERM')).toBe(handlers);
});

test.concurrent('a handler that throws is logged, and responds with 500', async () => {
  const printed = await run(`
    import { Readable } from 'node:stream';
    const routes = {
      '/throws': (response) => { response.setHeader('content-length', 9); throw new Error('at once'); },
      '/status': (response) => response.writeHead(400, 'two\\nlines'),
      '/length': (response) => response.writeHead(200, { 'content-length': 9, name: '日本' }),
      '/chunked': (response) => response.writeHead(200, { 'transfer-encoding': 'chunked', name: '日本' }),
      '/empty': (response) => response.writeHead(204, { name: '日本' }),
      '/pipes': (response) => { Readable.from(['late']).pipe(response); throw new Error('piped'); },
      '/rejects': async () => { throw new Error('later at redis://ada:hunter2@cache'); },
      '/breaks': async (response) => { response.write('half'); await sleep(50); throw new Error('midway'); },
    };
    const handler = withShutdown(await startCluster(), ({ url }, response) => routes[url](response), { noticeMs: 0 });
    const { url } = await listen(handler);
    for (const path in routes) {
      const response = await fetch(url + path);
      console.log(path, response.status, await response.text().then(() => 'whole', () => 'cut off'));
    }
    stop();
  `);
  expect(printed.match(/^\/.*/gm)).toEqual([
    '/throws 500 whole',
    '/status 500 whole',
    '/length 500 whole',
    '/chunked 500 whole',
    '/empty 500 whole',
    '/pipes 500 whole',
    '/rejects 500 whole',
    '/breaks 200 cut off',
  ]);
  expect(printed.match(/(?<=the HTTP handler failed: )(at once|later|midway)/g)).toHaveLength(3);
  expect(printed).toContain('Error: later at redis://***@cache');
  expect(printed).not.toContain('hunter2');
  expect(printed).not.toContain('still open');
});

test.concurrent('a hook that throws again only ends the connection', async () => {
  const printed = await run(`
    function routes(_request, response) {
      response.writeHead = () => { throw new Error('hook'); };
      response.end();
    }
    const { url } = await listen(withShutdown(await startCluster(), routes, { noticeMs: 0 }));
    await fetch(url).catch(() => console.log('cut off'));
    stop();
  `);
  expect(printed).toContain('cut off');
});

test.concurrent('a list of headers arrives whole during the shutdown', async () => {
  const printed = await run(`
    const pairs = [['set-cookie', 'a=1'], ['set-cookie', 'b=2']];
    const routes = ({ url }, response) => response.writeHead(200, url === '/flat' ? pairs.flat() : pairs).end();
    const { url } = await listen(withShutdown(await startCluster(), routes, { noticeMs: 600_000 }));
    stop();
    await once(process, 'SIGTERM');
    for (const path of ['/flat', '/pairs']) {
      const { status, headers } = await fetch(url + path);
      console.log(path, status, headers.get('connection'), headers.getSetCookie().join());
    }
    process.exit();
  `);
  expect(printed.match(/^\/.*/gm)).toEqual(['/flat 200 close a=1,b=2', '/pairs 200 close a=1,b=2']);
});

test.concurrent('forgets a handler that waits for an aborted upload', async () => {
  const printed = await run(`
    import { connect } from 'node:net';
    import { setFlagsFromString } from 'node:v8';
    import { runInNewContext } from 'node:vm';
    const routes = (request) => new Promise((resolve) => request.resume().on('end', resolve));
    const { http } = await listen(withShutdown(await startCluster(), routes, { noticeMs: 0 }));
    const visitor = connect(http.address().port, '127.0.0.1');
    visitor.write('POST / HTTP/1.1\\r\\nHost: localhost\\r\\nContent-Length: 9\\r\\n\\r\\nhalf');
    http.on('request', (_request, response) => {
      response.once('close', stop);
      visitor.destroy();
    });
    setFlagsFromString('--expose-gc');
    setInterval(runInNewContext('gc'), 100);
  `);
  expect(printed).not.toContain('still open');
});

test.concurrent('waits for a handler that goes on after its response', async () => {
  const printed = await run(`
    const cluster = await startCluster();
    async function routes(_request, response) {
      response.end();
      stop();
      await sleep(500);
      console.log('afterwards:', cluster.status);
    }
    await fetch((await listen(withShutdown(cluster, routes, { noticeMs: 0 }))).url);
  `);
  expect(printed).toContain('afterwards: connected');
});

test.concurrent.for([
  ['pipelined requests', 'handler(request, response)'],
  ['a request in a middleware', "response.once('close', () => setImmediate(handler, request, response))"],
])('forgets %s of a visitor who has gone', async ([, pass]) => {
  const printed = await run(`
    import { connect } from 'node:net';
    const handler = withShutdown(await startCluster(), () => {}, { noticeMs: 0, requestsMs: 500 });
    const { http } = await listen((request, response) => ${pass});
    const visitor = connect(http.address().port, '127.0.0.1');
    visitor.write('GET / HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n'.repeat(20));
    const [{ socket }] = await once(http, 'request');
    visitor.destroy();
    await once(socket, 'close');
    stop();
  `);
  expect(printed).not.toMatch(/still open|MaxListeners/);
});

test.concurrent('hot reloads and several members share one shutdown', async () => {
  const printed = await run(`
    const other = await startCluster({ bind: '127.0.0.1:0' });
    const members = [other];
    for (let edit = 1; edit <= 20; edit++) {
      const server = await startServer({ expose: [] });
      members[1] = server.cluster;
      const beforeExit = () => console.log('edit', edit, members.map(({ status }) => status).join());
      withShutdown(server, () => {}, { noticeMs: 0, beforeExit });
    }
    await listen(withShutdown(other, () => {}));
    console.log('handlers:', process.listenerCount('SIGTERM'));
    stop();
  `);
  expect(printed.match(/^(edit|handlers).*/gm)).toEqual(['handlers: 1', 'edit 20 closed,closed']);
});

test.concurrent('each beforeExit runs once, in order, despite a failure', async () => {
  const code = `${PRELUDE}
    const [orders, metrics] = ['orders', 'metrics'].map((name) => async () => {
      await sleep(name === 'orders' ? 100 : 0);
      console.log('saved', name);
    });
    const fails = () => Promise.reject(new Error('no database'));
    for (const beforeExit of [orders, fails, metrics, orders, undefined])
      await listen(withShutdown(await startServer(), () => {}, { noticeMs: 0, beforeExit }));
    stop();`;
  const program = new Program(process.execPath, ['--input-type=module', '-e', code]);
  expect(await program.ended, program.printed).toBe(1);
  expect(program.printed.match(/^saved.*/gm)).toEqual(['saved orders', 'saved metrics']);
});

test.concurrent('a hot reload replaces only its own beforeExit', async () => {
  const code = `
    const saves = (name) => ({ noticeMs: 0, beforeExit: () => console.log('saved', name) });
    async function metrics() {
      await listen(withShutdown(await startCluster(), () => {}, saves('metrics')));
    }
    async function main(edit) {
      const cluster = await startCluster({ logger: {} });
      for (const name of ['orders', 'carts']) withShutdown(cluster, () => {}, saves(name + edit));
    }
    await main(1);
    await metrics();
    await main(2);
    stop();
  `;
  const printed = await run(code, { NODE_ENV: 'development' });
  expect(printed.match(/(?<=^saved ).*/gm)).toEqual(['metrics', 'orders2', 'carts2']);
});

test.concurrent.for([
  ['asks for the server again', `await serve('orders'); await serve('carts');`, ['orders', 'carts']],
  ['has no beforeExit', `await serve('orders'); await serve();`, ['orders']],
  ['reloads without one', `await serve('orders', { expose: [] }); await serve(undefined, { expose: [] });`, ['orders']],
] as const)('a later call that %s drops nothing', async ([, calls, saved]) => {
  const code = `
    async function serve(name, options) {
      const beforeExit = name && (() => console.log('saved', name));
      await listen(withShutdown(await startServer(options), () => {}, { noticeMs: 0, beforeExit }));
    }
    ${calls}
    stop();
  `;
  expect((await run(code, { NODE_ENV: 'development' })).match(/(?<=^saved ).*/gm)).toEqual(saved);
});

test.concurrent('browsers stay until the HTTP requests have ended', async () => {
  const printed = await run(`
    import { connect } from 'isogossip/client';
    const server = await startServer({ authorize: () => true, expose: [] });
    server.gateway.on('disconnected', () => console.log('step: disconnected'));
    async function routes(_request, response) {
      stop();
      await sleep(2500);
      console.log('step: responded, listening:', http.listening);
      response.end();
    }
    const { http, url } = await listen(withShutdown(server, routes, { noticeMs: 0, requestsMs: 60_000 }));
    server.attach(http);
    await connect({ gateways: url.replace('http', 'ws') + '/gossip', logger: {} }).whenReady();
    await fetch(url);
  `);
  expect(printed.match(/(?<=^step: ).*/gm)).toEqual(['responded, listening: false', 'disconnected']);
});

test.concurrent('a port that members use stays open, and refuses routes', async () => {
  const PORT = `${await freePort()}`;
  const code = `
    const server = await startServer();
    async function routes(_request, response) {
      stop();
      await sleep(500);
      for (const path of ['/', '/gossip/live', '/gossip/members']) console.log(path, (await fetch(url + path)).status);
      response.end();
    }
    const { http, url } = await listen(withShutdown(server, routes, { noticeMs: 0 }), process.env.PORT);
    server.attach(http);
    await fetch(url);
  `;
  const env = { PORT, ISOGOSSIP_JOIN: `ws://127.0.0.1:${PORT}`, ISOGOSSIP_KEY: 'ab'.repeat(32) };
  expect((await run(code, env)).match(/^\/.*/gm)).toEqual(['/ 503', '/gossip/live 200', '/gossip/members 426']);
});

/** Gives a command a terminal. Its options differ outside Linux. */
const SCRIPT = '/usr/bin/script';
test.runIf(process.platform === 'linux' && existsSync(SCRIPT))('Ctrl-C on a terminal skips the pause', async () => {
  const CODE = `${PRELUDE}
    await listen(withShutdown(await startCluster(), () => {}, { noticeMs: 600_000 }));
    console.log('listening');`;
  const command = 'exec "$NODE" --input-type=module -e "$CODE"';
  const program = new Program(SCRIPT, ['-qec', command, '/dev/null'], { CODE, NODE: process.execPath });
  await program.prints(/listening/);
  program.type('\x03');
  expect(await program.ended, program.printed).toBe(0);
});
