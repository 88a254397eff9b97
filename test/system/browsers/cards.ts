/** The program of the guide on rooms, saved as printed, and the tabs that visit it. */
import { mkdir, mkdtemp, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { Browser, Page } from 'playwright';
import { expect, vi } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { Program } from '../../support/io/program.js';
import { isReady } from '../examples/rooms-replica.js';

export const FILES = blocksOf('docs/guide/rooms.md').flatMap(({ file, code }) => (file ? { file, code } : []));

/** By default it gives up before a server polls, which would hide a lost refresh. */
export const until = (check: () => unknown, timeout = 20_000): Promise<unknown> =>
  vi.waitFor(check, { timeout, interval: 50 });

export const shows = (page: Page, selector: string, ...texts: unknown[]): Promise<unknown> =>
  until(async () => expect(await page.locator(selector).allTextContents()).toEqual(texts));

/** Saves the files in a new folder. For Postgres, it changes the imports as the guide says. */
export async function saveCards(database: 'sqlite' | 'postgres', env: Record<string, string> = {}) {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-cards-'));
  const link = (from: string, ...names: string[]) =>
    Promise.all(names.map((name) => symlink(join(from, name), join(folder, 'node_modules', name))));
  await mkdir(join(folder, 'node_modules/@types'), { recursive: true });
  await link(await install('ai-sdk'), 'zod');
  await link(await install('frameworks'), 'react', 'react-dom', '@types/react', '@types/react-dom');
  await link(join(ROOT, 'node_modules'), 'pg', '@types/pg', '@types/node');
  await symlink(ROOT, join(folder, 'node_modules/isogossip'));
  await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
  for (const { file, code } of FILES)
    await writeFile(join(folder, file), code.replace('./cards-sqlite.ts', `./cards-${database}.ts`));
  const node = (args: string[], more = {}) => new Program(process.execPath, args, { ...env, ...more }, folder);

  return {
    folder,
    node,
    /** Chooses the page of the servers that start afterwards. */
    bundle: (page: string) =>
      build({
        absWorkingDir: folder,
        bundle: true,
        format: 'esm',
        jsx: 'automatic',
        // The built adapter would look for React in the root, which has none.
        alias: { react: 'react' },
        entryPoints: [page],
        outfile: 'page.js',
      }),
    /** @returns a session for the room `plans`. */
    logIn: (tenant: string, id: string) => node(['cards-login.ts', tenant, id, 'plans']).prints(/'session=(.+)'/),
    async serve(port: number) {
      const server = node(['cards-server.ts'], { PORT: `${port}` });
      await until(async () => expect(await isReady(port), server.printed).toBe(true), 40_000);
      return server;
    },
  };
}

/** Opens a tab with cookies of its own. It answers each prompt with `Launch`, and records each alert. */
export async function visit(browser: Browser, port: number, session: string) {
  const url = `http://127.0.0.1:${port}/?room=plans`;
  const page = await browser.newPage();
  const problems: string[] = [];
  page.on('pageerror', ({ message }) => problems.push(message));
  page.on('dialog', (dialog) => {
    if (dialog.type() === 'alert') problems.push(dialog.message());
    return dialog.accept('Launch');
  });
  await page.context().addCookies([{ name: 'session', value: session, url }]);
  await page.goto(url);
  await shows(page, 'p', 'connected');
  return Object.assign(page, { problems });
}
