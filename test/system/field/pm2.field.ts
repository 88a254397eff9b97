/** The manual's recipe for PM2, as it is printed, with three workers of the chat application and a reload under load. */
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { APP, expectOneAtATime, KEY, VISITOR, Visitor, workOf } from '../../support/chat/chat.js';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';

const poll = <T>(message: string, read: () => T | Promise<T>) =>
  expect.poll(read, { timeout: 45_000, interval: 200, message });

/** Creates a project from the manual. The worker's `startServer()` gets the server that the application has started. */
function createProject(): string {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-pm2-'));
  const recipe = blocksOf('docs/operate/production.md');
  const printed = (name: string) => recipe.find(({ file }) => file === name)?.code ?? expect.unreachable(name);
  writeFileSync(join(folder, 'ecosystem.config.cjs'), printed('ecosystem.config.cjs'));
  writeFileSync(join(folder, 'worker.mjs'), `import ${JSON.stringify(APP)};\n${printed('worker.mjs')}`);
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/isogossip'));
  return folder;
}

test.skipIf(process.platform === 'win32')('a reload by PM2 keeps the site up', { timeout: 300_000 }, async () => {
  const [cwd, port, modules] = [createProject(), await freePort(), await install('pm2')];
  const home = join(cwd, 'home');
  // Without the last two, PM2 asks its maker's server for the latest version.
  const quiet = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true' };
  const env = { PATH: process.env.PATH, PORT: String(port), ISOGOSSIP_KEY: KEY, PM2_HOME: home, ...quiet };
  const node = (args: string[], more = {}) =>
    promisify(execFile)(process.execPath, args, { cwd, env: { ...env, ...more } });
  const pm2 = (...args: string[]) => node([join(modules, 'pm2/bin/pm2'), ...args]);
  const linesOf = (name: string) =>
    readFileSync(join(home, 'logs', name), 'utf8')
      .split('\n')
      .slice(0, -1);
  let lines: string[] = [];
  const read = () => (lines = readdirSync(join(home, 'logs')).flatMap(linesOf));
  onTestFailed(() => console.log(lines.filter((line) => !line.includes('"sweep"')).join('\n')));
  onTestFinished(async () => {
    await pm2('kill');
    rmSync(cwd, { recursive: true });
  }, 60_000);
  await pm2('start', 'ecosystem.config.cjs');

  // PM2 gives connections to its workers in turn.
  const visitors: Visitor[] = [];
  for (const name of 'abc') {
    const child = spawn(process.execPath, [VISITOR, `ws://127.0.0.1:${port}/gossip`, name]);
    onTestFinished(() => void child.kill());
    const visitor = new Visitor(child, () => {});
    await poll('it subscribes', () => visitor.count('subscribed')).toBe(1);
    visitors.push(visitor);
  }
  const workers = () => Promise.all(visitors.map(async (one) => (await one.look()).id));
  const before = await workers();
  expect(new Set(before).size).toBe(3);
  const pairs = visitors.flatMap((one) => visitors.flatMap((other) => (one === other ? [] : { one, other })));
  const allWorks = async () => {
    const sinceMs = Date.now();
    for (const one of visitors) await poll('three members', () => one.look()).toMatchObject({ alive: 3 });
    await poll('chat', () => pairs.every(({ one, other }) => one.hears(other, sinceMs))).toBe(true);
    for (const event of ['sweep', 'report'] as const)
      await poll(event, () => workOf(read(), event).at(-1)?.time ?? 0).toBeGreaterThan(sinceMs);
  };
  await allWorks();

  let isLoaded = true;
  const repeat = async (work: (count: number) => Promise<unknown>) => {
    const results: unknown[] = [];
    for (; isLoaded; await sleep(50)) results.push(await work(results.length).catch((error) => error));
    return results;
  };
  const page = () =>
    new Promise((resolve, reject) =>
      get({ host: '127.0.0.1', port, agent: false }, (response) => resolve(text(response))).on('error', reject),
    );
  const write = (visitor: Visitor, key: string) => visitor.save(key).then(() => key);
  const beganMs = Date.now();
  const load = Promise.all([repeat(page), ...visitors.map((one, at) => repeat((n) => write(one, `${at} ${n}`)))]);
  await pm2('reload', 'shop').finally(() => (isLoaded = false));
  const endedMs = Date.now();
  const [responses, ...writes] = await load;
  await allWorks();

  console.log(
    `the reload took ${endedMs - beganMs} ms, with ${responses.length} pages and ${writes.flat().length} writes`,
  );
  expect((await workers()).filter((id) => before.includes(id))).toEqual([]);
  expect(new Set(responses)).toEqual(new Set(['your page\n']));
  expect(writes.flat().filter((result) => result instanceof Error)).toEqual([]);
  for (const one of visitors) await poll('the store', () => one.look()).toMatchObject({ keys: writes.flat().sort() });
  expect(pairs.flatMap(({ one, other }) => one.lacks(other, beganMs, endedMs))).toEqual([]);
  for (const one of visitors) expect([one.duplicates, one.count('gap'), one.count('failed')]).toEqual([0, 0, 0]);
  expectOneAtATime(expect, read());
  const times = workOf(lines, 'report').map(({ time }) => time);
  expect(times).toEqual(times.map((_, at) => (times[0] as number) + at * 1000));
  expect(lines.filter((line) => !line.startsWith('{"event"'))).toEqual([]);

  const doctor = node([join(ROOT, 'dist/cli/main.js'), 'doctor'], { ISOGOSSIP_BACKEND: `file:${cwd}/cluster` });
  const { stdout } = await doctor.catch((error) => expect.unreachable(error.stdout + error.stderr));
  expect(stdout).toContain('Checked 3 members and found no problems');
});
