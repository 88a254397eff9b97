/** The Vite example, with its Deno and Bun services. */
import { createHmac } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright';
import { afterAll, afterEach, beforeAll, expect, onTestFailed, test } from 'vitest';
import { blocksOf, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { browsers } from '../browsers/site.js';
import { type App, installApp, SOON } from './app.js';

const [pagePort, httpPort, memberPort] = [await freePort(), await freePort(), await freePort()];
const SERVERS = ['dice service', 'gateway server', 'greeter service'];
const SECRET = 's'.repeat(32);
const errors: Error[] = [];
let app: App;
let browser: Browser | undefined;

beforeAll(async () => {
  app = await installApp('vite');
  await app.edit('package.json', '"vite",', `"vite --host 127.0.0.1 --port ${pagePort}",`);
  for (const file of ['vite.config.ts', 'server/main.ts']) await app.edit(file, '3000', `${httpPort}`);
  for (const file of ['server/main.ts', 'services/greeter.ts', 'services/dice.ts'])
    await app.edit(file, '7946', `${memberPort}`);
});
afterEach(async () => {
  // These pages reload themselves, and `context.close()` can hang during a reload.
  await browser?.close();
  browser = undefined;
  await app.stop();
  expect(errors.splice(0)).toEqual([]);
});
afterAll(() => app?.remove());

const texts = (page: Page, selector: string) => page.locator(selector).allTextContents();
const sees = (page: Page, selector: string, expected: unknown[]) =>
  expect.poll(async () => (await texts(page, selector)).sort(), SOON).toEqual(expected);
const seesTabs = (page: Page, ...users: string[]) =>
  sees(page, '#members li', [...users.map((user) => `${user} tab`), ...SERVERS].sort());

/** Starts all processes, and opens the page in two browser profiles. */
async function start(name: string, port: number) {
  const script = app.start(name, { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' });
  onTestFailed(() => console.error(script.printed()));
  const url = `http://127.0.0.1:${port}/`;
  await expect.poll(async () => (await fetch(`${url}gossip/ready`)).status, SOON).toBe(200);
  const open = async () => {
    browser ??= await browsers.chromium();
    const page = await (await browser.newContext()).newPage();
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(url);
    return page;
  };
  return { script, url, ada: await open(), ben: await open() };
}

async function logIn(page: Page, name: string, password: string): Promise<void> {
  await page.getByLabel('Name').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByLabel('Password').press('Enter');
}

/** Gives a browser profile a token for the user eve. */
async function setToken(page: Page, secret: string, validS: number): Promise<void> {
  const signed = [{ alg: 'HS256' }, { sub: 'eve', exp: Math.ceil(Date.now() / 1000) + validS }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const value = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  await page.context().addCookies([{ name: 'token', value, url: page.url() }]);
}

/** A second listener in the receiver would show the line twice. */
async function say(from: Page, to: Page, user: string, text: string): Promise<void> {
  await from.getByLabel('Message').fill(text);
  await from.getByLabel('Message').press('Enter');
  await sees(to, `#lines li:has-text("${text}")`, [`${user} ${text}`]);
}

/** Clicks until the answer matches, because the service may be restarting. */
async function call(page: Page, button: string, answer: RegExp): Promise<void> {
  await page.locator('#answer').evaluate((output) => output.replaceChildren());
  const click = () => page.dispatchEvent(button, 'click').then(() => page.textContent('#answer'));
  await expect.poll(click, { ...SOON, interval: 250 }).toMatch(answer);
}

test("the manual's code is taken from the application", () => {
  const page = 'docs/integrations/vite.md';
  const flat = (code: string) => code.replace(/^ +/gm, '');
  const linked = [...textOf(page).matchAll(/examples\/vite\/[\w./]+\.ts/g)]
    .map(([path]) => flat(textOf(path)))
    .join('');
  const blocks = blocksOf(page).filter(({ language }) => language === 'ts');
  expect(blocks.length).toBeGreaterThan(4);
  for (const { code } of blocks) expect(linked).toContain(flat(code));
});

test('the application passes its own strict type check', async () => {
  expect(await app.run('check')).toContain('tsc');
});

test('five edits on each side leave no extra member', async () => {
  const { script, ada, ben } = await start('dev', pagePort);
  await logIn(ada, 'ada', 'demo');
  await logIn(ben, 'ben', 'demo');
  await seesTabs(ada, 'ada', 'ben');
  await say(ada, ben, 'ada', 'before the edits');

  for (const [i, file] of ['leaf', 'chat', 'leaf', 'main', 'leaf'].entries()) {
    const updates = [ada, ben].map((page) => page.waitForEvent('console', (line) => /hot updated/.test(line.text())));
    await app.edit(`page/${file}.ts`, /$/, `document.body.dataset.edit${i} = 'ran';\n`);
    await Promise.all(updates);
    // One save can cause two updates, so those lines may belong to the previous edit.
    for (const page of [ada, ben])
      await expect.poll(() => page.getAttribute('body', `data-edit${i}`), SOON).toBe('ran');
    await sees(ben, '#status', ['ben, connected']);
    await say(ada, ben, 'ada', `page edit ${i}`);
    for (const page of [ada, ben]) await seesTabs(page, 'ada', 'ben');
  }

  for (let i = 0; i < 5; i++) {
    await app.edit('services/greeter.ts', /Hello\d?/, `Hello${i}`);
    await app.edit('services/dice.ts', /rolled\d?/, `rolled${i}`);
    await call(ada, '#greet', new RegExp(`^Hello${i} ada, from Deno \\d`));
    await call(ben, '#roll', new RegExp(`^Bun [\\d.]+ rolled${i} [1-6]$`));
    await app.edit('server/main.ts', /$/, `console.log('server edit ${i}');\n`);
    await script.prints(new RegExp(`server edit ${i}`));
    for (const page of [ada, ben]) await seesTabs(page, 'ada', 'ben');
    await say(ben, ada, 'ben', `server edit ${i}`);
  }

  // All four processes import this file.
  await app.edit('messages.ts', /$/, "console.log('shared edit');\n");
  for (const name of ['server', 'deno', 'bun']) await script.prints(new RegExp(`${name}\\] shared edit`));
  await call(ada, '#greet', /ada, from Deno/);
  await call(ben, '#roll', /^Bun/);
  // The page was never reloaded.
  expect(await texts(ben, '#lines li')).toContain('ada before the edits');
  await ben.reload();
  for (const page of [ben, ada]) await seesTabs(page, 'ada', 'ben');
  await script.stop();
});

test('the production build serves only visitors who log in', async () => {
  await app.run('build');
  const settings = `TEAM_PASSWORD=tea\nSESSION_SECRET=${SECRET}\nISOGOSSIP_KEY=${'0123456789abcdef'.repeat(4)}\n`;
  await writeFile(join(app.folder, '.env.production'), settings);
  const { script, url, ada, ben } = await start('start', httpPort);

  await setToken(ben, 'another secret', 3600);
  await ben.goto('about:blank');
  await Promise.all([ben.waitForEvent('console', (line) => /please log in/.test(line.text())), ben.goto(url)]);
  await logIn(ben, 'ben', 'demo');
  await sees(ben, '#error', ['Wrong name or password.']);

  await logIn(ada, 'ada', 'tea');
  await logIn(ben, 'ben', 'tea');
  await seesTabs(ada, 'ada', 'ben');
  await say(ada, ben, 'ada', '<i>hello</i>');
  await call(ada, '#greet', /ada, from Deno \d/);
  await call(ben, '#roll', /^Bun \d.* [1-6]$/);
  await ben.mouse.move(640, 360);
  await sees(ada, '#cursors li[style*="50vw 50vh"] b', ['ben']);

  const second = await ben.context().newPage();
  await second.goto(url);
  await sees(second, '#answer', [expect.stringContaining('ben, from Deno')]);
  await seesTabs(ada, 'ada', 'ben', 'ben');
  await second.getByText('Log out').click();
  await seesTabs(ada, 'ada');
  await sees(ben, '#lines li', []);
  await sees(ada, '#cursors li', []);
  await logIn(ben, 'cyd', 'tea');
  await sees(second, '#status', ['cyd, connected']);

  await setToken(ada, SECRET, 8);
  await ada.reload();
  await sees(ada, '#status', ['eve, connected']);
  await ada.getByLabel('Password').waitFor();
  await seesTabs(ben, 'cyd', 'cyd');
  await script.stop();
});
