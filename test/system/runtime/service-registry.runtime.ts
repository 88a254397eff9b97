/** Runs the service registry example with the commands of its README. Workers fail under load, and no call does. */
import { readFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { binary } from './members-hosts.js';

afterEach(endAll);

const README = readFileSync(new URL('../../../examples/service-registry/README.md', import.meta.url), 'utf8');
const RUNTIMES = {
  Node: ['npm run example', process.execPath, 'examples/run.mjs'],
  Deno: ['deno', binary('deno/deno')],
  Bun: ['bun', binary('bun/bin/bun.exe')],
} as const;
type Runtime = keyof typeof RUNTIMES;
const NAMES = Object.keys(RUNTIMES) as Runtime[];

interface Stats {
  sent: number;
  pending: number;
  failed: number;
  retried: number;
  responses: Record<string, number>;
}

/** Starts the README's command for a runtime, with other ports. */
async function start(runtime: Runtime, port: number, seedPort: number) {
  const [typed, command, ...before] = RUNTIMES[runtime];
  const [, args = ''] = new RegExp(`^${typed} (.*?)(?: --)? --port=`, 'm').exec(README) ?? [];
  const ports = [`--port=${port}`, ...(port === seedPort ? [] : [`--peers=127.0.0.1:${seedPort}`])];
  const program = new Program(command, [...before, ...args.split(' '), ...ports]);
  return { program, runtime, port, name: `${runtime} ${await program.prints(/I am (\S+) at/)}` };
}

test.each(NAMES)('a caller in %s loses no call while workers fail', { timeout: 60_000 }, async (runtime) => {
  const seedPort = await freePort();
  const { program: caller } = await start(runtime, seedPort, seedPort);
  const stats = async (): Promise<Stats> => JSON.parse(await caller.answers('stats', /^\{.*\}$/m));
  const until = (holds: (now: Stats) => unknown) =>
    expect.poll(stats, { timeout: 15_000 }).toSatisfy((now: Stats) => Boolean(holds(now)));
  const serving = async (name: Runtime, port?: number) => {
    const worker = await start(name, port ?? (await freePort()), seedPort);
    await until(({ responses }) => responses[worker.name]);
    return worker;
  };
  caller.type('load 100');

  // The only worker restarts, gracefully and after a crash. Calls wait meanwhile.
  let only = await serving(runtime);
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await until(({ pending }) => pending < 10);
    only.program.kill(signal);
    await only.program.ended;
    await until(({ pending }) => pending >= 30);
    only = await serving(runtime, only.port);
  }

  // A rolling update of three, one in each runtime.
  const old = [only, ...(await Promise.all(NAMES.filter((name) => name !== runtime).map((name) => serving(name))))];
  const workers = [];
  for (const { program, runtime, port } of old) {
    program.kill('SIGTERM');
    expect(await program.ended).toBe(0);
    workers.push(await serving(runtime, port));
  }

  // An abort reaches a handler two calls deep, and a typo names itself.
  caller.type('cancel');
  await caller.prints(/request "album" to role "thumbnails".*aborted/);
  const everyone = [caller, ...workers.map(({ program }) => program)];
  await expect.poll(() => everyone.map(({ printed }) => printed).join()).toContain('the poster was cancelled');
  caller.type('typo');
  await caller.prints(/request "thumbnail" to role "thumbnials"/);

  // One of the three is stuck: first its handler, then another's whole process.
  const [, stuck, stopped] = everyone as [Program, Program, Program];
  const drain = async () => {
    caller.type('load 0');
    await until(({ pending }) => pending === 0);
    return stats();
  };
  for (const fault of [() => stuck.type('hang'), () => stopped.kill('SIGSTOP')]) {
    const before = await drain();
    fault();
    caller.type('load 100');
    await until(({ retried }) => retried > before.retried);
  }

  const { sent, failed, responses } = await drain();
  expect([failed, Object.values(responses).reduce((sum, count) => sum + count)]).toEqual([0, sent]);
  expect(JSON.parse(await caller.answers('calls', /^\[.*\]$/m))).toEqual([
    { request: 'thumbnail', calls: sent + 1, failures: { ERR_UNKNOWN_MEMBER: 1 } },
    { request: 'album', calls: 1, failures: { ERR_ABORTED: 1 } },
  ]);
  expect(await caller.answers('call owl.png', /small-owl.png by (\w+)/)).toBe(workers[2]?.runtime);
});
