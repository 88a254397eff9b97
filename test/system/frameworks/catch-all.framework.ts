/** `attach` beside a route that serves a page for every path, with and without the guide's exemption. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { connect, defineRequest } from '../../../src/client/index.js';
import { textOf } from '../../support/io/docs.js';
import { endAll, Program } from '../../support/io/program.js';
import { createProject, type Project } from './project.js';

let project: Project;
beforeAll(async () => {
  project = await createProject('servers');
});
afterEach(endAll);
afterAll(() => project?.remove());

const HOSTS = ['Hono', 'Fastify', 'Express'];

/** Starts an application with a catch-all route, and loads its page. Only then does a proxy listen for upgrades. */
async function openCatchAll(host: string, exemption = '') {
  const code = readFileSync(join(project.folder, 'catch-all.js'), 'utf8');
  writeFileSync(join(project.folder, 'edited.js'), code.replace(`// ${host}`, exemption));
  const program = new Program(process.execPath, ['edited.js', host], {}, project.folder);
  const address = `127.0.0.1:${await program.prints(/port (\d+)/)}`;
  const loadPage = async () => expect(await (await fetch(`http://${address}/any/path`)).text()).toBe('page');
  await loadPage();
  return { program, loadPage, url: `ws://${address}/gossip` };
}

test.each(HOSTS)('a catch-all route of %s refuses, and is named', async (host) => {
  const { program, url } = await openCatchAll(host);
  const socket = new WebSocket(url).on('error', () => {});
  expect(await new Promise((resolve) => socket.on('close', resolve))).toBe(1006);
  await program.prints(/refused a visitor at \/gossip with status 200 .*catch-all route/);
});

test.each(HOSTS)("the guide's line exempts the gateway in %s", async (host) => {
  const [, line] = new RegExp(`^\\| ${host} \\|.*\\| \`(.*)\` \\|$`, 'm').exec(textOf('docs/troubleshooting.md')) ?? [];
  const { program, loadPage, url } = await openCatchAll(host, line);
  const client = connect({ gateways: `${url}?room=1`, WebSocket: WebSocket as never });
  onTestFinished(() => client.close());
  await client.whenReady();
  // A proxy's refusal would arrive about as late as this page.
  await loadPage();
  expect(await client.request(defineRequest('hello'), null)).toBe('gateway');
  expect(program.printed.match(/upgrade listener.*/g) ?? []).toEqual(
    host === 'Express' ? [] : [expect.stringContaining('does not refuse the visitor')],
  );
});
