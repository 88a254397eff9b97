/** The application in `chat/` as three servers behind nginx, with users in Chromium and Firefox. The tests build on each other. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type BuildOptions, build } from 'esbuild';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { LINES_MAX } from './chat/messages.js';
import { type Nginx, startNginx } from './nginx.js';
import { browsers } from './site.js';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 300_000 });
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 45_000, interval: 200 });

const ports = await Promise.all([0, 1, 2].map(() => freePort()));
const folder = await mkdtemp(join(tmpdir(), 'isogossip-chat-'));
const servers: Program[] = [];
const opened: Browser[] = [];
const pageErrors: Error[] = [];
let program: string;
let nginx: Nginx;
let [ada, ben, gus] = [] as unknown as [Page, Page, Page];

async function start(index: number): Promise<void> {
  const server = new Program(process.execPath, ['--input-type=module', '-e', program], {
    CHAT_DATA: join(folder, 'data'),
    PORT: String(ports[index]),
    ISOGOSSIP_JOIN: ports.map((port) => `ws://127.0.0.1:${port}`).join(),
    ISOGOSSIP_KEY: 'ab'.repeat(32),
  });
  servers[index] = server;
  await until(() => expect(server.printed).toContain('Open http'));
  await until(async () => expect((await fetch(`http://127.0.0.1:${ports[index]}/gossip/ready`)).status).toBe(200));
}

async function visit(browser: Browser, user: string, observer: string): Promise<Page> {
  const page = await browser.newPage();
  // Firefox also reports each failed connection attempt, without a name.
  page.on('pageerror', (error) => error.name && pageErrors.push(error));
  await page.addInitScript(observer);
  await page.goto(`${nginx.url}/?user=${user}`);
  await shows(page, 'aside', 'online');
  return page;
}

const shows = (page: Page, part: string, text: string | RegExp) =>
  until(async () => expect(await page.innerText(part)).toMatch(text));
const lacks = (page: Page, part: string, text: string) =>
  until(async () => expect(await page.innerText(part)).not.toContain(text));
const lines = (page: Page) => page.locator('[role=log] li:not(.unconfirmed) p').allTextContents();
const press = (page: Page, name: string | RegExp) => page.getByRole('button', { name }).click();
const seen = (page: Page) => page.evaluate(() => chatObserver.seen());

async function enter(page: Page, field: string, text: string): Promise<void> {
  const input = page.getByRole('textbox', { name: field });
  await input.fill(text);
  await input.press('Enter');
}

async function bundle(file: string, options: BuildOptions = {}): Promise<string> {
  const entryPoints = [fileURLToPath(new URL(file, import.meta.url))];
  const { outputFiles } = await build({ ...options, entryPoints, bundle: true, write: false, logLevel: 'error' });
  return outputFiles[0]?.text as string;
}

beforeAll(async () => {
  await install('frameworks');
  const observer = await bundle('chat-page.ts');
  program = await bundle('chat/main.ts', { platform: 'node', format: 'esm', packages: 'external' });
  const launch = async (name: keyof typeof browsers) => opened[opened.push(await browsers[name]()) - 1] as Browser;
  const [chromium, firefox] = await Promise.all([launch('chromium'), launch('firefox'), ...[0, 1, 2].map(start)]);
  nginx = await startNginx(folder, ports);
  [ada, ben, gus] = await Promise.all([
    visit(chromium, 'ada@acme', observer),
    visit(firefox, 'ben@acme', observer),
    visit(chromium, 'gus@globex', observer),
  ]);
});
afterAll(async () => {
  await Promise.all(opened.map((browser) => browser.close()));
  await endAll();
  await rm(folder, { recursive: true, force: true });
  expect(pageErrors).toEqual([]);
});

const MARKUP = '<img src=x onerror="alert(1)"> & <b>bold</b>';

test('shows presence, typing, and markup as text', async () => {
  await shows(ada, 'aside', /Ben\s+online/);
  await until(async () => {
    await ben.getByRole('textbox', { name: 'Message' }).fill(String(Date.now()));
    expect(await ada.innerText('main')).toContain('Ben is typing');
  });
  await enter(ben, 'Message', MARKUP);
  for (const page of [ada, ben]) await until(async () => expect(await lines(page)).toEqual([MARKUP]));
  expect(await ada.locator('[role=log] p *').count()).toBe(0);
  await lacks(ada, 'main', 'typing');
});

test('the server stamps the name and the time', async () => {
  const stamped = { text: 'forged', name: 'Ada', at: expect.closeTo(Date.now(), -5) };
  expect(await ada.evaluate(() => chatObserver.forge('acme/general'))).toMatchObject([stamped, stamped]);
});

test('another tenant can neither read nor manage anything', async () => {
  const outcomes = await gus.evaluate(() =>
    Promise.all([
      chatObserver.subscribe('acme'),
      chatObserver.subscribe('acme/general'),
      chatObserver.request('invite', { room: 'acme/general', guest: 'ivy@globex', isInvited: true }),
      chatObserver.request('ban', { target: 'ben@acme', isBanned: true }),
      chatObserver.request('invite', { room: 7 }),
      chatObserver.subscribe('globex/general'),
    ]),
  );
  expect(outcomes).toEqual(['ERR_REFUSED', 'ERR_REFUSED', 'FORBIDDEN', 'FORBIDDEN', 'ERR_INVALID_DATA', 'allowed']);
  expect(await gus.innerText('body')).not.toMatch(/Ada|Ben|bold/);
});

test('a private room is open only while invited', async () => {
  await enter(ada, 'New private room', '<i>plans</i>');
  await shows(ada, 'main header', '<i>plans</i>');
  await enter(ada, 'Message', 'the secret');
  const room = (await ada.evaluate(() => chatObserver.roomIds())).at(-1) as string;
  const invites = (page: Page, guest: string) =>
    page.evaluate((data) => chatObserver.request('invite', data), { room, guest, isInvited: true });
  const benSubscribes = () => ben.evaluate((id) => chatObserver.subscribe(id), room);
  expect(await benSubscribes()).toBe('ERR_REFUSED');
  expect([await invites(ben, 'cyd@acme'), await invites(ada, 'gus@globex')]).toEqual(['FORBIDDEN', 'FORBIDDEN']);

  await press(ada, 'Invite Ben');
  await press(ben, /plans/);
  await until(async () => expect(await lines(ben)).toEqual(['the secret']));
  await ben.evaluate((id) => chatObserver.watch(id), room);
  await enter(ada, 'Message', 'before');
  await until(async () => expect((await seen(ben)).texts).toEqual(['before']));

  const removal = { room, guest: 'ben@acme', isInvited: false };
  expect(await ada.evaluate((data) => chatObserver.request('invite', data), removal)).toBe('allowed');
  await enter(ada, 'Message', 'after');
  await until(async () => expect(await lines(ada)).toContain('after'));
  await lacks(ben, 'nav', 'plans');
  expect(await benSubscribes()).toBe('ERR_REFUSED');
  expect((await seen(ben)).texts).toEqual(['before']);
});

/** Ada and Ben write in a room while `disrupt` runs. @returns the messages of each. */
async function chatDuring(name: string, disrupt: (flows: () => Promise<void>) => Promise<void>): Promise<string[][]> {
  const pages = [ada, ben];
  for (const page of pages) {
    await press(page, name);
    await page.evaluate((room) => chatObserver.watch(room), `acme/${name}`);
  }
  for (const page of pages) await page.evaluate(() => chatObserver.startSending());
  /** Waits until both have received more from both. */
  const flows = async () => {
    const before = await Promise.all(pages.map(seen));
    for (const [i, page] of pages.entries()) {
      await until(async () => {
        const more = (await seen(page)).texts.slice(before[i]?.texts.length);
        for (const user of ['ada', 'ben']) expect(from(user, more).length).toBeGreaterThan(2);
      });
    }
  };
  let sent: string[][];
  try {
    await flows();
    await disrupt(flows);
  } finally {
    sent = await Promise.all(pages.map((page) => page.evaluate(() => chatObserver.stopSending())));
  }
  // Whatever happened, the page and the database end up with all messages, once and in order.
  const expectLatest = (texts: string[]) => {
    const actual = bySender(texts);
    expect(actual).toEqual(
      texts.length < LINES_MAX ? sent : sent.map((all, i) => all.slice(-(actual[i]?.length ?? 0))),
    );
  };
  for (const page of pages) await until(async () => expectLatest(await lines(page)));
  expectLatest(await ada.evaluate((room) => chatObserver.history(room), `acme/${name}`));
  return sent;
}

