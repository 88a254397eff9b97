// One start of ../start.mjs: `start.mjs KIND DIST`. It reports the time from its first line until it is ready.
import { BROKER_PORT, built, HOST, KEY, MEMBER_PORT } from './commands.mjs';

const [kind, dist] = process.argv.slice(2);
const [startMs, startUsage] = [performance.now(), process.cpuUsage()];
const options = { bind: `${HOST}:${MEMBER_PORT}`, key: KEY, env: {}, logger: {} };

async function listen() {
  // As Express and Fastify get it. An `import` would also load Node's `fetch` library, for every system.
  const http = process.getBuiltinModule('node:http').createServer();
  await new Promise((done) => http.listen(0, HOST, done));
  return http;
}

const STARTS = {
  async member() {
    const { startCluster } = await built('server/server.node', dist);
    await startCluster(options);
  },
  async server() {
    const { startServer } = await built('server/server.node', dist);
    (await startServer(options)).attach(await listen());
  },
  async moleculer() {
    const { ServiceBroker } = await import('moleculer');
    await new ServiceBroker({ logger: false, transporter: { type: 'TCP', options: { udpDiscovery: false } } }).start();
  },
  async NATS() {
    const { connect } = await import('@nats-io/transport-node');
    await connect({ servers: `${HOST}:${BROKER_PORT}` });
  },
  async 'Socket.IO'() {
    const { Server } = await import('socket.io');
    new Server(await listen());
  },
};

await STARTS[kind]();
const { user, system } = process.cpuUsage(startUsage);
console.log(JSON.stringify({ event: 'started', wallMs: performance.now() - startMs, cpuMs: (user + system) / 1000 }));
