/** The server guide's board and the React guide's editable field as printed, in Chromium behind a slow network. */
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import type { Page } from 'playwright';
import { expect, onTestFinished, test, vi } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { browsers } from '../browsers/site.js';

/** In each direction. */
const LATENCY_MS = 100;
const TEXTS = { ada: 'the quick brown fox jumps over', ben: 'pack my box with five dozen jugs' };
const USERS = ['ada', 'ben'] as const;
const REALTIME = `import { connect } from 'isogossip/client';
export const client = connect({ gateways: '/gossip', ticket: location.hash.slice(1) });`;
const PAGE = `import { GossipProvider } from 'isogossip/react';
import { createRoot } from 'react-dom/client';
import { saveNote } from './board-types';
import { Note } from './note';
import { client } from './realtime';
globalThis.saveMarker = () => client.request(saveNote, { room: 'ideas', key: 'marker', text: '' });
createRoot(document.body.appendChild(document.createElement('main'))).render(
  <GossipProvider client={client}><Note room="plans" id="ada" /><Note room="plans" id="ben" /></GossipProvider>,
);`;

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000, interval: 100 });

/** @returns the port of a proxy that delays all data. */
async function delayed(port: number): Promise<number> {
  const pass = (from: Socket, to: Socket) => {
    from.on('data', (chunk) => setTimeout(() => to.write(chunk), LATENCY_MS));
    from.on('close', () => setTimeout(() => to.destroy(), LATENCY_MS)).on('error', () => {});
  };
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port, noDelay: true });
    pass(near, far);
    pass(far, near);
  });
  onTestFinished(() => void proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return (proxy.address() as AddressInfo).port;
}

async function showsTexts(page: Page): Promise<void> {
  for (const user of USERS) await until(async () => expect(await page.getByLabel(user).inputValue()).toBe(TEXTS[user]));
}

test('two users type, and the board survives kill -9', { timeout: 300_000 }, async () => {
  const [browser, binaries] = await Promise.all([browsers.chromium(), install('bun-deno')]);
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  onTestFinished(async () => {
    await Promise.all([browser.close(), endAll()]);
    await rm(folder, { recursive: true, force: true });
  });
  await mkdir(join(folder, 'node_modules'));
  await symlink(ROOT, join(folder, 'node_modules/isogossip'));
  for (const { file, section, code } of ['docs/guide/server.md', 'docs/integrations/react.md'].flatMap(blocksOf))
    if (file && ['A board', 'An editable field'].includes(section)) await writeFile(join(folder, file), code);
  await writeFile(join(folder, 'realtime.ts'), REALTIME);
  const script = join(folder, 'bundle.js');
  await build({
    stdin: { contents: PAGE, loader: 'tsx', resolveDir: folder },
    alias: { '@/realtime': join(folder, 'realtime.ts') },
    nodePaths: [join(ROOT, 'tools/frameworks/node_modules')],
    tsconfigRaw: {},
    jsx: 'automatic',
    bundle: true,
    outfile: script,
  });
  const ports = { ada: await freePort(), ben: await freePort() };
  const env = { ISOGOSSIP_KEY: 'ab'.repeat(32), BOARD_USERS: '{"ada":"ada","ben":"ben"}' };

  /** Starts a replica for a user, and opens a new page at it. */
  async function start(user: keyof typeof ports): Promise<Page> {
    const port = ports[user];
    const replica = new Program(join(binaries, 'bun/bin/bun.exe'), ['board.ts'], { ...env, PORT: `${port}` }, folder);
    await until(async () => {
      const response = await fetch(`http://127.0.0.1:${port}/gossip/ready`).catch(() => undefined);
      expect(response?.status, replica.printed).toBe(200);
    });
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${await delayed(port)}/#${user}`);
    await page.addScriptTag({ path: script });
    await page.getByLabel(user).click();
    return page;
  }

  const [ada, ben] = await Promise.all([start('ada'), start('ben')]);
  async function type(page: Page, text: string): Promise<void> {
    // Keys come before, with and after the response to the previous one.
    for (const [at, letter] of [...text].entries()) await page.keyboard.type(letter, { delay: 20 + ((at * 67) % 250) });
  }
  await Promise.all([type(ada, TEXTS.ada), type(ben, TEXTS.ben)]);
  await Promise.all([ada, ben].map(showsTexts));
  // Others can see a write before it is saved. A replica saves in order, so these responses prove the earlier writes.
  await Promise.all([ada, ben].map((page) => page.evaluate('saveMarker()')));

  await endAll();
  await Promise.all(USERS.map((user) => start(user).then(showsTexts)));
  await ada.keyboard.type('!');
  await until(async () => expect(await ben.getByLabel('ada').inputValue()).toBe(`${TEXTS.ada}!`));
});
