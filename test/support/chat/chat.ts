/** Observes the processes of the application in this folder: its jobs, and its visitors. */
import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { ExpectStatic } from 'vitest';
import type { Health } from '../../../src/cluster/status.js';
import { install } from '../../../tools/packages.mjs';

const beside = (name: string) => fileURLToPath(new URL(name, import.meta.url));
export const APP = beside('app.mjs');
export const REPLICA = beside('replica.mjs');
export const VISITOR = beside('visitor.mjs');
export const KEY = '0f'.repeat(32);

export const RUNTIMES = ['Node', 'Bun', 'Deno'] as const;

/** The command that runs a script. */
export async function commandOf(runtime: (typeof RUNTIMES)[number]): Promise<[string, ...string[]]> {
  if (runtime === 'Node') return [process.execPath];
  const programs = `${await install('bun-deno')}/.bin`;
  if (runtime === 'Bun') return [`${programs}/bun`];
  return [`${programs}/deno`, 'run', '--no-lock', '--allow-net', '--allow-env', '--allow-sys', '--allow-read'];
}

export function onLines(child: ChildProcess, handle: (line: string) => void): void {
  for (const input of [child.stdout, child.stderr]) if (input) createInterface({ input }).on('line', handle);
}

/** Work of the leader (`sweep`) or of the schedule (`report`). All processes share one clock. */
export interface Work {
  readonly event: 'sweep' | 'report';
  readonly member: string;
  readonly loggedMs: number;
  /** Of a report, the planned time. */
  readonly time: number;
  readonly token: number;
}

/** The work of one kind in the replicas' output, in its order. */
export function workOf(lines: readonly string[], event: Work['event']): Work[] {
  return lines
    .filter((line) => line.startsWith(`{"event":"${event}"`))
    .map((line) => JSON.parse(line) as Work)
    .sort((a, b) => a.time - b.time || a.token - b.token);
}

/** Two leaders would interleave their sweeps, and a firing that ran twice would repeat its time. */
export function expectOneAtATime(expect: ExpectStatic, lines: readonly string[]): void {
  const wrong = (event: Work['event'], isWrong: (one: Work, before: Work) => boolean) =>
    workOf(lines, event).filter((one, at, all) => at > 0 && isWrong(one, all[at - 1] as Work));
  expect(wrong('sweep', (a, b) => a.token < b.token || (a.token === b.token && a.member !== b.member))).toEqual([]);
  expect(wrong('report', (a, b) => a.token <= b.token || a.time === b.time)).toEqual([]);
}

interface Message {
  readonly from: string;
  readonly number: number;
  readonly time: number;
}

/** What a replica reports about itself. */
export interface Look extends Health {
  readonly id: string;
  readonly alive: number;
  readonly keys: string[];
}

/** A process of `visitor.mjs`. */
export class Visitor {
  /** Its own messages that a gateway has confirmed. */
  readonly sent: Message[] = [];
  readonly received: Message[] = [];
  /** The times of its other events, such as `gap` and `status`. */
  readonly events: { event: string; time: number }[] = [];
  readonly #waiting = new Map<number, (response: { value?: unknown; error?: string }) => void>();
  #ref = 0;

  /** @param log - gets the lines other than messages and responses. */
  constructor(
    private readonly child: ChildProcess,
    log: (line: string) => void,
  ) {
    onLines(child, (line) => {
      const { event = 'output', ref, ...rest } = line.startsWith('{"event"') ? JSON.parse(line) : {};
      if (event === 'response') this.#waiting.get(ref)?.(rest);
      else if (event === 'sent' || event === 'received') this[event as 'sent' | 'received'].push(rest);
      else {
        this.events.push({ event, time: Date.now() });
        log(line);
      }
    });
  }

  look(): Promise<Look> {
    return this.#request('look') as Promise<Look>;
  }

  async save(key: string, acks?: number): Promise<void> {
    await this.#request('save', { key, acks });
  }

  count(event: string, sinceMs = 0): number {
    return this.events.filter((one) => one.event === event && one.time >= sinceMs).length;
  }

  /** Whether it has received a message that another visitor sent after a time. */
  hears(other: Visitor, sinceMs: number): boolean {
    return this.received.some(({ from, time }) => from === other.sent[0]?.from && time > sinceMs);
  }

  /** The confirmed messages of another visitor between two times that it has not received. */
  lacks(other: Visitor, sinceMs: number, untilMs: number): Message[] {
    const received = new Set(this.received.map(idOf));
    return other.sent.filter((one) => one.time > sinceMs && one.time < untilMs && !received.has(idOf(one)));
  }

  get duplicates(): number {
    return this.received.length - new Set(this.received.map(idOf)).size;
  }

  #request(type: string, data?: unknown): Promise<unknown> {
    const ref = ++this.#ref;
    this.child.stdin?.write(`${JSON.stringify({ ref, type, data })}\n`);
    return new Promise((resolve, reject) => {
      this.#waiting.set(ref, ({ value, error }) => (error ? reject(new Error(error)) : resolve(value)));
    });
  }
}

const idOf = ({ from, number }: Message) => `${from} ${number}`;
