/** Many clients follow a large map under writes, through a rolling restart and a crash. It prints what that costs. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { vi } from 'vitest';
import { commandOf, KEY, onLines } from '../../support/chat/chat.js';
import { startRedis } from '../../support/io/databases.js';
import { test } from './field.js';
import { forwardPort } from './forward.js';
import { type Host, kill } from './network.js';

const PORT = 8080;
const KEYS = 5000;
const CLIENTS = 500;
const CLIENT_PROCESSES = 2;

const program = (name: string) => fileURLToPath(new URL(`../../support/board/${name}.mjs`, import.meta.url));

/** A process, and the JSON lines that it has printed. */
interface Observed<Line> {
  readonly child: ChildProcess;
  readonly lines: Line[];
}
type Replica = Observed<
  { ready: boolean; address: string } & Record<
    'alive' | 'keys' | 'digest' | 'lists' | 'stallMs' | 'rss' | 'heapUsed',
    number
  >
>;
type Followers = Observed<{ receiving: number; digests: number[]; keysMin: number }>;

for (const [runtime, link] of [
  ['Node', 'direct links'],
  ['Bun', 'direct links'],
  ['Deno', 'direct links'],
  ['Node', 'a relay'],
] as const) {
  test(`${CLIENTS} clients end equal to the store on ${runtime} with ${link}`, { timeout: 900_000 }, async ({
    field,
    expect,
    onTestFinished,
  }) => {
    const poll = <T>(message: string, read: () => T) => expect.poll(read, { timeout: 90_000, interval: 200, message });
    const observe = <Line>(name: string, child: ChildProcess): Observed<Line> => {
      const lines: Line[] = [];
      onLines(child, (line) => (line.startsWith('{"') ? lines.push(JSON.parse(line)) : field.tell(`${name}: ${line}`)));
      return { child, lines };
    };

    const [outside, ...hosts] = (await field.hosts(3)) as [Host, Host, Host];
    const urls = hosts.map(({ address }) => `ws://${address}:${PORT}`);
    let discovery = `ISOGOSSIP_JOIN=${urls}`;
    if (link === 'a relay') {
      const redis = await startRedis({ args: ['--unixsocketperm', '777'] });
      onTestFinished(redis.close);
      chmodSync(redis.folder, 0o711);
      await forwardPort(outside, redis.port, `${redis.folder}/redis.sock`);
      await field.network.setFaults({ between: [[hosts[0]], [hosts[1]]] });
      discovery = `ISOGOSSIP_BACKEND=${redis.url.replace('127.0.0.1', outside.address)}`;
    }
    const command = ['env', discovery, `ISOGOSSIP_KEY=${KEY}`, ...(await commandOf(runtime)), program('replica')];

    const all: Replica[] = [];
    const start = (at: 0 | 1) => {
      const replica: Replica = observe(`replica ${at}`, hosts[at].spawn([...command, hosts[at].address, `${PORT}`]));
      all.push(replica);
      return replica;
    };
    const replicas: [Replica, Replica] = [start(0), start(1)];
    const tell = (line: string, to: Observed<unknown>[] = replicas) => {
      for (const { child } of to) child.stdin?.write(`${line}\n`);
    };
    const areReady = async (more = {}) => {
      for (const { lines } of replicas)
        await poll('a replica is ready', () => lines.at(-1)).toMatchObject({ ready: true, alive: 2, ...more });
    };
    await areReady();
    tell(`fill ${KEYS}`, [replicas[0]]);
    await areReady({ keys: KEYS });
    tell('write');

    const each = CLIENTS / CLIENT_PROCESSES;
    const followers = Array.from({ length: CLIENT_PROCESSES }, (_, at): Followers => {
      const args = [program('followers'), `${at * each}`, `${each}`, ...urls.map((url) => `${url}/gossip`)];
      return observe(`clients ${at}`, outside.spawn([process.execPath, ...args]));
    });
    const areReceiving = async (more = () => ({})) => {
      for (const { lines } of followers) {
        const seen = lines.length;
        const isRight = () => expect(lines.slice(seen).at(-1)).toMatchObject({ receiving: each, ...more() });
        // Each process runs hundreds of clients, which takes minutes on a slow machine.
        await vi.waitFor(isRight, { timeout: 300_000, interval: 200 });
      }
    };
    await areReceiving();

    const exitsMs: number[] = [];
    for (const [at, how] of [
      [0, 'SIGTERM'],
      [1, 'SIGTERM'],
      [0, 'SIGKILL'],
    ] as const) {
      field.tell(`== ${how} for replica ${at}`);
      const { child } = replicas[at];
      const signalledMs = Date.now();
      if (how === 'SIGKILL') await kill(child);
      else expect(child.kill(how) && (await once(child, 'close'))).toEqual([0, null]);
      exitsMs.push(Date.now() - signalledMs);
      replicas[at] = start(at);
      await areReady();
      tell('write', [replicas[at]]);
      await areReceiving();
    }

    tell('stop');
    const stoppedMs = Date.now();
    await field.pause(1);
    const digests = () => [...new Set(replicas.map(({ lines }) => lines.at(-1)?.digest))];
    await poll('the replicas are equal', digests).toHaveLength(1);
    tell('digests', followers);
    await areReceiving(() => ({ digests: digests() }));
    // Few keys are deleted, so a much smaller map came from a replica that was still loading.
    for (const { lines } of followers) expect(lines.at(-1)?.keysMin).toBeGreaterThan(0.95 * KEYS);

    const most = (what: 'lists' | 'stallMs' | 'rss' | 'heapUsed', unit = 1) =>
      all.map(({ lines }) => Math.round(Math.max(...lines.map((line) => line[what])) / unit)).join(', ');
    console.log(`${runtime} with ${link} (${replicas[0].lines.at(-1)?.address}): equal after ${Date.now() - stoppedMs} ms
  by replica: longest stall ${most('stallMs')} ms; whole maps sent ${most('lists')}; exit after ${exitsMs.join(', ')} ms
  RSS ${most('rss', 1e6)} MB; heap ${most('heapUsed', 1e6)} MB`);
  });
}
