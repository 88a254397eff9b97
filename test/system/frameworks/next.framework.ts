/**
 * The files of the React guide in a Next.js project: its build, and its page in Chromium.
 * The project's gateway listens on a second port.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { install } from '../../../tools/runtimes/apt.mjs';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { browsers } from '../browsers/site.js';
import { createProject, type Project } from './project.js';

let project: Project;
let browser: Browser | undefined;
const next = (args: string[], env: Record<string, string>) =>
  new Program(
    process.execPath,
    ['node_modules/next/dist/bin/next', ...args],
    { NEXT_TELEMETRY_DISABLED: '1', NODE_ENV: 'production', ...env },
    project.folder,
  );

beforeAll(async () => {
  expect(install({ chromium: 'chromium' })).toBe(true);
  project = await createProject('next');
  await project.saveGuide('docs/integrations/react.md');
  const port = String(await freePort());
  for (const file of ['gateway.ts', 'next.config.mjs'].map((name) => join(project.folder, name))) {
    await writeFile(file, (await readFile(file, 'utf8')).replace('3001', port));
  }
  // With an empty key, starting a member fails.
  const build = next(['build'], { ISOGOSSIP_KEY: '' });
  expect(await build.ended, build.printed).toBe(0);
  expect(build.printed).not.toMatch(/ISOGOSSIP_KEY|warning/i);
});
afterAll(async () => {
  await browser?.close();
  await endAll();
  await project?.remove();
});

test('the page shows presence and messages in Chromium', async () => {
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}`;
  const server = next(['start', '-H', '127.0.0.1', '-p', port], { APP_ORIGIN: url, NEXT_MANUAL_SIG_HANDLE: 'true' });
  const html = await vi.waitFor(async () => (await fetch(url)).text(), { timeout: 60_000, interval: 200 });
  expect(html, server.printed).toContain('<p role="status">connecting</p>');

  const errors: Error[] = [];
  const opened = await browsers.chromium();
  browser = opened;
  const visit = async (session: string) => {
    const page = await opened.newPage();
    page.on('pageerror', (error) => errors.push(error));
    await page.context().addCookies([{ name: 'session', value: session, url }]);
    await page.goto(url);
    const shows = (text: string) => expect.poll(() => page.innerText('main'), { timeout: 30_000 }).toContain(text);
    return { page, shows };
  };
  const [ada, ben, stranger] = await Promise.all([visit('session-of-ada'), visit('session-of-ben'), visit('none')]);
  await stranger.shows('No access. Please log in.');
  expect(await stranger.page.innerText('main')).not.toContain('/gossip');
  for (const user of [ada, ben]) await user.shows('Here: ada, ben');
  await ada.page.getByRole('button').click();
  await ben.shows('ada: hello');
  await ben.page.evaluate(async () => void (await fetch('/greet', { method: 'POST' })));
  await ada.shows('server: welcome, ben');
  expect(errors).toEqual([]);

  server.kill('SIGTERM');
  expect(await server.ended, server.printed).toBe(0);
  await ada.shows('reconnecting');
});
