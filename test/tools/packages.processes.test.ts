/** How the packages of `tools/` install themselves. The package here needs no registry. */
import { execFile, spawnSync } from 'node:child_process';
import { appendFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';

vi.setConfig({ testTimeout: 60_000 });

/** Records each installation, and fails while a file named `broken` exists. */
const SCRIPT = `
  const fs = require('node:fs');
  if (fs.existsSync('broken')) throw new Error('no such platform');
  fs.mkdirSync('node_modules', { recursive: true });
  fs.appendFileSync('runs', 'x');`;

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  await writeFile(join(folder, 'script.cjs'), SCRIPT);
  await writeFile(join(folder, 'package.json'), JSON.stringify({ scripts: { postinstall: 'node script.cjs' } }));
  await writeFile(join(folder, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }));
});
afterEach(() => rm(folder, { recursive: true }));

const install = () => promisify(execFile)(process.execPath, ['tools/with.mjs', folder, 'node', '--version']);
const runs = async () => (await readFile(join(folder, 'runs'), 'utf8')).length;

test('concurrent processes install once for each lock file', async () => {
  await Promise.all([install(), install(), install()]);
  expect(await runs()).toBe(1);
  await appendFile(join(folder, 'package-lock.json'), '\n');
  await install();
  expect(await runs()).toBe(2);
});

test('a failed installation reports its cause and is repeated', async () => {
  await mkdir(join(folder, 'broken'));
  await expect(install()).rejects.toThrow('no such platform');
  await rm(join(folder, 'broken'), { recursive: true });
  await install();
  expect(await runs()).toBe(1);
});

test('the lock of an ended process is taken over', async () => {
  await writeFile(join(folder, '.installing'), String(spawnSync(process.execPath, ['--version']).pid));
  await install();
  expect(await runs()).toBe(1);
});
