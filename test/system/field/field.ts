/**
 * The fixture of field tests. It starts members as processes on separate hosts, and tracks what each sees and logs. A
 * failed test prints all of that as one timeline.
 */

import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { test as base, inject } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import { seedOf } from '../../support/effort.js';
import type { Commands, Line, MemberOptions } from './member.js';
import { type Host, kill, Network } from './network.js';

declare module 'vitest' {
  interface ProvidedContext {
    /** Why network namespaces are unavailable; empty if they work. */
    fieldMissing: string;
    /** The program `member.ts` as JavaScript. */
    fieldMember: string;
  }
}

/** A test with its own {@link Field}. */
export const test = base.extend<{ field: Field }>({
  field: async ({ task, skip, onTestFailed }, use) => {
    const missing = inject('fieldMissing');
    if (missing) skip(missing);
    const field = new Field(await Network.create(), seedOf(task.name));
    onTestFailed(() => console.log(`${task.name}: what happened\n${field.timeline()}`));
    try {
      await use(field);
    } finally {
      await field.network.close();
    }
  },
});

/** Options of a member. Omitted ones are generated. */
export interface StartOptions extends Partial<MemberOptions> {
  /** Default: a new host at a new address. */
  host?: Host;
}

/** A network, its members, and their timeline. */
export class Field {
  /** The source of a scenario's random names, numbers and orders. */
  readonly random: Random;
  /** The port of all members. */
  readonly port: number;
  /** The DNS name and port of the service. See {@link serve}. */
  readonly service: string;
  readonly #startedMs = performance.now();
  readonly #lines: string[] = [];
  readonly #names = new Map<string, string>();
  readonly #used = new Set<string>();
  readonly #dns: Record<string, string[]> = {};
  #members = 0;
  #words = 0;
  readonly #waiting = new Set<() => void>();

  constructor(
    readonly network: Network,
    seed: number,
  ) {
    this.random = new Random(seed);
    this.port = 1024 + this.random.below(30_000);
    this.service = `service${this.random.below(1000)}.test:${this.port}`;
  }

