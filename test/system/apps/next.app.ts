/** `examples/next` in Chromium: its development server through edits, and its production build on Postgres. */
import { createHmac, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { Agent, request } from 'node:http';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import type { Browser, Page } from 'playwright';
import { afterAll, afterEach, beforeAll, expect, onTestFailed, onTestFinished, test, vi } from 'vitest';
import { type Postgres, startPostgres } from '../../support/io/databases.js';
import { blocksOf, ROOT, textOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll } from '../../support/io/program.js';
import { startNginx } from '../browsers/nginx.js';
import { browsers } from '../browsers/site.js';
import { type App, installApp, SOON } from './app.js';

// Two tests install and compile a copy of their own, which takes minutes on a busy machine.
vi.setConfig({ testTimeout: 600_000 });

const MANUAL = blocksOf('docs/integrations/next.md');
const SECRETS = { TEAM_PASSWORD: 'p'.repeat(16), SESSION_SECRET: 's'.repeat(32), ISOGOSSIP_KEY: 'ab'.repeat(32) };
/** The development server asks npm's registry for newer releases. */
const OFFLINE = {
  NEXT_TELEMETRY_DISABLED: '1',
  npm_config_registry: `http://127.0.0.1:${await freePort()}`,
  npm_config_update_notifier: 'false',
};
const apps: App[] = [];
const errors: Error[] = [];
let release: App;
let postgres: Postgres;
let observer: string;
let browser: Browser | undefined;

async function install(): Promise<App> {
  const app = await installApp('next');
  apps.push(app);
  // This check queries the registry too.
  const config = { file: 'next.config.mjs', code: 'export default { experimental: { agentUpgrade: false } };' };
  const greet = MANUAL.find(({ file }) => file === 'app/greet/route.ts')?.code ?? '';
  const pause = 'await new Promise((resolve) => setTimeout(resolve, 2000));';
  const slow = { file: 'app/slow/route.ts', code: greet.replace('const { channels }', `${pause} $&`) };
  const later = {
    file: 'app/later/route.ts',
    code: `import { after } from 'next/server';\n${greet}`.replace(
      /const \{ channels \}.*\n.*/,
      (lines) => `after(async () => { ${pause.replace('2000', '7000')} ${lines.replace('Welcome', 'Goodbye')} });`,
    ),
  };
  for (const { file, code } of [config, slow, later, ...MANUAL]) {
    if (!file) continue;
    await mkdir(dirname(join(app.folder, file)), { recursive: true });
    await writeFile(join(app.folder, file), code);
  }
  return app;
}

beforeAll(async () => {
  postgres = await startPostgres();
  release = await install();
  // The build checks the types. With an empty key, starting a member would fail.
  expect(await release.run('build', { ...OFFLINE, ISOGOSSIP_KEY: '' })).toContain('○ /login');
  const bundle = await build({ entryPoints: [`${ROOT}test/system/apps/next-page.ts`], bundle: true, write: false });
  observer = bundle.outputFiles[0]?.text as string;
});
afterEach(async () => {
  await browser?.close();
  browser = undefined;
  await Promise.all([endAll(), ...apps.map((app) => app.stop())]);
  expect(errors.splice(0)).toEqual([]);
});
afterAll(() => Promise.all([postgres?.close(), ...apps.map((app) => app.remove())]));

/** The variables of a new cluster. */
const production = () => ({ ...SECRETS, ISOGOSSIP_BACKEND: postgres.url, ISOGOSSIP_CLUSTER_NAME: randomUUID() });

async function statusOf(url: string, init?: RequestInit): Promise<number> {
  const response = await fetch(url, { redirect: 'manual', signal: AbortSignal.timeout(SOON.timeout), ...init });
  await response.arrayBuffer();
  return response.status;
}

async function start(app: App, name: string, port: number, env: NodeJS.ProcessEnv = {}, probe = '/gossip/ready') {
  const script = app.start(name, { ...OFFLINE, ...env, PORT: `${port}` });
  onTestFailed(() => console.log(script.printed()));
  const url = `http://127.0.0.1:${port}`;
  await expect.poll(() => statusOf(url + probe), SOON).toBe(200);
  return { ...script, url, port };
}

async function logIn(url: string, name: string, password = SECRETS.TEAM_PASSWORD): Promise<Page> {
  browser ??= await browsers.chromium();
  const context = await browser.newContext();
  context.setDefaultTimeout(SOON.timeout);
  await context.addInitScript(observer);
  const page = await context.newPage();
  page.on('pageerror', (error) => errors.push(error));
  await page.goto(url);
  await page.getByLabel('Name').fill(name);
  await enter(page, 'Password', password);
  return page;
}

async function enter(page: Page, field: string, text: string): Promise<void> {
  await page.getByLabel(field).fill(text);
  await page.getByLabel(field).press('Enter');
}

const sees = (page: Page, text: string) => page.getByText(text, { exact: true }).waitFor();
const lists = (page: Page, items: string[]) =>
  expect.poll(() => page.locator('ul span').allInnerTexts(), SOON).toEqual(items);
const sockets = (page: Page) => page.evaluate(() => roomObserver.sockets());
const seen = (page: Page) => page.evaluate(() => roomObserver.seen());

/** Gives a tab a token for the user Eve, and connects with it. */
async function connectWith(page: Page, secret: string, validS: number): Promise<string> {
  const signed = [{ alg: 'HS256' }, { sub: 'eve', name: 'Eve', exp: Math.ceil(Date.now() / 1000) + validS }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const value = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  await page.context().addCookies([{ name: 'session', value, url: page.url() }]);
  return page.evaluate(() => roomObserver.reconnect());
}

test("the manual's code is that of the example", () => {
  const flat = (text: string) => text.replace(/^ +/gm, '');
  const source = ['server/main.ts', 'server/room.ts', 'realtime.ts'].map((file) => textOf(`examples/next/${file}`));
  const quoted = MANUAL.filter(({ language, file }) => language === 'ts' && !file);
  expect(quoted).not.toEqual([]);
  for (const { code } of quoted) expect(flat(source.join(''))).toContain(flat(code));
  expect(textOf('docs/integrations/react.md')).toContain(/const kept.*/s.exec(source.join(''))?.[0]);
});

test('edits in development leave each tab one socket', async () => {
  const app = await install();
  const { url, printed, prints, stop } = await start(app, 'dev', await freePort());
  const [ada, ben] = [await logIn(url, 'Ada', 'only-for-development'), await logIn(url, 'Ben', 'only-for-development')];
  for (const page of [ada, ben]) await sees(page, 'Online: Ada, Ben');
  await enter(ada, 'New item', 'tea');
  await lists(ben, ['Ada: tea']);

  const lines: string[] = [];
  for (const edit of [1, 2, 3, 4, 5]) {
    await app.edit('realtime.ts', /$/, `Object.assign(globalThis, { edit: ${edit} });\n`);
    for (const page of [ada, ben]) await page.waitForFunction(`globalThis.edit === ${edit}`);
    await app.edit('app/chat.tsx', /Online\d?:/, `Online${edit}:`);
    for (const page of [ada, ben]) await sees(page, `Online${edit}: Ada, Ben`);
    await enter(ada, 'Message', `edit ${edit}`);
    lines.push(`Ada: edit ${edit}`);
    // A page load would empty the chat, and hide a leak.
    for (const page of [ada, ben])
      await expect.poll(() => page.locator('ol span').allInnerTexts(), SOON).toEqual(lines);
    expect(await sockets(ada)).toEqual({ opened: 1, open: 1 });
  }

  for (const [file, from, to, line] of [
    ['server/room.ts', 'text: data.text', "text: data.text + '!'", 'Ada: hello!'],
    ['messages.ts', '.trim()', '.trim().toUpperCase()', 'Ada: HELLO!'],
  ] as const) {
    // Next.js reloads its pages when it has restarted.
    await Promise.all([ada.waitForEvent('load'), ben.waitForEvent('load'), app.edit(file, from, to)]);
    await prints(new RegExp(`${file}.*Open http`, 's'));
    for (const page of [ada, ben]) await sees(page, 'Online5: Ada, Ben');
    await enter(ada, 'Message', 'hello');
    await sees(ben, line);
    await lists(ben, ['Ada: tea']);
    expect((await sockets(ada)).open).toBe(1);
  }
  expect(printed()).not.toMatch(/error|called again|force kill/i);
  await stop();
});

test('the server decides names, times, access and limits', async () => {
  const { url } = await start(release, 'start', await freePort(), production());
  await sees(await logIn(url, 'Eve', 'only-for-development'), 'Wrong name or password.');
  const post = (origin: string, name: string) => {
    const body = new URLSearchParams({ name, password: SECRETS.TEAM_PASSWORD });
    return statusOf(`${url}/session`, { method: 'POST', headers: { origin }, body });
  };
  expect([await post('http://other.invalid', 'Eve'), await post(url, 'e'.repeat(3000))]).toEqual([403, 413]);
  expect(await statusOf(`${url}/greet`, { method: 'POST' })).toBe(401);

  const [ada, ben] = [await logIn(url, 'Ada'), await logIn(url, 'Ben')];
  for (const page of [ada, ben]) await sees(page, 'Online: Ada, Ben');
  await ben.evaluate(() => roomObserver.publish({ text: '<i>forged</i>', name: 'Ada', at: 1 }));
  await sees(ada, 'Ben: <i>forged</i>');
  expect(Date.parse((await ada.getAttribute('time', 'datetime')) ?? '')).toBeCloseTo(Date.now(), -6);
  await ben.evaluate(() => roomObserver.subscribe('lobby', { typing: true, name: 'Ada' }));
  await sees(ada, 'Online: Ada, Ben (typing)');
  expect(await ada.evaluate(() => roomObserver.statesOf('ben'))).toContainEqual({ typing: true, name: 'Ben' });
  await ben.evaluate(async () => void (await fetch('/greet', { method: 'POST' })));
  await sees(ada, 'The server: Welcome, Ben');
  const outcomes = await ben.evaluate(
    (text) => Promise.all([roomObserver.subscribe('other'), roomObserver.publish({ text }), roomObserver.add(text)]),
    'x'.repeat(501),
  );
  expect(outcomes).toEqual(['ERR_REFUSED', 'ERR_INVALID_DATA', 'ERR_INVALID_DATA']);

  for (let i = 0; i < 100; i++) expect(await ben.evaluate((text) => roomObserver.add(text), `${i}`)).toBe('allowed');
  await enter(ada, 'New item', 'tea');
  await sees(ada, 'The list is full. Remove an item first.');
  await ada.getByLabel('Remove 0').click();
  await ada.getByRole('button', { name: 'Add' }).click();
  await sees(ben, 'Ada: tea');

  const second = await ben.context().newPage();
  await second.goto(url);
  await sees(second, 'Connected');
  await second.getByText('Log out').click();
  await sees(ben, 'Log in');
  await sees(ada, 'Online: Ada');
  expect(await ben.context().cookies()).toEqual([]);

  expect(await connectWith(ada, 'only-for-development-on-this-machine', 3600)).toBe('ERR_REFUSED');
  expect(await connectWith(ada, SECRETS.SESSION_SECRET, 8)).toBe('allowed');
  await sees(ada, 'Online: Eve');
  await sees(ada, 'Please log in again');
  await lists(ada, []);
});

test('a route that is running at SIGTERM still publishes', async () => {
  const env = production();
  const replica = async () => start(release, 'start', await freePort(), env);
  const [staying, leaving] = await Promise.all([replica(), replica()]);
  const ada = await logIn(staying.url, 'Ada');
  await sees(ada, 'Online: Ada');
  const headers = { cookie: `session=${(await ada.context().cookies())[0]?.value}`, expect: '100-continue' };
  // Its `after()` publishes when the pause for the load balancer has ended.
  expect(await statusOf(`${leaving.url}/later`, { method: 'POST', headers: { cookie: headers.cookie } })).toBe(204);
  const agent = new Agent({ keepAlive: true });
  const post = request(`${leaving.url}/slow`, { method: 'POST', headers, agent }).end();
  await once(post, 'continue');
  const [[response]] = await Promise.all([once(post, 'response'), leaving.stop('SIGTERM')]);
  expect(response.statusCode).toBe(204);
  expect(response.headers.connection).toBe('close');
  await sees(ada, 'The server: Welcome, Ada');
  await sees(ada, 'The server: Goodbye, Ada');
});

test('only a WebSocket that nobody accepts is closed', async () => {
  const { url } = await start(release, 'start', await freePort(), production());
  const ada = await logIn(url, 'Ada');
  await sees(ada, 'Online: Ada');
  const headers = { connection: 'upgrade', upgrade: 'websocket' };
  const stray = request(`${url}/no/route`, { headers, signal: AbortSignal.timeout(SOON.timeout) }).end();
  await expect(once(stray, 'response')).rejects.toThrow('socket hang up');
  expect(await sockets(ada)).toEqual({ opened: 1, open: 1 });
});

test('a missing setting or taken port ends the replica', async () => {
  const env = { ...OFFLINE, ...production(), PORT: `${await freePort()}` };
  const fails = (change: NodeJS.ProcessEnv, reason: string) =>
    expect(release.run('start', { ...env, ...change })).rejects.toThrow(new RegExp(`^Command failed.*${reason}`, 's'));
  await Promise.all([
    fails({ TEAM_PASSWORD: undefined, SESSION_SECRET: undefined }, 'TEAM_PASSWORD.*SESSION_SECRET'),
    fails({ ISOGOSSIP_BACKEND: undefined }, 'ISOGOSSIP_BACKEND'),
    fails({ PORT: `${postgres.port}` }, 'EADDRINUSE'),
  ]);
});

test('pages load without the database, and the room recovers', async () => {
  const env = production();
  await postgres.stop();
  onTestFinished(() => postgres.stop().then(postgres.start));
  const waiting = await start(release, 'start', await freePort(), env, '/login');
  await waiting.stop('SIGTERM');
  expect(waiting.printed()).not.toContain('ERR_CLOSED');

  const { url, port, prints, stop } = await start(release, 'start', waiting.port, env, '/login');
  const ada = await logIn(url, 'Ada');
  await prints(/still waiting for the database/);
  await sees(ada, 'Connecting…');
  expect([await statusOf(`${url}/gossip/live`), await statusOf(`${url}/gossip/ready`)]).toEqual([200, 503]);
  await postgres.start();
  await sees(ada, 'Online: Ada');
  await expect.poll(() => statusOf(`${url}/gossip/ready`), SOON).toBe(200);

  await postgres.stop();
  await enter(ada, 'New item', '<b>tea</b>');
  await sees(ada, 'The server has not confirmed that. Please try again.');
  await postgres.start();
  const retry = async () => {
    await ada.getByLabel('New item').press('Enter');
    return ada.getByLabel('New item').inputValue();
  };
  await expect.poll(retry, SOON).toBe('');

  await stop('SIGKILL');
  await start(release, 'start', port, env, '/login');
  await ada.reload();
  await lists(ada, ['Ada: <b>tea</b>']);
});

test('tabs stay connected through a deploy behind nginx', async () => {
  const update = await install();
  await update.edit('app/list.tsx', 'To do', 'Tasks');
  await update.run('build', OFFLINE);
  const env = production();
  const ports = [await freePort(), await freePort()];
  const replicas = await Promise.all(ports.map((port) => start(release, 'start', port, env)));
  const location = MANUAL.find(({ language }) => language === 'nginx')?.code;
  const { url } = await startNginx(release.folder, ports, '', location);
  expect(await statusOf(`${url}/gossip/ready`)).toBe(200);
  const [ada, ben] = [await logIn(url, 'Ada'), await logIn(url, 'Ben')];
  const pages = [ada, ben];
  for (const page of pages) {
    await sees(page, 'Online: Ada, Ben');
    await page.evaluate(() => roomObserver.watch());
  }
  for (const [i, page] of pages.entries()) await page.evaluate((prefix) => roomObserver.startSending(prefix), `${i}`);

  const items: string[] = [];
  for (const { port, stop, printed } of replicas) {
    await stop('SIGTERM');
    expect(printed()).not.toMatch(/error/i);
    await enter(ada, 'New item', `${port}`);
    items.push(`Ada: ${port}`);
    await lists(ben, items);
    const started = await start(update, 'start', port, env);
    const html = await (await ada.request.get(started.url)).text();
    const scripts = new Set(html.match(/\/_next\/static\/[^"\\]+\.js/g));
    expect(scripts.size).toBeGreaterThan(0);
    // One request for each replica.
    for (const path of scripts) expect([await statusOf(url + path), await statusOf(url + path)]).toEqual([200, 200]);
  }

  const sent = await Promise.all(pages.map((page) => page.evaluate(() => roomObserver.stopSending())));
  const bySender = (texts: string[]) => pages.map((_, i) => texts.filter((text) => text.startsWith(`${i} `)));
  for (const page of pages) {
    await expect.poll(async () => bySender((await seen(page)).received), SOON).toEqual(sent);
    expect((await seen(page)).statuses).toEqual([]);
    await sees(page, `Ben: ${sent[1]?.at(-1)}`);
    await sees(page, 'Online: Ada, Ben');
    await expect.poll(async () => (await sockets(page)).open, SOON).toBe(1);
  }
  await ada.reload();
  await sees(ada, 'Tasks');
  await lists(ada, items);
  // This tab still runs the old build.
  await ben.getByText('Log out').click();
  await sees(ada, 'Online: Ada');
});
