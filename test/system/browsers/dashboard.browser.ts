/** The dashboard's page in Chromium, mounted under a path, with data that the test controls. */
import { readFileSync } from 'node:fs';
import type { Browser, BrowserContextOptions, Page } from 'playwright';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createHandler, type PageFiles } from '../../../src/dashboard/handler.js';
import { serveOnLoopback } from '../../../src/dashboard/loopback.node.js';
import type { MemberInfo } from '../../../src/modules/admin/types.js';
import { bundlePage } from '../../../tools/dashboard-page.mjs';
import { requireFrom } from '../../../tools/packages.mjs';
import { fakeAdmin, member } from '../../dashboard/fake-admin.js';
import { browsers } from './site.js';

const PATH = '/ops/cluster';
const HOSTILE = '<img src=x onerror=alert(1)></script><b>&amp;';
const TOKEN = 1798312345678901;
const SOON = { timeout: 20_000 };

const axe = readFileSync((await requireFrom('playwright')).resolve('axe-core/axe.min.js'), 'utf8');
let browser: Browser;
let files: PageFiles;

beforeAll(async () => {
  [browser, files] = await Promise.all([browsers.chromium(), bundlePage()]);
});
afterAll(() => browser?.close());

/** Opens a cluster in which every panel shows `text`. */
async function open(
  members: MemberInfo[],
  text = 'nightly',
  options: BrowserContextOptions = {},
  change?: (data: ReturnType<typeof fakeAdmin>['data']) => void,
) {
  const { admin, data } = fakeAdmin(members);
  const { id } = member(0);
  const held = [{ name: text, holder: id, token: 7, waiting: 2 }];
  const quorum = { name: text, automatic: true, leader: id, token: TOKEN, voters: [id], problems: [] };
  data.quorums = [{ ...quorum, kind: 'locks', held, heldCount: 1 }];
  data.calls = [{ request: text, calls: 1_234_567, failures: { ERR_UNKNOWN_MEMBER: 1200 }, failingAt: [id] }];
  data.findings = [{ code: 'clock-skew', members: [id], message: text, fix: text }];
  data.events = [{ atMs: 0, type: 'suspect', member: id, seenBy: 1, message: text }];
  change?.(data);

  const handler = createHandler(admin, files);
  const app = { loggedIn: true };
  const server = await serveOnLoopback(async (request) => {
    if (!app.loggedIn) return new Response(null, { status: 302, headers: { location: '/login' } });
    return handler(request);
  }, 0);
  const url = new URL(PATH, server.url).href;
  const page = await browser.newPage({ reducedMotion: 'reduce', ...options });
  const trouble: string[] = [];
  // Chromium logs each violation of the content security policy as an error.
  page.on('console', (message) => message.type() === 'error' && trouble.push(message.text()));
  page.on('pageerror', (error) => trouble.push(error.message));
  page.on('request', (request) => request.url().split('?')[0] === url || trouble.push(request.url()));
  onTestFinished(async () => {
    await page.close();
    server.close();
  });
  await page.goto(url);
  await page.getByRole('status').getByText('Live').waitFor();
  return { page, data, app, server, trouble };
}

const panel = (page: Page, name: string) => page.getByRole('region', { name }).textContent();
const names = (page: Page) =>
  page.locator('#rows th').evaluateAll((all) => all.map((th) => th.firstChild?.textContent));
const boxes = (page: Page, selector: string) =>
  page.locator(selector).evaluateAll((all) => all.map((one) => one.getBoundingClientRect().toJSON() as DOMRect));
const overlaps = (a: DOMRect, b: DOMRect) =>
  a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
const few = () => [
  member(0),
  member(1, { state: 'suspect' }),
  member(2, { state: 'dead' }),
  member(3, { state: 'left' }),
];

