/** The guide on rooms as printed: its types, its test, and both pages in Chromium, on two replicas with SQLite. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll } from '../../support/io/program.js';
import { ts } from '../../support/typescript.js';
import { FILES, saveCards, shows, until, visit } from './cards.js';
import { browsers } from './site.js';

vi.setConfig({ testTimeout: 120_000 });
const { folder, node, bundle, logIn, serve } = await saveCards('sqlite');
afterAll(async () => {
  await endAll();
  await rm(folder, { recursive: true, force: true });
});

test('the files compile strictly, without a cast', () => {
  const sources = FILES.filter(({ file }) => /\.tsx?$/.test(file));
  const printed = blocksOf('docs/guide/rooms.md').find(({ language }) => language === 'json');
  const { options } = ts.convertCompilerOptionsFromJson(JSON.parse(printed?.code ?? '').compilerOptions, folder);
  const program = ts.createProgram(
    sources.map(({ file }) => join(folder, file)),
    {
      ...options,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      skipLibCheck: true,
      // The adapter's types find React from the root, which has none.
      paths: { react: [join(folder, 'node_modules/@types/react/index.d.ts')] },
    },
  );
  const problems = ts.getPreEmitDiagnostics(program);
  expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
  expect(sources.filter(({ code }) => /(?<!\*) as |\bany\b|SELECT \*/.test(code))).toEqual([]);
});

test('the printed test passes', async () => {
  const run = node(['--test']);
  expect(await run.ended, run.printed).toBe(0);
  expect(run.printed).toMatch(/pass 1/);
});

test('both pages share cards, and a logout reaches both replicas', async () => {
  const [plain, react, browser] = await Promise.all([freePort(), freePort(), browsers.chromium()]);
  onTestFinished(() => browser.close());
  await bundle('cards-page.ts');
  await serve(plain);
  await bundle('cards-react.tsx');
  await serve(react);
  const [adas, bens, eves] = await Promise.all([logIn('acme', 'ada'), logIn('acme', 'ben'), logIn('globex', 'eve')]);
  const [ada, ben, adaInReact, eve] = await Promise.all([
    visit(browser, plain, adas),
    visit(browser, plain, bens),
    visit(browser, react, adas),
    visit(browser, react, eves),
  ]);
  await until(async () => {
    await ada.mouse.move(100, 200, { steps: 2 });
    expect(await ben.locator('span').allTextContents()).toEqual(['acme/ada']);
  });
  expect(await ben.locator('span').boundingBox()).toMatchObject({ x: 100, y: 200 });
  await ada.getByText('Add a card').click();
  await shows(adaInReact, 'li', 'Launch Finish');
  await adaInReact.getByText('Finish').click();
  for (const tab of [ada, ben, adaInReact]) await shows(tab, 'li', 'Launch Reopen');
  await ben.getByText('Reopen').click();
  await shows(adaInReact, 'li', 'Launch Finish');
  expect(await eve.locator('li').count()).toBe(0);

  // Ada's other tab is at the other replica, and no page tells it of the logout.
  await adaInReact.getByText('Log out').click();
  for (const tab of [ada, adaInReact]) {
    await shows(tab, 'p', expect.stringContaining('please log in'));
    await shows(tab, 'li');
  }
  await shows(ben, 'span');

  // A refused tab can log out, also with a cookie in quotes.
  await ben.context().addCookies([{ name: 'session', value: `"${bens}"`, url: ben.url() }]);
  await ben.goto(ben.url().replace('plans', 'payroll'));
  await shows(ben, 'p', expect.stringContaining('no such room'));
  await ben.getByText('Log out').click();
  await shows(ben, 'p', expect.stringContaining('please log in'));
  expect([ada, ben, adaInReact, eve].flatMap(({ problems }) => problems)).toEqual([]);
});
