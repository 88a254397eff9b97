/** The built dashboard on a real cluster: as a command, from CommonJS and in a server bundle. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { serveOnLoopback } from '../../src/dashboard/loopback.node.js';
import type { View } from '../../src/dashboard/view.js';
import { createCluster } from '../../src/index.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { needsPosix } from '../support/posix.js';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const CLI = `${ROOT}dist/cli/main.js`;
const run = promisify(execFile);

async function serve() {
  const server = await serveOnLoopback(async () => new Response('page'), 0);
  onTestFinished(server.close);
  return server.url;
}

test("the command shows a cluster from outside, and its contact's crash", { timeout: 60_000 }, async () => {
  const cluster = await createCluster({
    transport: socketTransport({ bind: '127.0.0.1:0' }),
    preset: 'local',
    metadata: { name: 'Ada' },
  });
  onTestFinished(() => cluster.leave());
  const child = spawn(process.execPath, [CLI, 'dashboard', '--json', '--join', cluster.address], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [line] = await once(createInterface(child.stdout), 'line');
  const { url } = JSON.parse(line);

  const names = async () => {
    const view = (await (await fetch(`${url}?file=data.json`)).json()) as View;
    return view.overview.value?.members.rows.map(({ name, state }) => `${name} ${state}`);
  };
  await expect.poll(names, { timeout: 20_000 }).toEqual(['Ada alive']);
  expect(cluster.members()).toHaveLength(1);

  const other = await createCluster({
    transport: socketTransport({ bind: '127.0.0.1:0' }),
    preset: 'local',
    join: cluster.address,
    metadata: { name: 'Ben' },
  });
  onTestFinished(() => other.leave());
  await expect.poll(names, { timeout: 20_000 }).toEqual(['Ada alive', 'Ben alive']);
  await cluster.close();
  await expect.poll(names, { timeout: 20_000 }).toEqual(['Ada dead', 'Ben alive']);
  needsPosix('SIGINT');
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual([0, null]);
});

test('the command rejects an invalid port', async () => {
  await expect(run(process.execPath, [CLI, 'dashboard', '--port', '80a'])).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--port must be a number'),
  });
});

test.each([
  ['localhost:9000', 200],
  ['[::1]', 200],
  ['other.test', 421],
  ['localhost.other.test', 421],
  ['127.0.0.1.other.test:80', 421],
])('responds to the Host header %s with %i', async (host, status) => {
  const [response] = (await once(get(await serve(), { headers: { host } }), 'response')) as [IncomingMessage];
  expect(response.resume().statusCode).toBe(status);
});

test('names the fix for a port in use', async () => {
  const port = Number(new URL(await serve()).port);
  await expect(serveOnLoopback(async () => new Response(), port)).rejects.toThrow(/EADDRINUSE.*--port/);
});

const APP = `
const { createCluster } = require('isogossip');
const { createDashboard } = require('isogossip/dashboard');
const { socketTransport } = require('isogossip/transport/socket');
createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) }).then(async (cluster) => {
  const get = (file) => createDashboard(cluster)(new Request('http://app.test/ops?file=' + file));
  const script = await (await get('page.js')).text();
  const { overview } = await (await get('data.json')).json();
  console.log(script.includes('d3-force'), overview.value.states.alive);
  await cluster.leave();
});`;

test.each(['CommonJS', 'a minified bundle'])('serves its page from %s', { timeout: 60_000 }, async (form) => {
  let code = APP.replace("'isogossip'", "'./dist/cjs/index.node.js'")
    .replace('isogossip/dashboard', './dist/cjs/dashboard/dashboard.js')
    .replace('isogossip/transport/socket', './dist/cjs/transport/socket/socket.node.js');
  if (form !== 'CommonJS') {
    const stdin = { contents: APP, resolveDir: ROOT };
    const { outputFiles } = await build({ stdin, bundle: true, minify: true, platform: 'node', write: false });
    code = outputFiles[0]?.text as string;
  }
  const running = run(process.execPath, ['-'], { cwd: ROOT });
  running.child.stdin?.end(code);
  expect((await running).stdout).toBe('true 1\n');
});