test('shows markup as text, within its content security policy', async () => {
  const metadata = { name: HOSTILE, [HOSTILE]: { nested: HOSTILE }, long: 'x'.repeat(5000), turned: '\u202eabc' };
  const { page, trouble } = await open(
    [member(0, { metadata, tags: [HOSTILE], version: HOSTILE }), member(1)],
    HOSTILE,
  );
  for (const name of ['Members', 'Doctor', 'Leaders and locks', 'Calls', 'Timeline']) {
    expect(await panel(page, name), name).toContain(HOSTILE);
  }
  expect(await page.locator('#picture').textContent()).toContain('<img src=x');
  expect(await panel(page, 'Members')).toContain('turned=\ufffdabc');
  expect(await page.locator('main img, main b, main script').count()).toBe(0);
  expect(trouble).toEqual([]);
});

test('filters and pages through 1,000 members by keyboard', async () => {
  const members = Array.from({ length: 1000 }, (_, n) => member(n, n === 700 ? { state: 'dead' } : {}));
  const { page, trouble } = await open(members);
  const tabTo = async (id: string, key = 'Tab') => {
    for (let i = 0; i < 12 && (await page.locator(`#${id}:focus`).count()) === 0; i++) await page.keyboard.press(key);
    expect(await page.locator(`#${id}:focus`).evaluate((one) => getComputedStyle(one).outlineStyle)).toBe('solid');
  };
  expect(await page.locator('#grid > *').count()).toBe(1000);
  expect(await names(page)).toHaveLength(50);
  expect((await names(page)).slice(0, 3)).toEqual(['api-700', 'api-0', 'api-1']);

  await tabTo('filter');
  await page.keyboard.type('ZONE=eu-3');
  await tabTo('next');
  await page.keyboard.press('Enter');
  expect(await page.locator('#range').textContent()).toBe('51–100 of 250');
  expect((await names(page))[0]).toBe('api-203');

  // A refresh keeps the filter, the page and the focus.
  members.push(member(1003));
  await page.getByText('51–100 of 251').waitFor();
  expect(await page.locator('#next:focus').count()).toBe(1);

  await tabTo('state', 'Shift+Tab');
  await page.keyboard.press('d');
  await page.getByText('No member matches').waitFor();
  await tabTo('filter', 'Shift+Tab');
  await page.keyboard.press('Backspace');
  expect(await names(page)).toEqual(['api-700']);
  expect(trouble).toEqual([]);
});

test('marks a failing request until it works again', async () => {
  const { page, data } = await open(few());
  const cells = () => page.locator('#calls td').allTextContents();
  const total = () => page.locator('#totals div', { hasText: 'Failing requests' }).locator('dd').textContent();
  await expect.poll(cells, SOON).toEqual(['nightly', 'failingat api-0', '1,234,567', 'ERR_UNKNOWN_MEMBER 1,200']);
  expect(await total()).toBe('1');
  data.calls = [{ request: 'nightly', calls: 5, failures: {}, failingAt: [] }];
  await expect.poll(cells, SOON).toEqual(['nightly', '–', '5', '0']);
  expect(await total()).toBe('0');
});

test('dead servers stand out, and three findings are visible', async () => {
  const tabs = [3, 4].map((n) => member(n, { via: member(0).id, state: 'dead' }));
  const text = 'A finding takes about two lines, and so does its fix, when they name a member and its address.';
  const { page } = await open(
    [member(0), member(1), ...tabs],
    text,
    { viewport: { width: 1366, height: 768 } },
    (data) => {
      data.earlierDeaths = [member(2, { state: 'dead' })];
      data.findings = Array(3).fill(data.findings[0]);
      data.notes = ['request "price" failed'];
    },
  );
  await page.locator('#findings').getByText('request "price" failed').waitFor();
  await page.locator('#rows').getByText('api-2').waitFor();
  expect(await page.locator('#totals dd.dead').first().locator('..').textContent()).toBe('Dead servers1');
  expect(await page.locator('#rows td.dead').count()).toBe(1);
  expect((await page.locator('#picture .name').allTextContents()).sort()).toEqual(['api-0', 'api-1', 'api-2']);
  expect(await page.locator('#doctor .scroll').evaluate((one) => one.scrollHeight - one.clientHeight)).toBe(0);
});

