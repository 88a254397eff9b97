// An application with chat, a store and jobs. It prints JSON lines.
import process from 'node:process';
import { defineMessage, defineRequest } from 'isogossip';
import { startServer } from 'isogossip/server';
import { createStore } from 'isogossip/store';

const [chat, save, look] = [defineMessage('chat'), defineRequest('save'), defineRequest('look')];
export const server = await startServer({
  authorize: () => true,
  expose: [chat, save, look],
  authorizeChannel: () => true,
});
const { cluster } = server;
const log = (event, fields) =>
  console.log(JSON.stringify({ event, member: cluster.id, loggedMs: Date.now(), ...fields }));

const store = await createStore(cluster, { serverOnly: true, durable: false });
cluster.handle(save, ({ data: { key, acks } }) => store.set(key, true, acks && { acks, timeoutMs: 2000 }));
cluster.handle(look, () => ({
  id: cluster.id,
  alive: cluster.members().filter(({ state }) => state === 'alive').length,
  keys: store.keys().sort(),
  ...cluster.health(),
}));

const { REPORT_CRON = '* * * * * *' } = process.env;
server.cron('report', REPORT_CRON, ({ at, token }) => log('report', { time: at.getTime(), token }));
server.whileLeader('sweeper', ({ signal, token }) => {
  const timer = setInterval(() => log('sweep', { time: Date.now(), token }), 200);
  signal.addEventListener('abort', () => clearInterval(timer));
});
log('started', { pid: process.pid, address: cluster.address });
