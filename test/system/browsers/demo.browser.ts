/** The demo's page in three real browsers, with automated layout and accessibility checks. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { createMembers } from '../../../demo/members.mjs';
import { openPage } from '../../../demo/page.mjs';
import { createCluster } from '../../../src/index.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { requireFrom } from '../../../tools/packages.mjs';
import { browsers } from './site.js';
import { type Visitor, visits } from './visitors.js';

/** A generous timeout, for a busy machine. */
const SEE_MS = 20_000;
const names = Object.keys(visits);

const members = createMembers();
const visitors = new Map<string, Visitor>();
let page: Awaited<ReturnType<typeof openPage>>;

const visitor = (browser: string) => visitors.get(browser) as Visitor;
const others = (browser: string) => names.filter((name) => name !== browser).map(visitor);
/** Waits until a part of the page matches. */
const sees = (who: Visitor, part: string, what: RegExp) =>
  expect.poll(() => who.read(part), { timeout: SEE_MS, interval: 50 }).toMatch(what);
const nameOf = async (who: Visitor) => /You are (.+)\./.exec(await who.read('banner'))?.[1] as string;
const gatewayOf = async (who: Visitor) => /Connected via (\w+)/.exec(await who.read('status'))?.[1] as string;
const count = (text: string, name: string) => text.split('\n').filter((line) => line.startsWith(`${name} `)).length;

beforeAll(async () => {
  page = await openPage(members);
  for (const member of members.all) members.start(member);
});

afterAll(async () => {
  await members.stop();
  page?.close();
}, 60_000);

