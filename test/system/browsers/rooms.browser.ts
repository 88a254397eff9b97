/**
 * The rooms example in Chromium: four tabs in two rooms on two replicas. The tests build on each other.
 * `SCREENSHOTS=FOLDER` saves pictures of the pages.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { requireFrom } from '../../../tools/packages.mjs';
import { freePort } from '../../support/io/free-port.js';
import { endAll, type Program } from '../../support/io/program.js';
import { isReady, startReplica, stopReplica } from '../examples/rooms-replica.js';
import { browsers } from './site.js';

vi.setConfig({ testTimeout: 120_000 });
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 40_000, interval: 50 });
const axe = readFileSync((await requireFrom('playwright')).resolve('axe-core/axe.min.js'), 'utf8');

const MARKUP = '<img src=x onerror=alert(1)>';
const MISSING = '(Messages may be missing.)';
const ports = [await freePort(), await freePort()];
const folder = await mkdtemp(join(tmpdir(), 'isogossip-rooms-'));
const pageErrors: Error[] = [];
const links = new Map<Page, Awaited<ReturnType<typeof openLink>>>();
let replicas: Program[];
let browser: Browser;
/** Ada, Ben and Cy are in the room `red-team`. `blue` is Ada's tab in the other room. */
let [ada, ben, cy, blue] = [] as unknown as [Page, Page, Page, Page];

