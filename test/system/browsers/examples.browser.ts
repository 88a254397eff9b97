/** The unmodified browser example, with its server as a process and its pages in Chromium. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { browsers } from './site.js';

const SERVER = fileURLToPath(new URL('../../../examples/browser/server.mjs', import.meta.url));
/** A generous timeout, for a busy machine. */
const SEE_MS = 20_000;

let browser: Browser;
let server: ReturnType<typeof startServer>;
/** Page and console errors, except for the favicon request. */
const objections: string[] = [];

function startServer() {
  const env = { ...process.env, PORT: '0' };
  const child = spawn(process.execPath, [SERVER], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  return { child, lines };
}

beforeAll(async () => {
  server = startServer();
  browser = await browsers.chromium();
  await vi.waitFor(() => expect(server.lines).toHaveLength(3), SEE_MS);
});
afterAll(async () => {
  await browser?.close();
  server?.child.kill('SIGKILL');
});

async function open(url: string): Promise<Page> {
  const page = await browser.newPage();
  page.on('pageerror', (error) => objections.push(String(error)));
  page.on('console', (message) => {
    const icon = message.location().url.endsWith('/favicon.ico');
    if (['error', 'warning'].includes(message.type()) && !icon) objections.push(message.text());
  });
  await page.goto(url);
  return page;
}

const sees = (read: () => Promise<string>, what: RegExp) =>
  expect.poll(read, { timeout: SEE_MS, interval: 50 }).toMatch(what);

test('leaves join, chat, send requests and leave', async () => {
  const [, plainUrl = '', bundledUrl = ''] = server.lines;
  const fox = await open(plainUrl);
  const owl = await open(plainUrl);
  const bundled = await open(bundledUrl);
  const read = (page: Page, name: string) => () => page.getByRole('list', { name }).innerText();
  const table = () => bundled.getByRole('table').innerText();

  await sees(() => fox.getByRole('status').innerText(), /^I am guest page \d+$/);
  await sees(() => owl.getByRole('status').innerText(), /^I am guest page \d+$/);
  const nameOf = async (page: Page) => (await page.getByRole('status').innerText()).slice('I am guest '.length);
  const [foxName, owlName] = [await nameOf(fox), await nameOf(owl)];
  const bundledName = await bundled.getByLabel('My name').inputValue();
  for (const name of ['server', `guest ${foxName}`, `guest ${owlName}`, `guest ${bundledName}`]) {
    for (const page of [fox, owl]) await sees(read(page, 'Members'), new RegExp(`^${name}: alive$`, 'm'));
    await expect.poll(() => server.lines, { timeout: SEE_MS }).toContain(`${bundledName} is here`);
  }

  for (const title of ['server\talive\tthe server', `${foxName}\talive\t${await fox.title()}`]) {
    await sees(table, new RegExp(`^${title}$`, 'm'));
  }
  await sees(table, new RegExp(`^${owlName}\talive\t${await owl.title()}$`, 'm'));

  await fox.getByLabel('Say something').fill('good morning');
  await fox.getByRole('button', { name: 'Send' }).click();
  for (const page of [fox, owl]) await sees(read(page, 'Chat'), new RegExp(`^guest ${foxName}: good morning$`));

  await bundled.getByLabel('My name').fill('Badger');
  await bundled.getByLabel('My name').press('Enter');
  await sees(read(fox, 'Members'), /^guest Badger: alive$/m);

  await owl.close({ runBeforeUnload: true });
  await sees(read(fox, 'Members'), new RegExp(`^(?!.*${owlName}: alive)`, 's'));
  await expect.poll(() => server.lines, { timeout: SEE_MS }).toContain(`${owlName} has left`);
  expect(objections).toEqual([]);
});

test('the bundled page shortens a very long name', async () => {
  const page = await open(server.lines[2] ?? '');
  await sees(() => page.getByRole('status').innerText(), /^connected$/);
  await page.getByLabel('My name').fill('x'.repeat(20_000));
  await page.getByLabel('My name').press('Enter');
  await sees(() => page.getByRole('table').innerText(), /^x{200}\talive/m);
  expect(objections).toEqual([]);
  await page.close();
});

test('clients count each other and share notes', async () => {
  const [url = ''] = server.lines;
  const pages = [await open(url), await open(url)] as const;
  for (const page of pages) await sees(() => page.getByRole('status').innerText(), /: 2$/);
  await pages[0].getByLabel('Add a note').fill('buy tea');
  await pages[0].getByRole('button', { name: 'Add' }).click();
  for (const page of pages) await sees(() => page.getByRole('list').innerText(), /^buy tea$/);
  expect(objections).toEqual([]);
});

test('a client that closes before it connects throws nothing', async () => {
  const page = await open('about:blank');
  await page.routeWebSocket(/gossip/, () => {});
  await page.goto(server.lines[0] ?? '');
  await page.evaluate(() => dispatchEvent(new PageTransitionEvent('pagehide')));
  await sees(() => page.getByRole('status').innerText(), /^not connected: .*closed/);
  expect(objections).toEqual([]);
  await page.close();
});

test('a leaf shows a refused login, and then logs in', async () => {
  const page = await open(server.lines[1] ?? '');
  const status = () => page.getByRole('status').innerText();
  await sees(status, /^I am guest/);
  await page.getByLabel('Log in as').selectOption('a stranger');
  await sees(() => page.getByRole('list', { name: 'Chat' }).innerText(), /not logged in: .*unknown ticket/);
  await page.reload();
  await sees(status, /^not connected: .*unknown ticket/);
  await page.getByLabel('Log in as').selectOption('Ada');
  await sees(status, /^I am ada$/);
  await sees(() => page.getByRole('list', { name: 'Members' }).innerText(), /^ada: alive$/m);
  await page.getByLabel('Log in as').selectOption('a guest');
  await sees(status, /^I am guest/);
});

test('each listed page is dark and fits a phone', async () => {
  const page = await browser.newPage({ colorScheme: 'dark', viewport: { width: 360, height: 700 } });
  await page.goto(new URL('/', server.lines[0]).href);
  const links = await page.getByRole('link').evaluateAll((all) => all.map((link) => (link as HTMLAnchorElement).href));
  expect(links).toEqual(server.lines.slice(0, 3));
  const long = `https://example.com/${'x'.repeat(150)}`;
  for (const link of links) {
    await page.goto(link.slice(0, -1));
    await page
      .getByRole('status')
      .getByText(/^(Tabs|I am|connected)/)
      .waitFor();
    await page.getByRole('textbox').fill(long);
    await page.getByRole('textbox').press('Enter');
    await page.getByText(long).first().waitFor();
    const look = await page.evaluate(() => ({
      ink: getComputedStyle(document.body).color,
      width: document.documentElement.scrollWidth,
      small: [...document.querySelectorAll('input, select, button')].filter(
        (one) => one.getBoundingClientRect().height < 44,
      ).length,
    }));
    expect(look, link).toEqual({ ink: 'rgb(255, 255, 255)', width: 360, small: 0 });
  }
  await page.close();
});

test('a port in use gets one clear line', async () => {
  const env = { ...process.env, PORT: new URL(server.lines[0] ?? '').port };
  await expect(promisify(execFile)(process.execPath, [SERVER], { env })).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^.*already in use.*set PORT to another port\n$/),
  });
});

test('Ctrl-C ends the server, and a note then waits', async () => {
  const page = await open(server.lines[0] ?? '');
  await page.getByText('Tabs on this page').waitFor();
  const exited = once(server.child, 'exit');
  server.child.kill('SIGINT');
  expect(await exited).toEqual([0, null]);
  await page.getByRole('status').getByText('not connected').waitFor();
  await page.getByLabel('Add a note').fill('buy milk');
  await page.getByRole('button', { name: 'Add' }).click();
  await page.getByRole('listitem').getByText('buy milk (waiting)').waitFor();
});
