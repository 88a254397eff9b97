/** The Bun page's recipes for Hono and Elysia, each beside a WebSocket route of the application. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect, defineRequest } from 'isogossip/client';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { createProject, type Project } from './project.js';

const PAGE = 'docs/integrations/bun.md';
const ELYSIA = `import { Elysia } from 'elysia';
import { startServer } from 'isogossip/server';
const server = await startServer({ expose: [] });
${/`(const app = new Elysia.*)`/.exec(textOf(PAGE))?.[1]}
  .get('/*', () => 'a page for every path')
  .ws('/echo', { message: (socket, text) => void socket.send(text) })
  .listen({ hostname: '127.0.0.1', port: 8000 });`;
const PROGRAMS = {
  Hono: String(blocksOf(PAGE).find(({ code }) => code.includes('new Hono'))?.code),
  Elysia: ELYSIA,
  // In this mode, Elysia's route for every path would take the requests of its own ws() route.
  'Elysia without aot': ELYSIA.replace('new Elysia({', 'new Elysia({ aot: false,').replace("'/*'", "'/'"),
};

let project: Project;
beforeAll(async () => {
  project = await createProject('bun');
});
afterAll(() => project.remove());

test.each(Object.entries(PROGRAMS))(
  '%s serves the gateway and its own sockets',
  { timeout: 120_000 },
  async (_, code) => {
    const [binaries, port] = await Promise.all([install('bun-deno'), freePort()]);
    const program = `import { defineRequest } from 'isogossip';
const ask = defineRequest('ask');
${code.replace('8000', `${port}`).replace('expose: []', 'expose: [ask], authorize: () => ({ user: "ada", session: "secret" })')}
server.cluster.handle(ask, ({ from }) => (console.log(from, 'printed'), from.session));
console.log('listening');`;
    await writeFile(join(project.folder, 'server.js'), program);
    onTestFinished(() => endAll());
    const server = new Program(join(binaries, 'bun/bin/bun.exe'), ['server.js'], {}, project.folder);
    await server.prints(/listening/);

    const client = connect(`ws://127.0.0.1:${port}/gossip`);
    onTestFinished(() => client.close());
    expect(await client.request(defineRequest('ask'), null, { timeoutMs: 20_000 })).toBe('secret');
    expect((await fetch(`http://127.0.0.1:${port}/gossip/ready`)).status).toBe(200);
    const own = new WebSocket(`ws://127.0.0.1:${port}/echo`).on('open', () => own.send('hello'));
    expect(String(await once(own, 'message').then(([data]) => data))).toBe('hello');
    own.terminate();
    await server.prints(/printed/);
    expect(server.printed).not.toMatch(/secret|error/i);
  },
);
