// A replica whose browsers follow one map. The arguments are the host and the port. It prints a JSON line twice a
// second, and reads the commands `fill KEYS`, `write` and `stop` from its input.
import { createServer } from 'node:http';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { startServer } from 'isogossip/server';
import { createStore } from 'isogossip/store';
import { digestOf } from './digest.mjs';

const [host, port] = process.argv.slice(2);
let lists = 0;
const entries = () => {
  lists++;
  return map.entries();
};
const server = await startServer({
  authorize: ({ ticket }) => ({ user: ticket }),
  authorizeChannel: () => ({ read: true }),
  sharedState: () => ({ entries, watch: (handler) => map.watch(handler) }),
});
const map = (await createStore(server.cluster, { serverOnly: true, durable: false })).map('board');
const http = createServer((_request, response) => response.end());
server.attach(http);
http.listen(Number(port), host);
let writer;
process.once('SIGTERM', () => {
  clearInterval(writer);
  void server.close().then(() => process.exit());
});

let [stallMs, tickMs] = [0, performance.now()];
setInterval(() => {
  stallMs = Math.max(stallMs, performance.now() - tickMs);
  tickMs = performance.now();
}, 5);
setInterval(() => {
  const { ready } = server.cluster.health();
  const alive = server.cluster.members({ state: 'alive' }).length;
  const { rss, heapUsed } = process.memoryUsage();
  const { address } = server.cluster;
  const digest = digestOf(map.entries());
  console.log(JSON.stringify({ ready, alive, address, keys: map.size, digest, lists, stallMs, rss, heapUsed }));
}, 500);

const note = () => ({ n: Math.floor(Math.random() * 2 ** 30), text: 'x'.repeat(50) });
for await (const line of createInterface({ input: process.stdin })) {
  const [command, keys] = line.split(' ');
  clearInterval(writer);
  for (let at = 0; command === 'fill' && at < Number(keys); at++) {
    await map.set(`note ${at}`, note());
    // Within the store's limits.writesPerS.
    if (at % 100 === 0) await sleep(125);
  }
  if (command !== 'write') continue;
  const all = map.keys();
  const key = () => all[Math.floor(Math.random() * all.length)];
  // In bursts, since each round makes all the clients on this machine copy their maps. They also share its cores to
  // decode every change, and at three times this rate they have too little time left to load the map.
  const burst = () => {
    void map.delete(key());
    for (let count = 0; count < 100; count++) void map.set(key(), note());
  };
  burst();
  writer = setInterval(burst, 6000);
}
