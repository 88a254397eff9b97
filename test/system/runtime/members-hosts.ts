/**
 * Starts members in Deno, Bun and workerd: bundles their programs, runs each in its own process or Miniflare, and stops the
 * remaining ones after each test.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { resolve as resolvePath } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { type BuildOptions, build } from 'esbuild';
import type { Miniflare } from 'miniflare';
import { afterEach } from 'vitest';
import { install, requireFrom } from '../../../tools/packages.mjs';

const runtimes = await install('bun-deno');
const workerd: typeof import('miniflare') = (await requireFrom('workerd'))('miniflare');

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const DEADLINE_MS = 20_000;

/** A runtime that runs a member. */
export interface Host {
  address: string;
  /** Resolves when the member's process has left and exited with 0. In workerd, at once. */
  ended: Promise<void>;
}

type How = 'ws' | 'socket' | 'both';

/** Starts a member, which joins `join` if given. */
export type StartHost = (join?: string) => Promise<Host>;

const cleanups: (() => Promise<unknown> | unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Registers a cleanup. They run in reverse order. */
export const after = (cleanup: () => Promise<unknown> | unknown) => void cleanups.push(cleanup);

/** Bundles our code into a folder beside `dist`, so that libraries are found by the runtime itself. */
export async function bundleForProcess(name: string): Promise<string> {
  const outfile = `${ROOT}dist.members/${name}.js`;
  await build({
    entryPoints: [`${ROOT}test/system/runtime/${name}.ts`],
    outfile,
    bundle: true,
    packages: 'external',
    format: 'esm',
    platform: 'neutral',
    target: 'es2022',
    logLevel: 'warning',
  });
  return outfile;
}

/** The path of a program that npm has installed. */
export const binary = (path: string) => resolvePath(runtimes, path);

/** Spawns a process that ends with the test. */
function spawnMember(command: string, args: string[]): ChildProcess & { stdout: Readable; stderr: Readable } {
  const child = spawn(command, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
  after(() => kill(child));
  return child;
}

/** A process that has printed its first line. */
export interface Running {
  line: string;
  /** All output lines, once it has exited with 0. */
  ended: Promise<string[]>;
  /** Sends SIGINT. */
  interrupt(): void;
}

export async function startProcess(command: string, args: string[]): Promise<Running> {
  const child = spawnMember(command, args);
  let errors = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text;
  });
  const lines: string[] = [];
  let onLine = () => {};
  createInterface({ input: child.stdout }).on('line', (line) => {
    lines.push(line);
    onLine();
  });
  const ended = new Promise<string[]>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code, signal) => {
      if (code === 0) resolve(lines);
      else reject(new Error(`${command} ended with ${code ?? signal}: ${errors}`));
    });
  });
  ended.catch(() => {});
  const line = new Promise<string>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`${command} did not start: ${errors}`)), DEADLINE_MS);
    onLine = () => {
      clearTimeout(timer);
      resolve(lines[0] as string);
    };
    ended.catch(reject).finally(() => clearTimeout(timer));
  });
  return { line: await line, ended, interrupt: () => child.kill('SIGINT') };
}

/** Starts a member that prints its address first and `left` last. */
async function startMember([command = '', ...args]: string[]): Promise<Host> {
  const { line, ended } = await startProcess(command, args);
  const left = ended.then((lines) => {
    if (lines.at(-1) !== 'left') throw new Error(`${command} ended without a word`);
  });
  left.catch(() => {});
  return { address: line, ended: left };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const closed = new Promise((resolve) => child.once('close', resolve));
  child.kill('SIGKILL');
  await closed;
}

/** The commands that run a program in each runtime. */
export const DENO = [binary('deno/deno'), 'run', '--allow-all', '--cached-only', '--no-prompt'];
export const BUN = [binary('bun/bin/bun.exe')];

/** A member in Deno, with the given transport. */
export const inDeno =
  (how: How): StartHost =>
  async (join) =>
    startMember([...DENO, await bundleForProcess('members-deno'), how, ...(join ? [join] : [])]);

/** A member in Bun. */
export const inBun =
  (how: How): StartHost =>
  async (join) =>
    startMember([...BUN, await bundleForProcess('members-bun'), how, ...(join ? [join] : [])]);

