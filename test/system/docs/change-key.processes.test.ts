/** The change of keys that `docs/operate/production.md` describes, with members that talk all the time, each of them given the file at another moment. */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { commandsOf } from '../../support/io/docs.js';
import { endAll, Program } from '../../support/io/program.js';
import { needsPosix } from '../../support/posix.js';

const folder = mkdtempSync(join(tmpdir(), 'isogossip-keys-'));
afterEach(async () => {
  await endAll();
  rmSync(folder, { recursive: true });
});

/** A member of the command with a file of keys of its own. */
class Member {
  readonly keyFile: string;
  readonly #program: Program;
  #sent = 0;
  #asked = 0;

  constructor(
    readonly name: string,
    seed?: string,
  ) {
    this.keyFile = join(folder, `${name}.key`);
    this.receiveKeys();
    const args = [
      'member',
      '--json',
      '--preset',
      'local',
      '--key-file',
      this.keyFile,
      ...(seed ? ['--join', seed] : []),
    ];
    this.#program = new Program(process.execPath, ['dist/cli/main.js', ...args]);
  }

  get address(): Promise<string> {
    return this.#program.prints(/"started".*"address":"([^"]+)"/);
  }

  receiveKeys(): void {
    copyFileSync(join(folder, 'cluster-key'), this.keyFile);
  }

  spoilKeys(): Promise<string> {
    writeFileSync(this.keyFile, 'no key\n');
    return this.#program.prints(/error: the keys were not changed: .*hexadecimal digit/);
  }

  say(): void {
    this.#program.type(JSON.stringify({ cmd: 'broadcast', type: 129, data: `${this.name} ${++this.#sent}` }));
  }

  /** All that it has said. */
  get said(): string[] {
    return Array.from({ length: this.#sent }, (_, i) => `${this.name} ${i + 1}`);
  }

  get heard(): string[] {
    return [...this.#program.printed.matchAll(/"message","type":129,.*"data":"([^"]+)"/g)].map(
      ([, text]) => text as string,
    );
  }

  async stats(): Promise<Record<string, number>> {
    const ref = ++this.#asked;
    this.#program.type(JSON.stringify({ cmd: 'stats', ref }));
    return JSON.parse(await this.#program.prints(new RegExp(`"stats":(\\{[^}]*\\})\\,"ref":${ref}\\}`)));
  }
}

test('a key is changed while members run, and no message is lost', { timeout: 60_000 }, async () => {
  needsPosix('sh');
  const commands = commandsOf('docs/operate/production.md');
  const [from, to] = ['openssl rand -hex 32 > cluster-key', 'cp new-key cluster-key'].map((one) =>
    commands.indexOf(one),
  );
  const [begin, ...steps] = commands
    .slice(from, Number(to) + 1)
    .map((command) => command.replace('openssl rand -hex 32', `echo ${randomBytes(32).toString('hex')}`));
  const run = (command = '') => execFileSync('sh', ['-c', command], { cwd: folder });
  run(begin);
  const first = new Member('a');
  const members = [first, new Member('b', await first.address), new Member('c', await first.address)];
  const all = async (expected: Record<string, number>) => {
    for (const member of members)
      await vi.waitFor(async () => expect(await member.stats()).toMatchObject(expected), 10_000);
  };
  await all({ membersAlive: 3 });
  const talk = setInterval(() => {
    for (const member of members) member.say();
  }, 20);
  /** What the page says of a member that a step has reached. */
  const reached = [
    (now: Record<string, number>) => now.keys === 2,
    (now: Record<string, number>, before: Record<string, number>) =>
      (now.packetsSealed as number) < (before.packetsSealed as number),
    (now: Record<string, number>) => now.keys === 1,
  ];
  for (const command of steps) {
    run(command);
    if (!command.endsWith('cluster-key')) continue;
    const isReached = reached.shift();
    for (const member of members) {
      const before = await member.stats();
      member.receiveKeys();
      await vi.waitFor(async () => expect(isReached?.(await member.stats(), before)).toBe(true), 10_000);
    }
  }
  expect(reached).toEqual([]);
  await first.spoilKeys();
  clearInterval(talk);
  for (const member of members) {
    const others = members.filter((other) => other !== member).flatMap(({ said }) => said);
    await vi.waitFor(() => expect(member.heard.sort()).toEqual(others.sort()), 10_000);
  }
  await all({ keys: 1, framesNotOpened: 0, membersAlive: 3 });
});
