/** The tutorial with its page in a browser, and the Go guide's chat, as they are printed. */
import { copyFileSync } from 'node:fs';
import type { Browser, Page } from 'playwright';
import { afterAll, afterEach, beforeAll, expect, inject, test } from 'vitest';
import { goBuild } from '../../../tools/go.mjs';
import { ROOT } from '../../support/io/docs.js';
import { endAll } from '../../support/io/program.js';
import { tutorial } from '../../support/io/tutorial.js';
import { browsers } from './site.js';

/** A generous timeout, for a busy machine. */
const SOON = { timeout: 40_000 };

let browser: Browser;
beforeAll(async () => {
  browser = await browsers.chromium();
});
afterAll(async () => {
  await browser?.close();
});
afterEach(endAll);

const sees = (page: Page, role: 'status' | 'list', what: RegExp) =>
  expect.poll(() => page.getByRole(role).innerText(), SOON).toMatch(what);

async function say(page: Page, text: string): Promise<void> {
  await page.getByLabel('Say something').fill(text);
  await page.getByLabel('Say something').press('Enter');
}

test.each(['SIGKILL', 'SIGINT'] as const)('tabs keep chatting after their server gets %s', async (signal) => {
  const { start, withPorts } = await tutorial('docs/start.md');
  const ada = start('server.mjs Ada');
  await ada.prints(/has process id/);
  const ben = start('server.mjs Ben');
  await ben.prints(/has process id/);
  const [one, two] = [await browser.newPage(), await browser.newPage()];
  await one.goto(withPorts('http://127.0.0.1:8080/'));
  await two.goto(withPorts('http://127.0.0.1:8081/'));
  await sees(one, 'status', /Connected to Ada, with 2 online/);
  await sees(two, 'status', /Connected to Ben, with 2 online/);
  await say(one, '<b>before</b>');
  await sees(two, 'list', /^<b>before<\/b>$/m);

  ada.kill(signal);
  await sees(one, 'status', /Connected to Ben/);
  if (signal === 'SIGKILL') for (const page of [one, two]) await sees(page, 'list', /messages may be missing/);
  await say(one, 'after');
  await sees(two, 'list', /^after$/m);
});

test("the Go guide's member chats with another member", async () => {
  const { start } = await tutorial('docs/guide/go.md');
  const ada = start('member.mjs Ada');
  const address = await ada.prints(/Ada is at (\S+)/);
  const ben = start('member.mjs Ada', ['member.mjs', 'Ben', '127.0.0.1:0', address]);
  await ada.prints(/Ben is alive/);
  ada.type('good morning');
  await ben.prints(/Ada: good morning/);
});

test.skipIf(inject('goPeer') === '')('the Go program joins the chat', async () => {
  const { start, folder } = await tutorial('docs/guide/go.md');
  // The versions of our live Go peers, because `go get` may not be available.
  for (const file of ['go.mod', 'go.sum']) copyFileSync(`${ROOT}test/system/interop/go-peer/${file}`, folder + file);
  goBuild(`${folder}hello`, ['.'], folder);
  const ada = start('member.mjs Ada');
  await ada.prints(/Ada is at/);
  const cyd = start('go run');
  await ada.prints(/Cyd is alive/);
  cyd.type('hello from Go');
  await ada.prints(/Cyd: hello from Go/);
  ada.type('hello from Node');
  await cyd.prints(/Ada: hello from Node/);
});
