/** The page on the AI SDK as printed: two replicas with its mock model, and `useChat` in Chromium. */
import { copyFile, mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { ts } from '../../support/typescript.js';
import { browsers } from './site.js';

const modules = await install('ai-sdk');
const folder = await mkdtemp(join(tmpdir(), 'isogossip-ai-'));
const entryPoints = ['chat-server.ts', 'chat-page.tsx'].map((file) => join(folder, file));
const ports = [await freePort(), await freePort()];
const replicas: Program[] = [];
const pageErrors: Error[] = [];
let browser: Browser;

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 40_000, interval: 50 });
const words = (word: string, count: number) => Array.from({ length: count }, (_, at) => `${word}${at} `).join('');
const texts = (page: Page) => page.locator('p').allTextContents();
const shows = (page: Page, wanted: unknown[]) => until(async () => expect(await texts(page)).toEqual(wanted));
const printed = () => replicas.map((one) => one.printed).join('');

async function start(port: number | undefined): Promise<void> {
  const ISOGOSSIP_JOIN = `ws://127.0.0.1:${ports[0]}`;
  const env = { PORT: `${port}`, ISOGOSSIP_JOIN, ISOGOSSIP_KEY: 'ab'.repeat(32) };
  replicas.push(new Program(process.execPath, ['chat-server.js'], env, folder));
  const ready = () => fetch(`http://127.0.0.1:${port}/gossip/ready`).then(({ status }) => status, String);
  await until(async () => expect(await ready(), printed()).toBe(200));
}

async function visit(chat: string, replica = 0): Promise<Page> {
  const page = await browser.newPage();
  page.on('pageerror', (error) => pageErrors.push(error));
  await page.goto(`http://127.0.0.1:${ports[replica]}/?chat=${chat}`);
  return page;
}

/** Sends a question, and waits for the start of its answer. */
async function send(page: Page, word: string, count: number): Promise<void> {
  await page.getByLabel('Question').fill(`${word} ${count}`);
  await page.getByText('Send').click();
  await until(async () => expect(await page.locator('form').textContent(), printed()).toContain(words(word, 3)));
}

beforeAll(async () => {
  await mkdir(join(folder, 'node_modules'));
  for (const name of await readdir(modules)) await symlink(join(modules, name), join(folder, 'node_modules', name));
  await symlink(ROOT, join(folder, 'node_modules/isogossip'));
  for (const { file, code } of blocksOf('docs/integrations/ai-sdk.md')) await writeFile(join(folder, `${file}`), code);
  await copyFile(new URL('../frameworks/projects/ai-sdk/app.ts', import.meta.url), join(folder, 'app.ts'));
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
  const options = { outdir: folder, bundle: true, format: 'esm', jsx: 'automatic' } as const;
  await build({ ...options, entryPoints: entryPoints.slice(0, 1), platform: 'node', packages: 'external' });
  await build({ ...options, entryPoints: entryPoints.slice(1) });
  [browser] = await Promise.all([browsers.chromium(), ...ports.map(start)]);
});
afterAll(async () => {
  await Promise.all([browser?.close(), endAll()]);
  await rm(folder, { recursive: true, force: true });
  expect(pageErrors).toEqual([]);
});

test.concurrent('an answer goes on after a reload, and elsewhere', async () => {
  const page = await visit('reload');
  await send(page, 'long', 2000);
  const [other] = await Promise.all([visit('reload', 1), page.reload()]);
  for (const one of [page, other]) await shows(one, ['long 2000', words('long', 2000)]);
  await send(page, 'next', 5);
  await shows(page, ['long 2000', words('long', 2000), 'next 5', words('next', 5)]);
  expect(printed().match(/started long/g)).toHaveLength(1);
});

test.concurrent('Stop after a reload saves the partial answer', async () => {
  const page = await visit('stop');
  await send(page, 'endless', 9000);
  await page.goto(`http://127.0.0.1:${ports[1]}/?chat=stop`);
  await shows(page, ['endless 9000', expect.stringContaining(words('endless', 3))]);
  await page.getByText('Stop').click();
  await until(() => expect(printed()).toContain('saved stop'));
  expect(await page.getByRole('alert').count()).toBe(0);
  const [question, partial] = await texts(page);
  await page.reload();
  await shows(page, [question, expect.stringContaining(`${partial}`)]);
  await send(page, 'again', 5);
});

test('all replicas stop: answers finish or are saved', async () => {
  const [short, endless] = await Promise.all([visit('short', 1), visit('endless')]);
  await send(endless, 'endless', 9000);
  await send(short, 'short', 100);
  for (const replica of replicas) replica.kill('SIGTERM');
  // The type check uses the time that the shutdown takes.
  const { options } = ts.convertCompilerOptionsFromJson(
    {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      allowImportingTsExtensions: true,
      jsx: 'react-jsx',
      module: 'nodenext',
      typeRoots: [`${ROOT}node_modules/@types`],
      types: ['node'],
    },
    folder,
  );
  expect(ts.getPreEmitDiagnostics(ts.createProgram(entryPoints, options)).map((one) => one.messageText)).toEqual([]);
  expect(await Promise.all(replicas.map(({ ended }) => ended))).toEqual([0, 0]);
  await shows(short, ['short 100', words('short', 100)]);
  expect(await endless.getByRole('alert').textContent()).toContain('its server has shut down');
  const [question, partial] = await texts(endless);
  await start(ports[0]);
  await endless.reload();
  await shows(endless, [question, expect.stringContaining(`${partial}`)]);
  expect(printed()).not.toMatch(/Error/);
}, 120_000);
