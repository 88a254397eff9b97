/** The assistant example by its one command, with a user's tabs on both replicas. The tests build on each other. */
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { standInText } from '../../../examples/assistant/model.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';
import { browsers } from './site.js';

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 30_000, interval: 50 });

const MARKUP = '<img src=x onerror=alert(1)>';
/** An answer repeats its question, and takes 60 ms for each word. These must outlast a slow machine's reload. */
const WORD = ' *';
const LONG_MARKUP = MARKUP + WORD.repeat(900);
const GATEWAY = `Gateway?${WORD.repeat(100)}`;
const ports = [await freePort(), await freePort()] as const;
const pageErrors: Error[] = [];
/** The port of each page's latest WebSocket. */
const gateways = new Map<Page, number>();
let example: Program;
let browser: Browser;
let [first, second, stranger] = [] as unknown as [Page, Page, Page];

const textOf = async (page: Page, id: string) => (await page.locator(`#${id}`).textContent()) as string;
const shows = (page: Page, id: string, text: string) =>
  until(async () => expect(await textOf(page, id)).toContain(text));

async function visit(page: Page, port: number): Promise<Page> {
  page.on('pageerror', (error) => pageErrors.push(error));
  page.on('websocket', (socket) => gateways.set(page, Number(new URL(socket.url()).port)));
  await page.goto(`http://127.0.0.1:${port}/`);
  await shows(page, 'connection', 'Connected');
  expect(gateways.get(page)).toBe(port);
  return page;
}

async function submit(page: Page, prompt: string): Promise<void> {
  await page.getByLabel('Question').fill(prompt);
  await page.getByLabel('Question').press('Enter');
}

/** Asks in the first tab, and waits until both tabs are in the middle of the answer. */
async function ask(prompt: string): Promise<void> {
  await submit(first, prompt);
  for (const page of [first, second]) await shows(page, 'answer', prompt.replaceAll(WORD, ''));
  expect(await textOf(second, 'status')).toBe('Answering…');
}

function kill(port: number): void {
  const starts = [...example.printed.matchAll(new RegExp(`:${port}/ \\(process (\\d+)`, 'g'))];
  process.kill(Number(starts.at(-1)?.[1]), 'SIGKILL');
}

const isReady = (port: number) =>
  until(async () => expect((await fetch(`http://127.0.0.1:${port}/gossip/ready`)).status).toBe(200));

beforeAll(async () => {
  example = new Program(process.execPath, ['examples/run.mjs', 'assistant'], { PORTS: ports.join() });
  [browser] = await Promise.all([browsers.chromium(), ...ports.map(isReady)]);
  const user = await browser.newContext();
  first = await visit(await user.newPage(), ports[0]);
  second = await visit(await user.newPage(), ports[1]);
  stranger = await visit(await browser.newPage(), ports[0]);
});
afterAll(async () => {
  await browser?.close();
  example.kill('SIGTERM');
  expect(await example.ended, example.printed).toBe(0);
  expect(pageErrors).toEqual([]);
});

test('a running answer goes on after a reload, as text', async () => {
  await ask(LONG_MARKUP);
  await first.reload();
  await shows(first, 'answer', MARKUP);
  expect([await textOf(first, 'question'), await textOf(first, 'status')]).toEqual([LONG_MARKUP, 'Answering…']);
  await shows(first, 'answer', standInText(LONG_MARKUP).slice(0, (await textOf(first, 'answer')).length + 1));
  for (const page of [first, second]) expect(await page.locator('img').count()).toBe(0);
});

test('stop in one tab marks the answer incomplete in all', async () => {
  await second.getByRole('button', { name: 'Stop' }).click();
  for (const page of [first, second]) await shows(page, 'status', 'Incomplete: you stopped');
  const text = await textOf(first, 'answer');
  expect(standInText(LONG_MARKUP).slice(0, -1)).toContain(text);
  await second.reload();
  await shows(second, 'status', 'Incomplete: you stopped');
  expect(await textOf(second, 'answer')).toBe(text);
});

test('another user sees only an answer of their own', async () => {
  expect([await textOf(stranger, 'question'), await textOf(stranger, 'answer')]).toEqual(['', '']);
  await submit(stranger, 'Mine?');
  await shows(stranger, 'answer', 'Mine?');
  for (const page of [first, second]) expect(await textOf(page, 'question')).toBe(LONG_MARKUP);
});

test('a blank question is refused with the reason', async () => {
  await submit(first, ' ');
  await shows(first, 'problem', 'a question has 1 to 2000 characters');
});

test('a killed gateway loses and repeats no token', async () => {
  await ask(GATEWAY);
  expect([gateways.get(first), gateways.get(second)]).toEqual(ports);
  kill(ports[1]);
  expect(await textOf(second, 'status')).toBe('Answering…');
  for (const page of [first, second]) {
    await shows(page, 'status', 'Complete');
    expect(await textOf(page, 'answer')).toBe(standInText(GATEWAY));
  }
  expect(await textOf(stranger, 'question')).toBe('Mine?');
});

test("a killed producer's answer is incomplete, and asking works", async () => {
  await isReady(ports[1]);
  await second.reload();
  await ask(`Producer?${WORD.repeat(900)}`);
  kill(ports[0]);
  for (const page of [first, second]) {
    await shows(page, 'status', 'Incomplete');
    expect(await textOf(page, 'answer')).toContain('Producer?');
  }
  await second.reload();
  await shows(second, 'status', 'no longer kept');
  await ask('Again?');
});