describe('three browsers side by side', () => {
  beforeAll(async () => {
    // Sequentially, because names and gateways are assigned in order of arrival.
    for (const name of names) visitors.set(name, (await visits[name]?.(page.url)) as Visitor);
  }, 120_000);

  // Each page's animation takes a CPU core, so close them before the layout checks.
  afterAll(async () => {
    for (const one of visitors.values()) await one.close();
  }, 60_000);

  test('each joins through a gateway and sees all members', async () => {
    for (const one of visitors.values()) await sees(one, 'status', /^Connected via (Ada|Ben)$/);
    const called = await Promise.all([...visitors.values()].map(nameOf));
    expect(new Set(called).size).toBe(3);
    for (const one of visitors.values()) {
      for (const name of [...called, 'Ada', 'Ben', 'Cleo'])
        await sees(one, 'Members', new RegExp(`${name}\\s.*\\s+alive`));
    }
  });

  describe.each(names)('in %s', (browser) => {
    const me = () => visitor(browser);

    test('a message reaches everyone with the name of its sender', async () => {
      const name = await nameOf(me());
      await me().write('Message', `Good morning from ${browser}`);
      await me().press('Send');
      await sees(me(), 'Chat', new RegExp(`You\\s+Good morning from ${browser}`));
      for (const other of others(browser))
        await sees(other, 'Chat', new RegExp(`${name}\\s+Good morning from ${browser}`));
      const latest = () => members.all.map(({ heard }) => heard.at(-1));
      await expect.poll(latest, { timeout: SEE_MS }).toEqual(Array(3).fill(`Good morning from ${browser}`));
    });

    test('the others see metadata changes', async () => {
      await me().write('Name', `Sir ${browser}`);
      await me().write('Mood', 'splendid');
      await me().press('Update metadata');
      for (const other of others(browser)) {
        await sees(other, 'Members', new RegExp(`Sir ${browser}\\s.*\\s+alive \\(mood: splendid\\)`));
        await sees(other, 'Events', new RegExp(`is now called Sir ${browser}`));
      }
    });

    test('a request works by keyboard, with visible focus', async () => {
      await me().point('Members');
      for (let focus = await me().key('Tab'); focus.name !== 'Ask Cleo'; focus = await me().key('Tab')) {
        expect(focus).toEqual({ name: focus.name, visible: true });
      }
      await me().key('Enter');
      await sees(me(), 'Events', /Cleo responded: "mood: fresh; process \d+/);
    });

    test('fails over as one member, and sees its gateway restart', async () => {
      const gateway = await gatewayOf(me());
      const other = gateway === 'Ada' ? 'Ben' : 'Ada';
      const name = await nameOf(me());
      await me().press(`Kill ${gateway}`);
      await sees(me(), 'status', new RegExp(`^Connected via ${other}$`));
      for (const one of visitors.values()) {
        await sees(one, 'Members', new RegExp(`${gateway} gateway\\s+dead`));
        await sees(one, 'Members', new RegExp(`${name} .*${other}\\s+alive`));
        expect(count(await one.read('Members'), name)).toBe(1);
        await sees(one, 'Events', new RegExp(`${gateway} is dead`));
      }
      if (browser === names[0]) {
        await sees(me(), 'Events', /may be lost/);
        expect((await me().read('Events')).match(/You reconnected/g)).toHaveLength(1);
      }
      await me().press(`Restart ${gateway}`);
      for (const one of visitors.values())
        await sees(one, 'Members', new RegExp(`${gateway} gateway(, leader)?\\s+alive`));
    });
  });
});

const axe = readFileSync((await requireFrom('playwright')).resolve('axe-core/axe.min.js'), 'utf8');

test('all themes and widths pass layout, CSP and axe checks', async () => {
  const gateways = await vi.waitUntil(
    () => {
      const urls = members.all.flatMap(({ gateway }) => gateway?.url ?? []);
      return urls.length === 2 && urls;
    },
    { timeout: SEE_MS },
  );
  const ticket = new URL(page.url).hash.slice(1);
  // Members without pages, to fill the list. Their names differ from those of the browsers above, which a new tab may still
  // list as dead.
  const shown = names.map((name) =>
    createCluster({
      transport: webSocketTransport({ gateways, ticket }),
      metadata: { name: `Dame ${name}`, mood: 'splendid', colour: 'rose' },
    }),
  );
  const browser = await browsers.chromium();
  try {
    for (const one of shown) await (await one).join();
    for (const colorScheme of ['light', 'dark'] as const) {
      for (const width of [360, 820, 1280]) {
        const tab = await browser.newPage({ colorScheme, reducedMotion: 'reduce', viewport: { width, height: 860 } });
        const refused: string[] = [];
        tab.on('console', (message) => /content.security.policy/i.test(message.text()) && refused.push(message.text()));
        await tab.goto(page.url);
        await tab.getByText('Connected via').waitFor();
        const list = tab.getByRole('region', { name: 'Members' });
        // On a busy machine a first attach may be abandoned, and its member stays listed for some seconds.
        for (const name of names)
          await vi.waitUntil(async () => (await list.getByText(`Dame ${name}`).count()) === 1, SEE_MS);
        expect(refused).toEqual([]);
        const wide = await tab.evaluate(() => document.documentElement.scrollWidth);
        expect(wide, `${colorScheme}, ${width}`).toBeLessThanOrEqual(width);
        await tab.evaluate(axe);
        const found = await tab.evaluate(async () => {
          const { axe } = globalThis as unknown as { axe: typeof import('axe-core') };
          const { violations } = await axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'] });
          return violations.flatMap(({ id, nodes }) =>
            nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
          );
        });
        expect(found, `${colorScheme}, ${width}`).toEqual([]);
        const link = await tab.getByRole('link', { name: 'Open the dashboard' }).boundingBox();
        if (width === 360) expect(link?.height).toBeGreaterThanOrEqual(44);
        // The page must fit with text at 200%, and touch targets must be large enough.
        const large = await tab.evaluate(() => {
          const heights = [...document.querySelectorAll('button, select, #text, fieldset label')].map(
            (one) => one.getBoundingClientRect().height,
          );
          document.documentElement.style.fontSize = '200%';
          return { wide: document.documentElement.scrollWidth, least: Math.min(...heights) };
        });
        expect(large.wide, `${colorScheme}, ${width}, 200 %`).toBeLessThanOrEqual(width);
        expect(large.least).toBeGreaterThanOrEqual(width === 360 ? 44 : 24);
        await tab.close();
      }
    }
  } finally {
    await browser.close();
    for (const one of shown) await (await one).leave();
  }
}, 120_000);

test('a private message to a reloaded tab goes to nobody', async () => {
  const browser = await browsers.chromium();
  try {
    const options = { reducedMotion: 'reduce' } as const;
    const [sender, receiver] = [await browser.newPage(options), await browser.newPage(options)];
    for (const tab of [sender, receiver]) await tab.goto(page.url);
    await receiver.getByText('Connected via').waitFor();
    await receiver.getByLabel('Name').fill('Confidant');
    await receiver.getByLabel('Name').press('Enter');
    const [to, message] = [sender.getByLabel('To', { exact: true }), sender.getByLabel('Message')];
    await to.selectOption({ label: 'Confidant (private)' });
    await message.fill('a secret');
    await receiver.reload();

    const row = sender.getByRole('region', { name: 'Members' }).getByRole('listitem').filter({ hasText: 'Confidant' });
    await row.waitFor({ state: 'detached' });
    const events = await sender.getByRole('log', { name: 'Events' }).innerText();
    expect(events.match(/Confidant (left|is dead)/g)).toEqual(['Confidant left']);
    await message.press('Enter');
    await sender.getByText('Not sent: Confidant is not here').waitFor();
    expect(await message.inputValue()).toBe('a secret');

    // A sender's broadcasts arrive in order, so the secret would come before this one.
    await to.selectOption('');
    await message.fill('no secret');
    await message.press('Enter');
    const heard = () => members.all[2]?.heard;
    await expect.poll(heard, { timeout: SEE_MS }).toContain('no secret');
    expect(heard()).not.toContain('a secret');
  } finally {
    await browser.close();
  }
}, 120_000);

test('two tabs with one name are different receivers', async () => {
  const browser = await browsers.chromium();
  try {
    const options = { reducedMotion: 'reduce' } as const;
    const open = () => browser.newPage(options);
    const [sender, first, second] = [await open(), await open(), await open()];
    for (const tab of [sender, first, second]) await tab.goto(page.url);
    for (const tab of [first, second]) {
      await tab.getByText('Connected via').waitFor();
      await tab.getByLabel('Name').fill('Twin');
      await tab.getByLabel('Name').press('Enter');
    }
    const label = (await second.getByText(/^You are Twin #/).innerText()).slice('You are '.length, -1);
    await sender.getByLabel('To', { exact: true }).selectOption({ label: `${label} (private)` });
    await sender.getByLabel('Message').fill('for the second');
    await sender.getByLabel('Message').press('Enter');
    await second.getByRole('log', { name: 'Chat' }).getByText('for the second').waitFor();
    expect(await first.getByText('for the second').count()).toBe(0);
  } finally {
    await browser.close();
  }
}, 120_000);

test('a laptop shows the chat input, a failover and the dashboard', async () => {
  const browser = await browsers.chromium();
  try {
    // The window of a 1366×768 screen, without the browser's toolbars.
    const tab = await browser.newPage({ reducedMotion: 'reduce', viewport: { width: 1366, height: 625 } });
    await tab.goto(page.url);
    const leader = tab.getByRole('region', { name: 'Members' }).getByRole('listitem').filter({ hasText: 'leader' });
    const name = await leader.locator('strong').textContent();
    const input = await tab.getByRole('textbox', { name: 'Message' }).boundingBox();
    expect(input && input.y + input.height).toBeLessThan(625);

    await tab.getByRole('button', { name: `Kill ${name}` }).click();
    const successor = await leader
      .filter({ hasNotText: `${name}` })
      .locator('strong')
      .textContent();
    const opened = tab.waitForEvent('popup');
    await tab.getByRole('link', { name: 'Open the dashboard' }).click();
    const leaders = (await opened).getByRole('region', { name: 'Leaders and locks' });
    await expect.poll(() => leaders.textContent(), { timeout: SEE_MS }).toContain(successor);
  } finally {
    await browser.close();
  }
});

test('the page reports a missing token', async () => {
  const browser = await browsers.chromium();
  try {
    const tab = await browser.newPage();
    await tab.goto(page.url.split('#')[0] as string);
    await tab.getByRole('status').getByText('Open the full URL').waitFor();
  } finally {
    await browser.close();
  }
});

test('a message that fails stays marked in the chat', async () => {
  const cleo = members.all[2] as (typeof members.all)[number];
  // The previous test has killed the leader.
  for (const member of members.all) if (member.phase === 'stopped') members.start(member);
  const browser = await browsers.chromium();
  try {
    const tab = await browser.newPage({ reducedMotion: 'reduce' });
    await tab.goto(page.url);
    await tab.getByLabel('To', { exact: true }).selectOption({ label: 'Cleo (private)' });
    await tab.getByLabel('Message').fill('too late');
    (cleo.child as ChildProcess | undefined)?.kill('SIGSTOP');
    await tab.getByLabel('Message').press('Enter');
    members.kill(cleo);
    const mark = tab.getByRole('log', { name: 'Chat' }).getByText('to Cleo alone (may not have arrived');
    await mark.waitFor();
    await tab.getByLabel('Message').fill('the next one');
    expect(await mark.count()).toBe(1);
    await tab.getByRole('button', { name: 'Restart Cleo' }).click();
    await expect.poll(() => cleo.phase, { timeout: SEE_MS }).toBe('running');
  } finally {
    await browser.close();
  }
}, 120_000);

// The last test, because it ends the demo.
test('without a gateway, the page restarts one and shows the end', async () => {
  const browser = await browsers.chromium();
  try {
    const tab = await browser.newPage({ reducedMotion: 'reduce', viewport: { width: 1280, height: 800 } });
    await tab.goto(page.url);
    await tab.getByText('Connected via').waitFor();
    await tab.getByRole('button', { name: 'Ask Ada', disabled: false }).focus();
    for (const member of members.running()) if (member.gateway) members.kill(member);
    await tab.getByText('No gateway is running').waitFor();
    await tab.getByRole('button', { name: 'Ask Ada', disabled: true }).and(tab.locator(':focus')).waitFor();
    await tab.getByRole('button', { name: 'Restart Ada' }).click();
    await tab.getByRole('button', { name: 'Kill Ada' }).waitFor();
    await tab.getByText('Connected via Ada').waitFor();
    await tab.getByText(/^Nobody leads.* Restart Ben/).waitFor();
    // The tabs of earlier tests may still be listed, so this gives the list exactly five rows.
    const hidden = await tab.locator('#members').evaluate((list) => {
      const rows = [...list.children];
      list.replaceChildren(...Array.from({ length: 5 }, () => (rows[0] as Element).cloneNode(true)));
      const overflows = [list, list.parentElement as Element].map((one) => one.scrollHeight - one.clientHeight);
      list.replaceChildren(...rows);
      return overflows;
    });
    expect(hidden).toEqual([0, 0]);
    page.close();
    await tab.getByRole('status').getByText('The demo has ended').waitFor();
    await tab.getByLabel('Message').fill('anybody there?');
    await tab.getByLabel('Message').press('Enter');
    await tab.getByText('Not sent: the demo has ended').waitFor();
    expect(await tab.getByLabel('Message').inputValue()).toBe('anybody there?');
  } finally {
    await browser.close();
  }
}, 120_000);
