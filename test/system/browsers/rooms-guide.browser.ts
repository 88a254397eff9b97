/** The guide on rooms as printed: its types, its test, and its page in Chromium. */
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { Page } from 'playwright';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { ts } from '../../support/typescript.js';
import { isReady } from '../examples/rooms-replica.js';
import { browsers } from './site.js';

vi.setConfig({ testTimeout: 120_000 });
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 40_000, interval: 50 });
const folder = await mkdtemp(join(tmpdir(), 'isogossip-cards-'));
const files = blocksOf('docs/guide/rooms.md').flatMap(({ file, code }) =>
  file ? { path: join(folder, file), code } : [],
);

beforeAll(async () => {
  await mkdir(join(folder, 'node_modules'));
  await symlink(join(await install('ai-sdk'), 'zod'), join(folder, 'node_modules/zod'));
  await symlink(join(ROOT, 'node_modules/@types'), join(folder, 'node_modules/@types'));
  await symlink(ROOT, join(folder, 'node_modules/isogossip'));
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
  for (const { path, code } of files) await writeFile(path, code);
  await build({
    absWorkingDir: folder,
    bundle: true,
    format: 'esm',
    entryPoints: ['cards-page.ts'],
    outfile: 'page.js',
  });
});
afterAll(async () => {
  await endAll();
  await rm(folder, { recursive: true, force: true });
});

test('the files compile strictly, without a cast', () => {
  const sources = files.filter(({ path }) => path.endsWith('.ts'));
  const program = ts.createProgram(
    sources.map(({ path }) => path),
    {
      strict: true,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      allowImportingTsExtensions: true,
      noEmit: true,
      skipLibCheck: true,
      module: ts.ModuleKind.NodeNext,
      target: ts.ScriptTarget.ES2022,
      types: ['node'],
    },
  );
  const problems = ts.getPreEmitDiagnostics(program);
  expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
  expect(sources.filter(({ code }) => /(?<!\*) as |\bany\b/.test(code))).toEqual([]);
});

test('the printed test passes', async () => {
  const run = new Program(process.execPath, ['--test', 'cards.test.ts'], {}, folder);
  expect(await run.ended, run.printed).toBe(0);
  expect(run.printed).toMatch(/pass 1/);
});

test('the page has cards, cursors and a logout', async () => {
  const [port, browser] = await Promise.all([freePort(), browsers.chromium()]);
  onTestFinished(() => browser.close());
  const url = `http://127.0.0.1:${port}/?room=plans`;
  const server = new Program(
    process.execPath,
    ['--env-file=cards.env', 'cards-server.ts'],
    { PORT: `${port}` },
    folder,
  );
  await until(async () => expect(await isReady(port), server.printed).toBe(true));
  const shows = (page: Page, selector: string, ...texts: unknown[]) =>
    until(async () => expect(await page.locator(selector).allTextContents()).toEqual(texts));
  async function visit(session: string): Promise<Page> {
    const page = await browser.newPage();
    page.on('dialog', (dialog) => dialog.accept('Launch'));
    await page.context().addCookies([{ name: 'session', value: session, url }]);
    await page.goto(url);
    await shows(page, 'p', 'Connected');
    return page;
  }
  const [ada, ben] = await Promise.all([visit('secret-1'), visit('secret-2')]);
  await until(async () => {
    await ada.mouse.move(100, 200, { steps: 2 });
    expect(await ben.locator('span').allTextContents()).toEqual(['acme/ada']);
  });
  await ada.getByText('Add a card').click();
  await shows(ben, 'li', 'Launch: open Done');
  await ben.getByRole('button', { name: 'Done' }).click();
  await shows(ada, 'li', 'Launch: done Done');
  await shows(ada, 'p', 'Connected');

  // This tab has the same session, but no page tells it of the logout.
  const other = await visit('secret-1');
  await shows(other, 'li', 'Launch: done Done');
  await ada.getByText('Log out').click();
  await shows(ada, 'p', expect.stringContaining('please log in'));
  await shows(other, 'li');
  await shows(ben, 'span');

  // A refused tab can log out, also with a cookie in quotes.
  await ben.context().addCookies([{ name: 'session', value: '"secret-2"', url }]);
  await ben.goto(url.replace('plans', 'payroll'));
  await shows(ben, 'p', expect.stringContaining('no such room'));
  await ben.getByText('Log out').click();
  await shows(ben, 'p', expect.stringContaining('please log in'));
});
