// The child's side of ../scene.mjs: takes commands as JSON lines, and has helpers that the programs share.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export const HOST = '127.0.0.1';
export const BROKER_PORT = 7000;
export const MEMBER_PORT = 8000;
export const CLIENT_PORT = 8080;
export const TEXT = 'x'.repeat(100);
export const KEY = '07'.repeat(32);

/** A value of about 100 bytes. */
export const userRecord = (id) => ({
  id,
  name: `user ${id}`,
  email: `user${id}@example.org`,
  score: id / 2,
  tags: ['a', 'b'],
});

/** Imports a file of the built package, or of the build in the folder `dist`. */
export const built = (file, dist = '../../dist') => import(`${dist}/${file}.js`);

/** Starts member `index` of an encrypted cluster. It joins the first `count`, or relays through a `backend`. */
export async function startMember(index, count, { dist, backend, ...options } = {}) {
  const { startCluster } = await built('server/server.node', dist);
  const join = Array.from({ length: count }, (_, other) => `${HOST}:${MEMBER_PORT + other}`);
  return startCluster({
    ...(backend ? { backend } : { bind: `${HOST}:${MEMBER_PORT + index}`, join }),
    key: KEY,
    env: {},
    ...options,
  });
}

/** Runs the commands that the parent sends. */
export function serve(commands) {
  createInterface({ input: process.stdin }).on('line', async (line) => {
    const { name, args } = JSON.parse(line);
    console.log(JSON.stringify({ event: name, result: await commands[name](...args) }));
  });
  console.log(JSON.stringify({ event: 'started' }));
}

/** Calls `work` at a steady rate, each time in a new event loop turn, with at most 20 calls in flight. */
export async function paced(count, perSecond, work) {
  const running = new Set();
  const startMs = performance.now();
  for (let i = 0; i < count; i++) {
    await sleep(Math.max(1, startMs + (1000 * i) / perSecond - performance.now()));
    if (running.size >= 20) await Promise.race(running);
    const call = Promise.resolve(work(i)).then(() => running.delete(call));
    running.add(call);
  }
  await Promise.all(running);
}

/** @throws if the condition does not come true in time. */
export async function until(what, condition, timeoutMs = 60_000) {
  for (const endMs = performance.now() + timeoutMs; !(await condition()); await sleep(50)) {
    if (performance.now() > endMs) throw new Error(`timed out waiting until ${what}`);
  }
}
