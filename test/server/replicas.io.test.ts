/** A server runs jobs without a count of replicas only if nothing points to others. */
import { expect, onTestFinished, test } from 'vitest';
import { type StartServerOptions, startServer } from '../../src/server/server.node.js';
import { code } from '../support/cluster-harness.js';
import { freePort } from '../support/io/free-port.js';
// These are loaded on demand, which would count toward a test's timeout.
import '../../src/index.node.js';
import '../../src/server/start-server.node.js';

const key = 'ab'.repeat(32);
const at = `127.0.0.1:${await freePort()}`;
const production = { NODE_ENV: 'production' };
const building = { ...production, NEXT_PHASE: 'phase-production-build' };
const forbidden = new Proxy<Record<string, string>>(
  {},
  {
    get(_target, name) {
      if (name === 'NODE_ENV' || name === 'NEXT_PHASE') throw new Error('not allowed');
    },
  },
);

async function start(options: StartServerOptions) {
  const server = await startServer({ env: {}, logger: {}, ...options });
  onTestFinished(() => server.cluster.close());
  return server;
}

test.each<[string, StartServerOptions, string]>([
  ['in production', { env: production }, 'NODE_ENV'],
  ['with an empty backend', { env: { ...production, ISOGOSSIP_BACKEND: '' } }, 'NODE_ENV'],
  ['with option bind', { bind: at }, 'fixed port'],
  ['with ISOGOSSIP_BIND', { env: { ISOGOSSIP_BIND: at } }, 'fixed port'],
  ['with an advertised URL', { key, advertise: `ws://${at}` }, 'fixed port'],
  ['with seeds', { join: at }, 'seeds'],
])('jobs need the number of replicas %s', async (_name, options, cause) => {
  const server = await start(options);
  const refused = code('ERR_OPTION', new RegExp(`${cause}.*ISOGOSSIP_BACKEND.*ISOGOSSIP_REPLICAS.*those that join`));
  expect(() => server.cron('report', '@daily', () => {})).toThrow(refused);
  expect(() => server.whileLeader('sweeper', () => {})).toThrow(refused);
});

test.each<[string, StartServerOptions]>([
  ['without settings', {}],
  ['on a free port', { bind: '127.0.0.1:0' }],
  ['with ISOGOSSIP_REPLICAS', { env: { ...production, ISOGOSSIP_REPLICAS: '1' } }],
  ['with option replicas', { bind: at, replicas: 1 }],
  ['during next build', { env: building }],
  ['if NODE_ENV is unreadable', { env: forbidden }],
])(
  'a single server leads %s',
  async (_name, options) => {
    const server = await start(options);
    expect(await new Promise((resolve) => server.whileLeader('sweeper', resolve))).toHaveProperty('token');
  },
  20_000,
);

test.each<StartServerOptions>([
  { replicas: 2 },
  { env: { ISOGOSSIP_REPLICAS: '3', ISOGOSSIP_JOIN: '' } },
  { replicas: 2, backend: '' },
])('replicas that cannot meet do not start: %j', async (options) => {
  await expect(start(options)).rejects.toThrow(code('ERR_OPTION', /stay alone; set ISOGOSSIP_JOIN/));
});

test.each<[string, StartServerOptions]>([
  ['seeds', { join: at }],
  ['a fixed port', { bind: at }],
  ['a backend', { key, backend: () => undefined }],
  ['next build', { env: building }],
])('several replicas start with %s', async (_name, options) => {
  const server = await start({ ...options, replicas: 3 });
  expect(() => server.whileLeader('sweeper', () => {})).not.toThrow();
});
