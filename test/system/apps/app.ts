/** Uses an application of `examples/` as a user would: copies it out of the packed package, installs, runs and edits it. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, inject } from 'vitest';
import { npm, userEnv } from './npm.js';

/** For `expect.poll`: a generous timeout, for a busy machine. */
export const SOON = { timeout: 60_000, interval: 100 };

/** A running npm script, such as a development server. */
interface Script {
  /** All that it has printed, to either stream. */
  printed(): string;
  /** Waits until the output, past or future, matches. */
  prints(what: RegExp): Promise<void>;
  /** Signals all its processes, as Ctrl-C does, and waits until they have ended. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

export interface App {
  readonly folder: string;
  /** Runs an npm script to its end. @returns its standard output. */
  run(script: string, env?: NodeJS.ProcessEnv): Promise<string>;
  start(script: string, env?: NodeJS.ProcessEnv, ...args: string[]): Script;
  /** Replaces text in a file. It fails if that changes nothing. */
  edit(file: string, from: string | RegExp, to: string): Promise<void>;
  /** Kills the scripts that still run. */
  stop(): Promise<void>;
  remove(): Promise<void>;
}

export async function installApp(name: string): Promise<App> {
  const tarball = inject('tarball');
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  await promisify(execFile)('tar', ['-xzf', tarball, '-C', folder, '--strip-components=3', `package/examples/${name}`]);
  await npm(folder, ['install', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error', tarball]);
  const scripts: Script[] = [];
  const stop = async () => {
    await Promise.all(scripts.splice(0).map((script) => script.stop('SIGKILL')));
  };
  return {
    folder,
    run: (script, env) => npm(folder, ['run', script], env),
    start(script, env = {}, ...args) {
      const started = startScript(folder, ['run', script, '--', ...args], env);
      scripts.push(started);
      return started;
    },
    async edit(file, from, to) {
      const before = await readFile(join(folder, file), 'utf8');
      const after = before.replace(from, to);
      expect(after, `replacing ${from} in ${file}`).not.toBe(before);
      await writeFile(join(folder, file), after);
    },
    stop,
    remove: () => stop().then(() => rm(folder, { recursive: true, force: true })),
  };
}

/** The script gets a process group of its own, because npm passes no signal on to its grandchildren. */
function startScript(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv): Script {
  const child = spawn('npm', args, { cwd, env: { ...userEnv(), ...env }, detached: true });
  const closed = once(child, 'close');
  let printed = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      printed += text;
    });
  return {
    printed: () => printed,
    prints: async (what) => await expect.poll(() => printed, SOON).toMatch(what),
    async stop(signal = 'SIGINT') {
      try {
        if (child.pid && !child.stdout.closed) process.kill(-child.pid, signal);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
      }
      await closed;
    },
  };
}