const from = (user: string, texts: string[]) => texts.filter((text) => text.startsWith(`${user}@`));
const bySender = (texts: string[]) => [from('ada', texts), from('ben', texts)];

test('a rolling restart loses and duplicates nothing', async () => {
  const sent = await chatDuring('general', async (flows) => {
    for (const [index, server] of [...servers].entries()) {
      server.kill('SIGTERM');
      expect(await server.ended, server.printed).toBe(0);
      await start(index);
      await flows();
    }
  });
  for (const page of [ada, ben]) {
    await until(async () => expect(bySender((await seen(page)).texts)).toEqual(sent));
    expect((await seen(page)).gaps).toBe(0);
    expect(await page.innerText('main header')).not.toContain('reloaded');
  }
  // Each of the three tabs has two connections.
  expect(nginx.ended()).toBeGreaterThanOrEqual(6);
});

test('after kill -9, messages arrive once or a gap is raised', async () => {
  const endedBefore = nginx.ended();
  // The last server to restart has no connections, so these two crashes hit all of them.
  const sent = await chatDuring('random', async (flows) => {
    servers[0]?.kill('SIGKILL');
    await servers[0]?.ended;
    await start(0);
    await flows();
    servers[1]?.kill('SIGKILL');
    await servers[1]?.ended;
    await flows();
  });
  expect(nginx.ended() - endedBefore).toBeGreaterThanOrEqual(6);
  for (const page of [ada, ben]) {
    await until(async () => {
      const { texts, gaps } = await seen(page);
      const expected = gaps === 0 ? sent : sent.map((all) => all.filter((text) => texts.includes(text)));
      expect(bySender(texts)).toEqual(expected);
    });
  }
  expect(await lines(gus)).toEqual([]);
});

test('a ban disconnects the user, and outlasts the servers', async () => {
  await press(ada, 'Ban Ben');
  await shows(ben, 'body', 'You have been banned');
  await shows(ada, 'aside', /Ben\s+banned/);

  for (const server of servers) server.kill('SIGKILL');
  await Promise.all(servers.map(({ ended }) => ended));
  await start(0);
  for (const page of [ada, ben]) await page.reload();
  await shows(ben, 'body', 'You have been banned');
  await press(ada, /plans/);
  await until(async () => expect(await lines(ada)).toEqual(['the secret', 'before', 'after']));
});