test('plots rates, and shows why its data is stale', async () => {
  const { page, data, app, server } = await open(few());
  await expect
    .poll(() => panel(page, 'Cluster traffic'), SOON)
    .toMatch(/internal [1-9].*Broadcasts\/ssent [\d.]+received [1-9]/);
  expect(await page.locator('.curve').first().getAttribute('d')).toMatch(/^M\d/);

  data.before = () => Promise.reject(new Error('no member responded'));
  await page.getByText(/This data is \d+ s old.*no member responded/).waitFor();
  expect(await page.getByRole('status').textContent()).toBe('Stale');
  expect(await names(page)).toHaveLength(4);
  app.loggedIn = false;
  await page.getByText('log in again').waitFor();
  server.close();
  await page.getByText('The server does not respond').waitFor();
});

test('stops polling while paused, and then resumes', async () => {
  const { page, data } = await open(few());
  await page.clock.install();
  await page.reload();
  await page.getByRole('status').getByText('Live').waitFor();
  await page.getByRole('button', { name: 'Pause' }).press('Space');
  const polls = await page.evaluateHandle(() => {
    const [counter, original] = [{ count: 0 }, fetch];
    globalThis.fetch = (...args) => {
      counter.count++;
      return original(...args);
    };
    return counter;
  });
  await page.clock.runFor(10_000);
  expect(await polls.jsonValue()).toEqual({ count: 0 });
  expect(await page.getByRole('status').textContent()).toBe('Paused');
  data.members = [member(9)];
  await page.getByRole('button', { name: 'Resume' }).press('Space');
  await expect.poll(() => names(page), SOON).toEqual(['api-9']);
});

test.each([
  ['light', 1366],
  ['dark', 360],
] as const)('passes axe and fits the window: %s, %i px', async (colorScheme, width) => {
  const { page } = await open(few(), 'x'.repeat(300), { colorScheme, viewport: { width, height: 768 } });
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width);
  expect(await page.locator('#call-table').evaluate((one) => one.scrollWidth - one.clientWidth)).toBe(0);
  await page.evaluate(axe);
  const found = await page.evaluate(async () => {
    const { violations } = await (globalThis as unknown as { axe: typeof import('axe-core') }).axe.run();
    return violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
    );
  });
  expect(found).toEqual([]);
});

test.each([
  [1366, 12],
  [1366, 7],
  [360, 6],
])('shows labels apart and whole tokens: %i px, %i members', async (width, count) => {
  const members = Array.from({ length: count }, (_, n) =>
    member(n, { metadata: { name: `checkout-7d9f8b6c5-x${n}kq2` } }),
  );
  const message = `${member(0).address} joined`;
  const { page } = await open(members, message, { viewport: { width, height: 900 } });
  await page.getByText(String(TOKEN)).waitFor();
  await page.locator('#events').getByText('checkout-7d9f8b6c5-x0kq2 joined').waitFor();
  const labels = await boxes(page, '#picture .name');
  expect(labels).toHaveLength(count);
  expect(labels.filter((a) => labels.some((b) => a !== b && overlaps(a, b)))).toEqual([]);
  expect(await page.locator('#leases').evaluate((one) => one.scrollWidth - one.clientWidth)).toBe(0);
});

test('a tab on the lowest gateway covers no label', async () => {
  const members = [member(0), member(1), member(2), member(3, { via: member(2).id })];
  const { page } = await open(members, 'nightly', { viewport: { width: 1280, height: 800 } });
  const [bodies, labels] = [await boxes(page, '#picture .body'), await boxes(page, '#picture :is(.name, .word)')];
  expect(bodies).toHaveLength(4);
  expect(labels.filter((label) => bodies.some((body) => overlaps(label, body)))).toEqual([]);
});

test('keeps the licenses of the bundled libraries', () => {
  expect(files['page.js']).toMatch(/^\/\*!\n.*d3-force.*Copyright.*Permission to use/s);
});