/** One tab's way through a load balancer, which prefers one replica while that is ready. */
async function openLink(preferred: number) {
  const sockets = new Set<Socket>();
  let isOnline = true;
  const server = createServer(async (front) => {
    sockets.add(front.on('error', () => {}));
    const port = ports[(await isReady(ports[preferred] as number)) ? preferred : 1 - preferred] as number;
    if (!isOnline || front.destroyed) return void front.destroy();
    const back = connect(port, '127.0.0.1').on('error', () => front.destroy());
    front.on('close', () => back.end());
    front.pipe(back).pipe(front);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  function setOnline(online: boolean): void {
    isOnline = online;
    if (!online) for (const socket of sockets) socket.destroy();
  }
  return { server, setOnline, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` };
}

const shows = (page: Page, role: 'status' | 'alert' | 'log', text: string) =>
  until(async () => expect(await page.getByRole(role, { includeHidden: true }).textContent()).toContain(text));
const chatOf = async (page: Page) => (await page.locator('#log p').allTextContents()).slice(1);
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const lists = (page: Page, ...people: string[]) =>
  until(async () => expect(await page.getByRole('listitem').allTextContents()).toEqual(people));

/** Runs the handler of a disabled button. */
const force = (page: Page, name: string) =>
  button(page, name).evaluate((one: HTMLElement) => void one.onclick?.(new PointerEvent('click')));
const problemOf = (page: Page) => page.locator('#problem').textContent();

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text);
  await page.keyboard.press('Enter');
}

async function photograph(page: Page, name: string): Promise<void> {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, name), fullPage: true });
}

/** Follows a link to a room, and logs in. */
async function visit(user: string, room: string, replica: number): Promise<Page> {
  const [link, page] = await Promise.all([
    openLink(replica),
    browser.newPage({ viewport: { width: 480, height: 480 } }),
  ]);
  links.set(page, link);
  page.on('pageerror', (error) => pageErrors.push(error));
  await page.goto(`${link.url}?${new URLSearchParams({ room })}`);
  await shows(page, 'status', 'Please log in');
  await photograph(page, 'refused.png');
  await page.getByRole('link', { name: 'Log in' }).click();
  await enter(page, 'Your name', user);
  await shows(page, 'status', `Connected as ${user.trim()}.`);
  await button(page, 'Send').waitFor();
  return page;
}

beforeAll(async () => {
  [browser, ...replicas] = await Promise.all([browsers.chromium(), ...ports.map((port) => startReplica(port, folder))]);
});
afterAll(async () => {
  await browser?.close();
  for (const { server } of links.values()) server.close();
  await endAll();
  await rm(folder, { recursive: true, force: true });
  expect(pageErrors).toEqual([]);
});

test('the first click on an empty backend works', async () => {
  const [port, empty] = [await freePort(), await mkdtemp(join(folder, 'empty-'))];
  const page = await browser.newPage();
  await page.context().addCookies([{ name: 'demo-user', value: 'Ada', url: `http://127.0.0.1:${port}` }]);
  const replica = await startReplica(port, empty);
  await page.goto(`http://127.0.0.1:${port}/`);
  await button(page, '5').click();
  await lists(page, 'Ada: 5');
  expect(await problemOf(page)).toBe('');

  replica.kill('SIGSTOP');
  await shows(page, 'status', 'Reconnecting…');
  replica.kill('SIGCONT');
  await shows(page, 'status', 'Connected as Ada.');
  await page.close();
  replica.kill('SIGKILL');
});

test('names as people type them lead to one room', async () => {
  ada = await visit('Ada', 'red-team', 0);
  ben = await visit(' Ben ', '  Red  Team ', 1);
  blue = await visit('Ada', 'red', 1);
  for (const page of [ada, ben]) await lists(page, 'Ada: no vote', 'Ben: no vote');
  await lists(blue, 'Ada: no vote');
  for (const [typed, name] of [
    ['Cafe\u0301', 'caf\u00e9'],
    ['ﾁｰﾑ１', 'チーム1'],
    ['\u200fred\ufe0f', 'red'],
    ['İzmir', 'izmir'],
    ['I\u0307zmit', 'izmit'],
  ] as const) {
    await Promise.all([blue.waitForEvent('load'), enter(blue, 'Room', typed)]);
    await lists(blue, 'Ada: no vote');
    expect(await blue.getByLabel('Room').inputValue()).toBe(name);
  }
});

test('odd room names are refused with the rule', async () => {
  for (const room of [
    'red-team/vote/x',
    'x'.repeat(41),
    'x'.repeat(12_000),
    `x${'𠮷'.repeat(150)}`,
    MARKUP,
    ' ',
    '\u3164',
  ]) {
    await Promise.all([blue.waitForEvent('load'), enter(blue, 'Room', room)]);
    await shows(blue, 'status', "A room's name needs 1 to 40");
    expect(await blue.locator('main').isHidden()).toBe(true);
  }
  await enter(blue, 'Room', 'constructor');
  await lists(blue, 'Ada: no vote');
});

test('Back shows the name of the earlier room', async () => {
  await Promise.all([blue.waitForEvent('load'), enter(blue, 'Room', 'green')]);
  await blue.goBack();
  await lists(blue, 'Ada: no vote');
  expect(await blue.getByLabel('Room').inputValue()).toBe('constructor');
});

test('a double click on Become host reveals nothing', async () => {
  const { x, y } = (await button(ada, 'Become host').boundingBox()) ?? expect.unreachable();
  await ada.mouse.dblclick(x + 20, y + 20);
  await lists(ada, 'Ada (host): no vote', 'Ben: no vote');
  await ada.mouse.click(x + 20, y + 20);
  await button(ada, '1').click();
  await lists(ben, 'Ada (host): voted', 'Ben: no vote');
  expect(await problemOf(ada)).toBe('');
});

test('chat, nudges and votes stay in their room', async () => {
  await button(ada, '5').click();
  await button(blue, '13').click();
  await lists(ada, 'Ada (host): 5', 'Ben: no vote');
  await lists(ben, 'Ada (host): voted', 'Ben: no vote');
  await enter(blue, 'Say', '   ');
  await enter(blue, 'Say', 'only for blue');
  await until(async () => expect(await chatOf(blue)).toEqual(['Ada: only for blue']));
  await enter(ben, 'Say', 'Is the migration included?');
  await shows(ada, 'log', 'Ben: Is the migration included?');
  await button(ada, 'Nudge').click();
  await shows(ada, 'log', '(Ben was nudged.)');
  expect(await chatOf(ben)).toEqual(['Ben: Is the migration included?', '(Ada is waiting for your vote.)']);
  await button(ben, '8').click();
  await lists(ada, 'Ada (host): 5', 'Ben: voted');
  await lists(blue, 'Ada: 13');
  expect(await chatOf(blue)).toEqual(['Ada: only for blue']);
});

test('a late joiner sees neither cards nor the role', async () => {
  cy = await visit('Cy', 'red-team', 0);
  await lists(cy, 'Ada (host): voted', 'Ben: voted', 'Cy: no vote');
  await shows(cy, 'log', 'Earlier messages are not shown');
  for (const name of ['Become host', 'Reveal', 'New round']) expect(await button(cy, name).isDisabled()).toBe(true);
  await lists(ada, 'Ada (host): 5', 'Ben: voted', 'Cy: no vote');
  await photograph(ada, 'host.png');
  // The server refuses what the page only disables.
  await force(cy, 'Reveal');
  await shows(cy, 'alert', 'Only the host may do that.');
  await force(cy, 'Become host');
  await shows(cy, 'alert', 'The host is still here.');
});

test('a reload keeps votes, also in the last tab', async () => {
  await Promise.all([blue.reload(), ada.reload()]);
  await lists(blue, 'Ada: 13');
  await lists(ada, 'Ada (host): 5', 'Ben: voted', 'Cy: no vote');
  expect(await button(blue, '13').getAttribute('aria-pressed')).toBe('true');
});

test('an offline tab says so, and then catches up', async () => {
  links.get(cy)?.setOnline(false);
  await shows(cy, 'status', 'Reconnecting…');
  for (const name of ['3', 'Nudge']) expect(await button(cy, name).isDisabled()).toBe(true);
  expect(await cy.getByRole('link').count()).toBe(0);
  await enter(cy, 'Say', 'from the train');
  await shows(cy, 'log', 'from the train (sending)');
  await photograph(cy, 'offline.png');
  await lists(ada, 'Ada (host): 5', 'Ben: voted');
  await enter(ben, 'Say', 'meanwhile');
  await button(ada, 'Reveal').click();
  await lists(ben, 'Ada (host): 5', 'Ben: 8');

  links.get(cy)?.setOnline(true);
  await lists(cy, 'Ada (host): 5', 'Ben: 8', 'Cy: no vote');
  await shows(ben, 'log', 'Cy: from the train');
  await until(async () => expect(await chatOf(cy)).toEqual(['Cy: from the train', 'Ben: meanwhile']));
  expect(await problemOf(cy)).toBe('');
});

test('a revealed round shows that it is closed', async () => {
  await cy.reload();
  await cy.getByText('This round is closed.').waitFor();
  for (const page of [ada, cy])
    for (const name of ['3', 'Nudge']) expect(await button(page, name).isDisabled()).toBe(true);
  await button(cy, '3').press('Enter');
  expect([await cy.locator('.waiting').count(), await problemOf(cy)]).toEqual([0, '']);
  await force(cy, '3');
  await shows(cy, 'alert', 'That round is over.');
});

test('a keyboard alone plays the next round', async () => {
  async function press(page: Page, name: string, key: string): Promise<void> {
    const hasFocus = () => button(page, name).evaluate((one) => one === document.activeElement);
    for (let presses = 0; !(await hasFocus()); presses++) {
      expect(presses).toBeLessThan(20);
      await page.keyboard.press('Tab');
    }
    await page.keyboard.press(key);
  }
  await press(ada, 'New round', 'Enter');
  await lists(cy, 'Ada (host): no vote', 'Ben: no vote', 'Cy: no vote');
  expect(await problemOf(cy)).toBe('');
  await press(cy, '2', 'Space');
  await press(ada, '1', 'Enter');
  await lists(cy, 'Ada (host): voted', 'Ben: no vote', 'Cy: 2');
  expect(await cy.locator(':focus').textContent()).toBe('2');
});

test('a rolling restart loses no vote or message', async () => {
  const before = (await chatOf(ben)).length;
  const said: string[] = [];
  let isRestarting = true;
  const chatting = (async () => {
    while (isRestarting) {
      said.push(`Ada: line ${said.length}`);
      await enter(ada, 'Say', `line ${said.length - 1}`);
      await ada.waitForTimeout(200);
    }
  })();
  try {
    for (const [index, port] of ports.entries()) {
      await stopReplica(replicas[index] as Program);
      replicas[index] = await startReplica(port, folder);
    }
  } finally {
    isRestarting = false;
    await chatting;
  }
  await until(async () => expect((await chatOf(ben)).slice(before)).toEqual(said));
  await button(ben, '3').click();
  await lists(ada, 'Ada (host): 1', 'Ben: voted', 'Cy: voted');
  await lists(blue, 'Ada: 13');
});

test('votes survive a crash of all servers, hidden', async () => {
  await endAll();
  for (const page of [ada, ben, cy, blue]) await shows(page, 'status', 'Reconnecting…');
  replicas = await Promise.all(ports.map((port) => startReplica(port, folder)));
  for (const page of [ada, ben, cy, blue]) await shows(page, 'log', MISSING);
  await button(cy, '5').click();
  await lists(cy, 'Ada (host): voted', 'Ben: voted', 'Cy: 5');
  expect((await chatOf(cy)).filter((line) => line === MISSING)).toHaveLength(1);
  await blue.reload();
  await lists(blue, 'Ada: 13');
  expect(await chatOf(blue)).toEqual([]);
});

test('the role passes on after the host has left', async () => {
  await ada.close();
  await lists(ben, 'Ada (host) (away): voted', 'Ben: 3', 'Cy: voted');
  for (const name of ['Become host', 'Reveal']) {
    await ben.getByRole('button', { name, disabled: false }).press('Enter');
    await ben.getByRole('button', { name, disabled: true }).and(ben.locator(':focus')).waitFor();
  }
  await lists(cy, 'Ada (away): 1', 'Ben (host): 3', 'Cy: 5');
  await photograph(cy, 'revealed.png');
  await lists(blue, 'Ada: 13');
});

test("users' markup stays text, and fits a phone", async () => {
  const eve = await visit(MARKUP, 'red-team', 1);
  await enter(eve, 'Say', MARKUP + 'w'.repeat(200));
  await shows(ben, 'log', `${MARKUP}: ${MARKUP}www`);
  await lists(ben, `${MARKUP}: no vote`, 'Ada (away): 1', 'Ben (host): 3', 'Cy: 5');
  for (const page of [ben, eve]) expect(await page.locator('img').count()).toBe(0);

  await ben.setViewportSize({ width: 320, height: 568 });
  await ben.evaluate(axe);
  for (const colorScheme of ['light', 'dark'] as const) {
    await ben.emulateMedia({ colorScheme });
    await photograph(ben, `phone-${colorScheme}.png`);
    const found = await ben.evaluate(async () => {
      const { violations } = await (globalThis as unknown as { axe: typeof import('axe-core') }).axe.run();
      return { violations: violations.map(({ id }) => id), width: document.documentElement.scrollWidth };
    });
    expect(found).toEqual({ violations: [], width: 320 });
  }
});

test('a tab without a login says so, and recovers', async () => {
  await cy.context().clearCookies();
  links.get(cy)?.setOnline(false);
  await shows(cy, 'status', 'Reconnecting…');
  links.get(cy)?.setOnline(true);
  await shows(cy, 'status', 'Please log in');
  await photograph(cy, 'expired.png');

  expect(await cy.locator('main').isHidden()).toBe(true);
  await cy.getByRole('link', { name: 'Log in' }).click();
  await enter(cy, 'Your name', 'Cy');
  await lists(cy, `${MARKUP}: no vote`, 'Ada (away): 1', 'Ben (host): 3', 'Cy: 5');
});

test('a right-to-left name comes before its vote', async () => {
  const page = await visit('שרה', 'rtl', 0);
  await button(page, '13').click();
  await lists(page, 'שרה: 13');
  const [name, card] = await page.getByRole('listitem').evaluate((row) => {
    const texts = document.createTreeWalker(row, NodeFilter.SHOW_TEXT);
    const first = texts.nextNode() as Text;
    const last = (texts.nextNode() ?? first) as Text;
    const leftOf = (text: Text, at: number) => {
      const range = new Range();
      range.setStart(text, at);
      range.setEnd(text, at + 1);
      return range.getBoundingClientRect().left;
    };
    return [leftOf(first, 0), leftOf(last, last.length - 1)] as const;
  });
  expect(name).toBeLessThan(card);
});

test('a logout ends all tabs of the browser', async () => {
  const [second] = await Promise.all([cy.waitForEvent('popup'), cy.evaluate(() => void open(location.href))]);
  await shows(second, 'status', 'Connected as Cy.');
  await cy.getByRole('link', { name: 'Log out' }).click();
  for (const page of [cy, second]) await page.getByRole('link', { name: 'Log in' }).waitFor();
  await lists(ben, `${MARKUP}: no vote`, 'Ada (away): 1', 'Ben (host): 3', 'Cy (away): 5');

  // Playwright misses most errors of a page that unloads, so this one stays.
  await second.evaluate(() => dispatchEvent(new PageTransitionEvent('pagehide')));
  await shows(second, 'alert', 'This room is not available.');
});
