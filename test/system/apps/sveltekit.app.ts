/** `examples/sveltekit` in Chromium: its development server through edits, and its production build through a crash. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright';
import { afterAll, afterEach, beforeAll, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { blocksOf, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { browsers } from '../browsers/site.js';
import { type App, installApp, SOON } from './app.js';

const BOARD = 'src/lib/server/board.ts';
let app: App;
let browser: Browser | undefined;

beforeAll(async () => {
  app = await installApp('sveltekit');
}, 400_000);
afterEach(async () => {
  // Vite reloads its pages after a restart, and `page.close()` can hang during a reload.
  await Promise.all([browser?.close(), app?.stop()]);
  browser = undefined;
});
afterAll(() => app?.remove());

async function start(script: string, origin: string, env: NodeJS.ProcessEnv, ...args: string[]) {
  const server = app.start(script, env, ...args);
  onTestFailed(() => console.log(server.printed()));
  await expect.poll(async () => (await fetch(`${origin}/gossip/ready`)).status, SOON).toBe(200);
  return server;
}

async function logIn(origin: string, name: string): Promise<Page> {
  browser ??= await browsers.chromium();
  const page = await browser.newPage();
  page.setDefaultTimeout(SOON.timeout);
  await page.goto(origin, { waitUntil: 'networkidle' });
  await page.getByLabel('Name').fill(name);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByText(new RegExp(`Online.*${name}`)).waitFor();
  return page;
}

async function add(page: Page, text: string): Promise<void> {
  await page.getByLabel('Note').fill(text);
  await page.getByRole('button', { name: 'Add' }).click();
}

async function shows(page: Page, notes: readonly string[]): Promise<void> {
  await expect.poll(() => page.locator('li span').allInnerTexts(), SOON).toEqual(notes);
}

test("the manual's code is that of the example", () => {
  const files = [
    BOARD,
    'src/hooks.server.ts',
    'src/routes/+page.server.ts',
    'src/lib/Board.svelte',
    'vite.config.ts',
    'server.js',
  ];
  const unindented = (text: string) => text.replace(/^ +/gm, '');
  const source = unindented(files.map((file) => textOf(`examples/sveltekit/${file}`)).join(''));
  const blocks = blocksOf('docs/integrations/sveltekit.md').filter(
    ({ language, section }) => language !== 'bash' && section !== 'Nuxt',
  );
  expect(blocks).not.toEqual([]);
  for (const { code } of blocks) expect(source).toContain(unindented(code));
});

test('the application passes its strict type check', async () => {
  expect(await app.run('check')).toMatch(/ 0 errors/i);
});

test('the development server survives five edits on each side', async () => {
  const port = await freePort();
  const origin = `http://127.0.0.1:${port}`;
  const probes = `store.map('plans').watch(() => console.log('watcher v0'));
console.log('loaded v0 in', server.cluster.id);`;
  await app.edit(BOARD, /$/, probes);
  await app.edit(BOARD, 'text: data.text', "text: data.text + ' v0'");
  onTestFinished(() => app.edit(BOARD, / \+ ' v\d'/, ''));
  const dev = await start('dev', origin, {}, '--host', '127.0.0.1', '--port', `${port}`);
  const [ada, ben] = [await logIn(origin, 'ada'), await logIn(origin, 'ben')];
  let sockets = 0;
  ada.on('websocket', (socket) => {
    if (!socket.url().includes('/gossip')) return;
    sockets++;
    socket.on('close', () => sockets--);
  });

  const edits = [1, 2, 3, 4, 5];
  for (const edit of edits) {
    await app.edit(BOARD, / v\d/g, ` v${edit}`);
    await dev.prints(new RegExp(`loaded v${edit}`));
    await app.edit('src/lib/Board.svelte', /Online\d?:/, `Online${edit}:`);
    await ada.getByText(`Online${edit}: ada, ben`).waitFor();
    await add(ada, 'note');
    for (const page of [ada, ben])
      await shows(
        page,
        edits.slice(0, edit).map((one) => `ada: note v${one}`),
      );
  }
  expect(dev.printed().match(/watcher v\d/g)).toEqual(edits.map((edit) => `watcher v${edit}`));
  expect(new Set(dev.printed().match(/(?<=loaded v\d in ).*/g)).size).toBe(1);
  expect(dev.printed()).not.toMatch(/error/i);
  await expect.poll(() => sockets, SOON).toBe(1);

  // Vite replaces its HTTP server when its configuration changes.
  await app.edit('vite.config.ts', /$/, '\n');
  await dev.prints(/server restarted/);
  await expect.poll(async () => (await fetch(`${origin}/gossip/ready`)).status, SOON).toBe(200);
  await dev.stop();
});

test('the production build keeps its notes through a crash', async () => {
  const port = await freePort();
  const origin = `http://127.0.0.1:${port}`;
  const env = { ISOGOSSIP_BACKEND: 'file:.production', PORT: `${port}`, ORIGIN: origin };
  const hasRun = () => existsSync(join(app.folder, '.production'));
  await app.run('build', env);
  expect(hasRun()).toBe(false);
  const first = await start('start', origin, env);
  expect(hasRun()).toBe(true);

  const [ada, guest] = [await logIn(origin, 'ada'), await logIn(origin, 'guest')];
  await add(guest, 'denied');
  await guest.getByText('only editors can change notes').waitFor();
  await add(ada, '<b>ship</b>');
  await shows(guest, ['ada: <b>ship</b>']);
  // A note appears before the backend has it. A login is saved after it, and waits for that.
  const ben = await logIn(origin, 'ben');
  await ben.context().addCookies([{ name: 'session', value: crypto.randomUUID(), url: origin }]);
  await ben.getByLabel('Room').selectOption('ideas');
  await ben.getByText('please log in').waitFor();

  await first.stop('SIGKILL');
  const second = await start('start', origin, env);
  await ada.reload();
  await shows(ada, ['ada: <b>ship</b>']);
  await ada.getByRole('button', { name: 'Delete' }).click();
  await shows(guest, []);
  await second.stop();
  expect(second.printed()).not.toMatch(/error|called again/i);
});