/** Bundles a worker. @returns the options of Miniflare for it. */
async function workerOptions(
  source: BuildOptions,
  bindings: Record<string, string>,
  port: number,
  classes: Record<string, string>,
) {
  const { outputFiles } = await build({
    ...source,
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    conditions: ['workerd', 'worker'],
    external: ['cloudflare:workers'],
    target: 'es2022',
    // Hides warnings about our own package that esbuild would suppress in node_modules.
    logLevel: 'error',
  });
  return workerd.convertV4MiniflareOptions({
    cf: false,
    host: '127.0.0.1',
    port,
    modules: true,
    script: outputFiles?.[0]?.text as string,
    bindings,
    compatibilityDate: '2026-12-25',
    durableObjects: Object.fromEntries(
      Object.entries(classes).map(([name, className]) => [name, { className, useSQLite: true }]),
    ),
  });
}

/** Starts a worker with its Durable Objects. `restart` replaces the process, and keeps their storage. */
export async function startWorkerd(
  source: BuildOptions,
  bindings: Record<string, string>,
  port: number,
  classes: Record<string, string> = { MEMBER: 'Member' },
): Promise<Miniflare & { restart(): Promise<void> }> {
  const options = await workerOptions(source, bindings, port, classes);
  const miniflare = new workerd.Miniflare(options);
  await miniflare.ready;
  return Object.assign(miniflare, { restart: () => miniflare.setOptions(options) });
}

/** A member in a Durable Object, with hibernating or standard sockets. */
export const inWorkerd =
  (sockets: 'hibernating' | 'plain'): StartHost =>
  async (join) => {
    const start = new URL('/start', await workerdForTest('members-workerd.ts', {}, 0));
    if (join) start.searchParams.set('join', join);
    if (sockets === 'plain') start.searchParams.set('plain', '');
    const response = await fetch(start);
    const text = await response.text();
    if (!response.ok) throw new Error(`workerd did not start: ${text}`);
    return { address: text, ended: Promise.resolve() };
  };

/** Runs a program as a user would, from a file of the project; it imports the package by its name. */
async function runProgram(name: string, program: string, [command = '', ...args]: string[]): Promise<void> {
  await mkdir(`${ROOT}dist.members`, { recursive: true });
  const file = `${ROOT}dist.members/${name}.js`;
  await writeFile(file, program);
  spawnMember(command, [...args, file]).stderr.on('data', (text) => console.error(`${name}: ${text}`));
}

export const runInDeno = (program: string) => runProgram('page-deno', program, DENO);
export const runInBun = (program: string) => runProgram('page-bun', program, BUN);
export const runInWorkerd = async (program: string, port: number, variables: Record<string, string> = {}) => {
  const miniflare = await startWorkerd(
    { stdin: { contents: program, resolveDir: ROOT } },
    { URL: `ws://127.0.0.1:${port}/`, ...variables },
    port,
  );
  after(() => miniflare.dispose());
};

/** Runs the command from an example's README, with environment variables. */
export async function runExample(runtime: 'deno' | 'bun', env: Record<string, string>): Promise<Running> {
  const readme = await readFile(`${ROOT}examples/${runtime}/README.md`, 'utf8');
  const args = new RegExp(`^${runtime} (.*)$`, 'm').exec(readme)?.[1]?.split(' ') ?? [];
  const settings = Object.entries(env).map((entry) => entry.join('='));
  return startProcess('env', [...settings, binary(runtime === 'deno' ? 'deno/deno' : 'bun/bin/bun.exe'), ...args]);
}

/** A worker of this folder, until the test ends. */
export async function workerdForTest(file: string, bindings: Record<string, string>, port: number): Promise<URL> {
  const miniflare = await startWorkerd({ entryPoints: [`${ROOT}test/system/runtime/${file}`] }, bindings, port);
  after(() => miniflare.dispose());
  return miniflare.ready;
}

/** A gateway in a Durable Object. @returns its URL. */
export async function startGatewayInWorkerd(port: number): Promise<string> {
  const url = `ws://127.0.0.1:${port}/gossip`;
  await workerdForTest('gateway-workerd.ts', { URL: url }, port);
  return url;
}

/** The gateways of the contract in a Durable Object, until `close`. */
export async function startContractGateways(): Promise<{ gateways: [string, string]; close(): Promise<void> }> {
  const source = { entryPoints: [`${ROOT}test/system/runtime/contracts.web.ts`] };
  const miniflare = await startWorkerd(source, {}, 0, { CONTRACTS: 'Contracts' });
  const response = await fetch(new URL('/stage', await miniflare.ready));
  return { ...((await response.json()) as { gateways: [string, string] }), close: () => miniflare.dispose() };
}
