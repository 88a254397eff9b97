// @ts-check
/** The application that the tests add to the page's server. It knows nothing about monitoring. */
import { setTimeout as sleep } from 'node:timers/promises';
import { defineMessage, defineRequest, defineStream, RequestError } from 'isogossip';
import pg from 'pg';

export const order = defineRequest('order');
export const broken = defineRequest('broken');
export const refused = defineRequest('refused');
export const startJob = defineRequest('startJob');
export const report = defineStream('report');
export const endless = defineStream('endless');
export const note = defineMessage('note');
export const restock = defineRequest('restock');
const unhandled = defineRequest('say "hi" \\\nnow');
const reserve = defineRequest('reserve');
const reserved = defineMessage('reserved');

/**
 * Throws after a pause, so that the handlers of several users overlap.
 * @param {string} message
 */
async function fail(message) {
  await sleep(100);
  throw Object.assign(new Error(message), { password: 'top-secret' });
}

/** @type {import('isogossip/server').StartServerOptions} */
export const options = {
  authorize: ({ ticket }) => ({ user: ticket || 'visitor' }),
  authorizeChannel: () => true,
  expose: [order, broken, refused, startJob, restock, report, endless, note],
  onPublish: ({ data }) => fail(`note of ${data}`),
};

/** @param {import('isogossip/server').Server} server */
export async function serve(server) {
  const { cluster, channels, streams } = server;
  const pool = new pg.Pool({ connectionString: process.env.ISOGOSSIP_BACKEND }).on('error', () => {});
  const other = () => String(cluster.members().find(({ id }) => id !== cluster.id)?.id);

  cluster.handle(order, () => cluster.request(other(), reserve, 'book'));
  cluster.handle(reserve, async ({ data }) => {
    await pool.query('SELECT 1');
    await channels.publish('stock', reserved, data);
  });
  cluster.handle(restock, () => cluster.request(other(), unhandled, 1).catch(({ code }) => code));
  cluster.handle(broken, ({ data }) => fail(`request of ${data}`));
  cluster.handle(refused, () => Promise.reject(new RequestError('sold-out')));
  // A user's request registers the job, which must not run as that user.
  cluster.handle(startJob, () => void server.cron('bill', '* * * * * *', () => fail('job')));
  streams.handle(report, async function* ({ data }) {
    yield 'first';
    await fail(`stream of ${data}`);
  });
  streams.handle(endless, async function* ({ signal }) {
    for (;;) yield await sleep(50, 'more', { signal });
  });

  // These keep an idle replica polling its backend.
  server.cron('leap', '0 0 29 2 *', () => {});
  server.whileLeader('sweeper', () => {});

  await cluster.waitFor({ members: 2 });
  (await channels.subscribe('stock')).on(reserved, () => {});
  console.log(`serving as ${cluster.id}`);
}
