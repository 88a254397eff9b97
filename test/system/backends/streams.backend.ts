/** Streams and shared state on replicas of Node, Bun and Deno, with direct connections and over each relay. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { clientStreams, connect, defineStream } from '../../../src/client/index.js';
import { install } from '../../../tools/packages.mjs';
import { startPostgres, startRedis } from '../../support/io/databases.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';

const tools = await install('bun-deno');
const RUNTIMES = {
  Node: [process.execPath, '--max-old-space-size=128'],
  Bun: [join(tools, 'bun/bin/bun.exe')],
  Deno: [join(tools, 'deno/deno'), 'run', '--allow-all', '--cached-only', '--no-prompt'],
};
type Runtime = keyof typeof RUNTIMES;
const WAIT = { timeout: 120_000 };
const tokens = defineStream<null, number>('tokens');

afterEach(endAll);

async function startReplicas<const Names extends Runtime[]>(names: Names, relay?: 'Redis' | 'Postgres') {
  const ports = await Promise.all(names.map(() => freePort()));
  const database = relay && (await (relay === 'Redis' ? startRedis() : startPostgres()));
  if (database) onTestFinished(() => database.close());
  const env = {
    ISOGOSSIP_KEY: randomBytes(32).toString('hex'),
    ...(database
      ? { ISOGOSSIP_BACKEND: database.url }
      : { ISOGOSSIP_JOIN: ports.map((port) => `ws://127.0.0.1:${port}`).join() }),
  };
  const start = async (name: Runtime, at: number) => {
    const [command = '', ...args] = RUNTIMES[name];
    const program = new Program(command, [...args, 'test/system/backends/streams.mjs'], {
      ...env,
      PORT: `${ports[at]}`,
    });
    const printed = async (before: string) => {
      const find = () => new RegExp(`${before} (.*)\\.\n`).exec(program.printed)?.[1];
      await expect.poll(() => find() ?? `${program.printed.slice(-2000)}?`, WAIT).not.toMatch(/\?$/);
      return find() as string;
    };
    const run = (line: string) => {
      program.type(line);
      return printed(`${line}:`);
    };
    return { program, printed, run, id: await printed('ready as'), url: `ws://127.0.0.1:${ports[at]}/gossip` };
  };
  return (await Promise.all(names.map(start))) as { [At in keyof Names]: Awaited<ReturnType<typeof start>> };
}

test.each([
  ['Node', 'Bun', 'Deno', undefined],
  ['Bun', 'Deno', 'Node', 'Redis'],
  ['Deno', 'Node', 'Bun', 'Postgres'],
] as const)('a client of %s outlasts a crash of %s at %s (relay: %s)', { timeout: 240_000 }, async (a, b, c, relay) => {
  const [producer, crashing, other] = await startReplicas([a, b, c], relay);
  expect(await other.run(`download ${producer.id} 8`)).toBe('8 MiB');
  expect(await other.run(`download ${crashing.url} 8`)).toBe('8 MiB');

  await producer.run('begin');
  const client = connect({ gateways: [crashing.url, other.url], ticket: 'ada', logger: {} });
  onTestFinished(() => client.close());
  let state = {};
  (await client.subscribe('room')).on('state', (entries) => (state = Object.fromEntries(entries)));
  const received: number[] = [];
  const stream = await clientStreams(client).resume(tokens, 'answer');
  const reading = stream?.pipeTo(new WritableStream({ write: (token) => void received.push(token) }));
  await producer.run('write a 1');
  await expect.poll(() => [state, received.length > 20], WAIT).toEqual([{ a: '1' }, true]);

  crashing.program.kill();
  await producer.run('write b 2');
  const before = received.length;
  await expect.poll(() => [state, received.length > before + 50], WAIT).toEqual([{ a: '1', b: '2' }, true]);
  await producer.run('end');
  await reading;
  expect(received).toEqual(Array.from({ length: Number(await producer.printed('produced')) }, (_, at) => at));
});

test('1 GiB reaches a slow reader in a small heap', { timeout: 240_000 }, async () => {
  const [producer, reader] = await startReplicas(['Node', 'Node']);
  expect(await reader.run(`download ${producer.id} 1024`)).toBe('1024 MiB');
  // With buffers outside the heap, and garbage.
  for (const { run } of [producer, reader]) expect(Number(await run('peak'))).toBeLessThan(256);
});