  /** Adds a host at an unused address. */
  host(): Promise<Host> {
    return this.network.addHost(this.#address());
  }

  hosts(count: number): Promise<Host[]> {
    return Promise.all(Array.from({ length: count }, () => this.host()));
  }

  /** @returns a shuffled copy. `items` must not be empty. */
  shuffle<T>(items: readonly T[]): [T, ...T[]] {
    return this.random.sample(items, items.length) as [T, ...T[]];
  }

  #address(): string {
    const address = `10.77.${1 + this.random.below(254)}.${1 + this.random.below(254)}`;
    if (this.#used.has(address)) return this.#address();
    this.#used.add(address);
    return address;
  }

  /** Points a DNS name, by default the service's, at these hosts. */
  async serve(hosts: readonly Host[], name = this.service): Promise<void> {
    const [host = ''] = name.split(':');
    this.#dns[host] = this.random.sample(hosts, hosts.length).map(({ address }) => address);
    this.tell(`DNS: ${host} is ${this.#dns[host].join(', ') || 'gone'}`);
    await this.network.setNames(this.#dns);
  }

  /** Starts a member, and waits until it listens. */
  async start({ host, ...options }: StartOptions = {}): Promise<FieldMember> {
    const name = options.name ?? `m${++this.#members}`;
    const on = host ?? (await this.host());
    const all: MemberOptions = { bind: `${on.address}:${this.port}`, ...options, name };
    const clock = all.clockS ? `, its clock wrong by ${all.clockS} s` : '';
    this.tell(`${name} starts at ${on.address}, bound to ${all.bind}${clock}`);
    const program = ['--input-type=module', '--eval', inject('fieldMember'), JSON.stringify(all)];
    const member = new FieldMember(
      name,
      on,
      on.spawn(['env', `--chdir=${process.cwd()}`, process.execPath, ...program]),
      (line) => {
        if (line) this.tell(`${name} ${line}`);
        for (const look of this.#waiting) look();
      },
    );
    await this.until(`${name} listens`, 20_000, () => (member.id ? [] : [`${name} does not`]));
    this.#names.set(member.id, name);
    return member;
  }

  /** Sets the offset of a member's wall clock. */
  async setClock(member: FieldMember, seconds: number): Promise<void> {
    this.tell(`the clock of ${member.name} is wrong by ${seconds} s`);
    await member.call('setClock', seconds);
  }

  /** Waits until each of these members sees all of them alive and nobody else. @returns how long that took, in ms. */
  async agree(members: readonly FieldMember[], withinMs: number): Promise<number> {
    const wanted = members.map(({ id }) => id).sort();
    return this.until('all agree', withinMs, () =>
      members
        .filter((one) => one.alive().join() !== wanted.join())
        .map((one) => `${one.name} sees ${JSON.stringify(one.members)}`),
    );
  }

  /**
   * Waits until requests and broadcasts between all these members arrive within a second.
   * @returns how long that took, in ms.
   */
  async talk(members: readonly FieldMember[], withinMs: number): Promise<number> {
    const startedMs = performance.now();
    for (;;) {
      const text = `word ${++this.#words}`;
      const others = (member: FieldMember) => members.filter((one) => one !== member);
      const say = async (one: FieldMember) => {
        await one.call('broadcast', text);
        const failed = await one.call('ask', { ids: others(one).map(({ id }) => id), text });
        return Object.entries(failed).map(([id, why]) => `${one.name} asks ${id}: ${why}`);
      };
      const unheard = () =>
        members.flatMap((one) =>
          others(one).flatMap(({ id, name }) =>
            one.heard.has(`${id} ${text}`) ? [] : `${one.name} did not hear ${name}`,
          ),
        );
      const wrong = (await Promise.all(members.map(say))).flat();
      await this.until('all heard', 1000, unheard).catch(() => wrong.push(...unheard()));
      const tookMs = Math.round(performance.now() - startedMs);
      if (wrong.length === 0) return tookMs;
      if (tookMs > withinMs) throw new Error(this.#named(`not all talk within ${withinMs} ms:\n${wrong.join('\n')}`));
      this.tell(`not yet: ${wrong.join(', ')}`);
    }
  }

  /**
   * Waits until `wrong` returns nothing. It is checked after each output line of any member.
   * @returns how long that took, in ms.
   * @throws an error that lists the remaining problems.
   */
  async until(what: string, withinMs: number, wrong: () => readonly string[]): Promise<number> {
    const startedMs = performance.now();
    return new Promise((resolve, reject) => {
      const settle = () => {
        clearTimeout(timer);
        this.#waiting.delete(look);
      };
      const look = () => {
        if (wrong().length > 0) return;
        settle();
        const tookMs = Math.round(performance.now() - startedMs);
        this.tell(`${what} after ${tookMs} ms`);
        resolve(tookMs);
      };
      const timer = setTimeout(() => {
        settle();
        reject(new Error(this.#named(`${what}: not within ${withinMs} ms:\n${wrong().join('\n')}`)));
      }, withinMs);
      this.#waiting.add(look);
      look();
    });
  }

  /** Waits, and notes that in the timeline. */
  pause(seconds: number): Promise<void> {
    this.tell(`${seconds} s pass`);
    return new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  }

  /** Adds a line to the timeline. */
  tell(line: string): void {
    const seconds = ((performance.now() - this.#startedMs) / 1000).toFixed(3).padStart(8);
    this.#lines.push(`${seconds} ${line}`);
  }

  /** All events in order, with names for ids. */
  timeline(): string {
    return this.#named(this.#lines.join('\n'));
  }

  #named(text: string): string {
    return [...this.#names].reduce((named, [id, name]) => named.replaceAll(id, name), text);
  }
}

/** One member, as the test sees it. */
export class FieldMember {
  id = '';
  /** The state of each member it knows, by id. */
  members: Record<string, string> = {};
  /** What it logged at `warn` and `error`. */
  readonly warnings: string[] = [];
  /** Ids of members that it ever saw suspect or dead. */
  readonly doubted = new Set<string>();
  /** The broadcasts it has received, each as the origin's id and the text. */
  readonly heard = new Set<string>();
  readonly #answers = new Map<number, (line: Line & { event: 'answer' }) => void>();
  readonly #process: ChildProcess;
  #ref = 0;

  /** @param onLine - called after each line of output, with its text for the timeline if it belongs there. */
  constructor(
    readonly name: string,
    readonly host: Host,
    process: ChildProcess,
    onLine: (text?: string) => void,
  ) {
    this.#process = process;
    process.stdin?.on('error', () => {});
    createInterface({ input: process.stdout as NodeJS.ReadableStream }).on('line', (text) =>
      onLine(this.#read(JSON.parse(text) as Line)),
    );
    createInterface({ input: process.stderr as NodeJS.ReadableStream }).on('line', (text) => {
      this.warnings.push(text);
      onLine(`prints ${text}`);
    });
    process.once('close', (code, signal) => {
      onLine(`ended: ${code ?? signal}`);
      for (const [ref, answer] of this.#answers) answer({ event: 'answer', ref, error: { message: 'it has ended' } });
    });
  }

  /** The sorted ids of the members it sees alive, including itself. */
  alive(): string[] {
    return Object.keys(this.members)
      .filter((id) => this.members[id] === 'alive')
      .sort();
  }

  /** Runs a command of `member.ts`. @throws an error with the `code` and message that the member got. */
  async call<C extends keyof Commands>(
    command: C,
    ...args: Parameters<Commands[C]>
  ): Promise<Awaited<ReturnType<Commands[C]>>> {
    const ref = ++this.#ref;
    const { value, error } = await new Promise<Line & { event: 'answer' }>((resolve) => {
      this.#answers.set(ref, resolve);
      this.#process.stdin?.write(`${JSON.stringify({ ref, command, args })}\n`);
    });
    this.#answers.delete(ref);
    if (error) throw Object.assign(new Error(error.message), error);
    return value as Awaited<ReturnType<Commands[C]>>;
  }

  /** Kills the process. Its host stays and refuses connections. */
  kill(): Promise<void> {
    return kill(this.#process);
  }

  #read(line: Line): string | undefined {
    switch (line.event) {
      case 'started':
        this.id = line.id;
        return 'listens';
      case 'members':
        this.members = line.members;
        for (const [id, state] of Object.entries(line.members))
          if (state === 'suspect' || state === 'dead') this.doubted.add(id);
        return `sees ${Object.entries(line.members)
          .map(([id, state]) => (state === 'alive' ? id : `${id} (${state})`))
          .join(', ')}`;
      case 'log': {
        const text = `${line.level}: ${line.message}${line.fields ? ` ${JSON.stringify(line.fields)}` : ''}`;
        if (line.level !== 'info') this.warnings.push(text);
        return text;
      }
      case 'heard':
        this.heard.add(`${line.from} ${line.text}`);
        return undefined;
      case 'answer':
        this.#answers.get(line.ref)?.(line);
        return undefined;
    }
  }
}
