/** Processes that load the package in unusual ways. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { ROOT } from '../../support/io/docs.js';

const PROGRAM = `
import { createRequire } from 'node:module';
import * as imported from 'isogossip';
import { startCluster } from 'isogossip/server';
import { createStore } from 'isogossip/store';

const require = createRequire(process.cwd() + '/');
const required = require('isogossip');
const first = await startCluster();
const second = await require('isogossip/server').startCluster({ join: first.address });
await second.waitFor({ members: 2 });

const ask = required.defineRequest('ask');
first.handle(ask, () => { throw new required.RequestError('NO', 'refused'); });
const error = await second.request(first.id, ask, null).catch((thrown) => thrown);

const gateway = await require('isogossip/gateway').createGateway(first, { url: 'ws://localhost/', expose: [] });
await createStore(first, { name: 'imported' });
const store = await require('isogossip/store').createStore(first, { name: 'required' });
await store.set('key', 1);

console.log(JSON.stringify({
  copies: imported.Cluster === required.Cluster ? 1 : 2,
  shared: first === await require('isogossip/server').startCluster(),
  code: error.code,
  classes: [imported.RequestError, imported.GossipError, required.GossipError].map((one) => error instanceof one),
  plain: new imported.GossipError('ERR_CLOSED', '') instanceof required.RequestError,
  leaves: gateway.leaves,
}));
await Promise.all([first.leave(), second.leave()]);
`;

test.each([
  { copies: 1, flags: [] },
  // As in Jest.
  { copies: 2, flags: ['--no-experimental-require-module'] },
])('works with $copies loaded copies of the package', async ({ copies, flags }) => {
  const args = [...flags, '--input-type=module', '-e', PROGRAM];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT });
  const classes = [true, true, true];
  expect(JSON.parse(stdout)).toEqual({ copies, shared: true, code: 'NO', classes, plain: false, leaves: 0 });
});

/** The server's entry loads most of its code at the first start. */
const STARTED_IN_REQUEST = `
import { AsyncLocalStorage } from 'node:async_hooks';
import { startCluster } from 'isogossip/server';

const user = new AsyncLocalStorage();
const first = await user.run('ada', () => startCluster());
const second = await startCluster({ bind: '127.0.0.1:0', join: first.address });
const who = (await import('isogossip')).defineRequest('who');
first.handle(who, () => user.getStore() ?? 'nobody');
console.log(await second.request(first.id, who, null));
await Promise.all([first.leave(), second.leave()]);
`;

test('handlers do not inherit the request that started the member', async () => {
  const args = ['--input-type=module', '-e', STARTED_IN_REQUEST];
  expect((await promisify(execFile)(process.execPath, args, { cwd: ROOT })).stdout).toBe('nobody\n');
});
