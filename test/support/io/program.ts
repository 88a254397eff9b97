/** Runs a program as a user would in a terminal, with access to its output, input and exit status. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { needsPosix } from '../posix.js';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Far above what anything takes, for a busy machine. */
const DEADLINE_MS = 15_000;

const running = new Set<ChildProcess>();

/** For `afterEach`: ends the programs that are still running. */
export async function endAll(): Promise<void> {
  await Promise.all(
    [...running].map(async (child) => {
      const ended = once(child, 'close');
      child.kill('SIGKILL');
      await ended;
    }),
  );
}

export class Program {
  /** All that it has printed, to either stream. */
  printed = '';
  /** Its exit code, or the name of the signal that ended it. */
  readonly ended: Promise<number | string | null>;
  readonly #child: ChildProcess;
  readonly #waiting: (() => void)[] = [];

  constructor(command: string, args: readonly string[], env: Record<string, string> = {}, cwd = ROOT) {
    this.#child = spawn(command, args, { cwd, env: { ...process.env, ...env } });
    running.add(this.#child);
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => {
        this.printed += text;
        this.#wake();
      });
    }
    this.#child.stdin?.on('error', () => {});
    this.ended = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => {
        running.delete(this.#child);
        resolve(code ?? signal);
        this.#wake();
      });
    });
    this.#child.once('error', (error) => {
      this.printed += String(error);
      this.#wake();
    });
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }

  /** Types a line. */
  type(line: string): void {
    this.#child.stdin?.write(`${line}\n`);
  }

  /** On Windows every signal ends a process at once, so any but SIGKILL skips the rest of the test. */
  kill(signal: NodeJS.Signals = 'SIGKILL'): void {
    if (signal !== 'SIGKILL') needsPosix(signal);
    this.#child.kill(signal);
  }

  /** Waits until the output, past or future, matches. @returns the first group, or else the whole match. */
  async prints(what: RegExp): Promise<string> {
    const deadline = Date.now() + DEADLINE_MS;
    for (;;) {
      const found = what.exec(this.printed);
      if (found) return found[1] ?? found[0];
      const leftMs = deadline - Date.now();
      if (leftMs <= 0 || this.#child.exitCode !== null)
        throw new Error(`it did not print ${what}, but:\n${this.printed}`);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, leftMs);
        this.#waiting.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
  }

  /** Types a line repeatedly until the output matches. */
  async answers(line: string, what: RegExp): Promise<string> {
    const again = setInterval(() => this.type(line), 200);
    try {
      this.printed = '';
      this.type(line);
      return await this.prints(what);
    } finally {
      clearInterval(again);
    }
  }
}

/** An example of this package, as its README starts it. */
export function example(name: string, ...options: string[]): Program {
  return new Program(process.execPath, ['examples/run.mjs', name, ...options]);
}
