// A service of identical replicas with a leader, a job that runs once, and an owner per key. All manifests
// in examples/ deploy it. Without any environment variables it runs alone, for development.
import { createServer } from 'node:http';
import { defineRequest } from 'isogossip';
import { createElection } from 'isogossip/election';
import { createRing } from 'isogossip/ring';
import { startServer, withShutdown } from 'isogossip/server';

const { PORT = '8080', REPORT_CRON = '* * * * *', SWEEP_MS = '10000' } = process.env;
const { AUTO_RECOVER, STATE_DIRECTORY, VOTERS } = process.env;
const log = (event, fields) => console.log(JSON.stringify({ event, ...fields }));

// Reads the ISOGOSSIP_* variables.
const server = await startServer({
  tags: ['shop'],
  // Safe only if an address leaves ISOGOSSIP_JOIN after its process has ended, as in the Kubernetes manifests.
  autoRecover: AUTO_RECOVER === 'true',
  // Finds the cluster after a restart even if the seeds are gone.
  rememberPeers: STATE_DIRECTORY && `${STATE_DIRECTORY}/peers`,
});
const { cluster } = server;

// A leader, for continuous work. Send the token with each write, so that the database can reject a former leader.
server.whileLeader('sweeper', ({ signal, token }) => {
  const timer = setInterval(() => log('sweep', { time: Date.now(), token }), Number(SWEEP_MS));
  signal.addEventListener('abort', () => clearInterval(timer));
});

// A job that runs on one replica at each planned time.
server.cron('report', REPORT_CRON, ({ at, token }) => log('report', { time: at.getTime(), token }));

// An owner per key: each product's price is cached on one replica.
const prices = new Map();
const getPrice = defineRequest('price');
cluster.handle(getPrice, ({ data: product }) => {
  if (prices.size >= 10_000) prices.clear();
  if (!prices.has(product)) prices.set(product, String(product).length * 100); // stands for a database query
  return { price: prices.get(product), owner: cluster.address };
});
const ring = createRing(cluster, { tag: 'shop' });
ring.on('change', () => {
  for (const product of prices.keys()) if (ring.owner(product)?.id !== cluster.id) prices.delete(product);
});

async function respond(path) {
  const [, product] = /^\/prices\/([\w-]{1,64})$/.exec(path) ?? [];
  if (product) return [200, await ring.request(product, getPrice, product)];
  return path === '/' ? [200, { replicas: ring.size }] : [404, { error: 'not found' }];
}

async function routes({ url = '/' }, response) {
  const [status, body] = await respond(url).catch((error) => {
    log('error', { url, error: error.message });
    return [503, { error: error.code }];
  });
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
// Open requests finish first, because they need the ring. The replica then hands over keys, leadership and votes.
const http = createServer(withShutdown(server, routes, { leaveMs: 25_000 }));
server.attach(http); // adds /gossip/ready and /gossip/live
http.listen(Number(PORT));

// Replicas with stable addresses, as in a StatefulSet, can also hold an election among voters that you list.
if (VOTERS) {
  const election = await createElection(cluster, { name: 'shop', voters: VOTERS.split(',') });
  const logElected = () => log('elected', { address: cluster.address });
  election.on('elected', logElected);
  if (election.lease) logElected();
}
