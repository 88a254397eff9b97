/** The editor example by its one command, with a page in Chromium on each replica. The tests build on each other. */
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, defineMessage } from 'isogossip/client';
import type { Browser, Page } from 'playwright';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { CHANNEL, TEXT, TEXT_MAX } from '../../../examples/editor/limits.js';
import { requireFrom } from '../../../tools/packages.mjs';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';
import { browsers } from './site.js';

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 30_000, interval: 50 });

const Y: typeof import('yjs') = (await requireFrom('editor'))('yjs');

const MARKUP = '<img src=x onerror=alert(1)>';
const ports = [await freePort(), await freePort()] as const;
const folder = await mkdtemp(join(tmpdir(), 'isogossip-editor-'));
const data = join(folder, 'data');
const pageErrors: Error[] = [];
let example: Program;
let browser: Browser;
let [ada, ben] = [] as unknown as [Page, Page];

/** The process ids that the replica at a port has had. */
const pidsAt = (port: number) =>
  Array.from(example.printed.matchAll(new RegExp(`:${port}/ \\(process (\\d+)`, 'g')), ([, pid]) => Number(pid));

const shows = (page: Page, role: 'status' | 'alert' | 'list' | 'contentinfo', text: string) =>
  until(async () => expect(await page.getByRole(role, { includeHidden: true }).textContent()).toContain(text));
const setOffline = (page: Page, isOffline: boolean) => page.getByLabel('Work offline').setChecked(isOffline);

/** The visible text without the labels of cursors. */
const textOf = (page: Page) =>
  page.getByRole('textbox').evaluate((editor) => {
    const copy = editor.cloneNode(true) as HTMLElement;
    for (const label of copy.querySelectorAll('.cm-ySelectionCaret, .cm-placeholder')) label.remove();
    return Array.from(copy.children, (line) => line.textContent).join('\n');
  });

async function allHave(text: string, pages = [ada, ben]): Promise<void> {
  for (const page of pages) {
    await until(async () => expect(await textOf(page)).toBe(text));
    await shows(page, 'status', 'Saved');
  }
}

async function type(page: Page, where: 'Home' | 'End', text: string): Promise<void> {
  await page.getByRole('textbox').press(`Control+${where}`);
  await page.keyboard.type(text);
}

async function paste(page: Page, text: string): Promise<void> {
  await page.getByRole('textbox').press('Control+End');
  await page.getByRole('textbox').evaluate((editor, text) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', text);
    editor.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

/** Opens a page with empty storage, and checks that it connects to the replica that served it. */
async function visit(port: number, name: string): Promise<Page> {
  const page = await browser.newPage();
  const sockets: string[] = [];
  page.on('pageerror', (error) => pageErrors.push(error));
  page.on('websocket', (socket) => sockets.push(socket.url()));
  await page.goto(`http://127.0.0.1:${port}/?name=${encodeURIComponent(name)}`);
  await shows(page, 'status', 'Saved');
  expect(sockets.at(-1)).toBe(`ws://127.0.0.1:${port}/gossip`);
  return page;
}

const isReady = (port: number) =>
  until(async () => expect((await fetch(`http://127.0.0.1:${port}/gossip/ready`)).status).toBe(200));

beforeAll(async () => {
  example = new Program(process.execPath, ['examples/run.mjs', 'editor'], { PORTS: ports.join(), EDITOR_DATA: data });
  [browser] = await Promise.all([browsers.chromium(), ...ports.map(isReady)]);
  [ada, ben] = await Promise.all([visit(ports[0], 'Ada'), visit(ports[1], MARKUP)]);
});
afterAll(async () => {
  await browser?.close();
  example.kill('SIGTERM');
  expect(await example.ended, example.printed).toBe(0);
  await rm(folder, { recursive: true, force: true });
  expect(pageErrors).toEqual([]);
});

test('shows edits, cursors, and markup as text', async () => {
  await type(ben, 'End', MARKUP);
  await allHave(MARKUP);
  await shows(ada, 'list', MARKUP);
  for (let i = 0; i < 3; i++) await ben.keyboard.press('Shift+ArrowLeft');
  await until(async () => expect(await ada.locator('.cm-ySelection').allTextContents()).toEqual(['1)>']));
  expect(await ada.locator('.cm-ySelectionInfo').textContent()).toBe(MARKUP);
  expect(await ada.locator('img[src=x]').count()).toBe(0);

  // Typing over a selection sometimes brings a cursor's label along. Here it always does.
  const label = await ada.locator('.cm-ySelectionCaret').textContent();
  await ada.getByRole('textbox').press('Control+a');
  await ada.keyboard.insertText(`o${label}`);
  await ada.keyboard.type('ne');
  await allHave('one');
});

test('offline edits survive a reload, and then merge', async () => {
  let isOffline = true;
  await ada.routeWebSocket(/gossip/, (socket) => (isOffline ? socket.close() : void socket.connectToServer()));
  await ada.reload();
  await until(async () => expect(await textOf(ada)).toBe('one'));
  await type(ada, 'Home', 'zero ');
  await type(ben, 'End', ' two');
  await ada.reload();
  await until(async () => expect(await textOf(ada)).toBe('zero one'));
  await shows(ada, 'status', 'Offline');
  await allHave('one two', [ben]);
  isOffline = false;
  await allHave('zero one two');
});

test('an offline deletion alone is sent too', async () => {
  await setOffline(ada, true);
  await until(async () => expect(await ben.locator('.cm-ySelectionCaret').count()).toBe(0));
  await type(ada, 'Home', '');
  for (const _ of 'zero ') await ada.keyboard.press('Delete');
  await setOffline(ada, false);
  await allHave('one two');
});

test('an edit that failed to save is not skipped', async () => {
  // A file in place of the folder makes every query fail.
  await rename(data, `${data}.away`);
  await writeFile(data, '');
  await type(ada, 'End', ' th');
  await example.prints(/ENOTDIR/);
  expect(await ada.getByRole('status').textContent()).not.toBe('Saved');
  await rm(data);
  await rename(`${data}.away`, data);
  await type(ada, 'End', 'ree');
  await allHave('one two three');
});

test('a killed replica loses nothing, and serves all again', async () => {
  const typing = Promise.all([type(ada, 'End', ' four five six'), type(ben, 'Home', 'count: ')]);
  await until(async () => expect(await textOf(ben)).toContain('three '));
  process.kill(pidsAt(ports[0])[0] as number, 'SIGKILL');
  await typing;
  await type(ada, 'End', '!');
  await allHave('count: one two three four five six!');

  await isReady(ports[0]);
  for (const port of ports) {
    const page = await visit(port, 'Cyd');
    await allHave('count: one two three four five six!', [page]);
    await page.close();
  }
});

test('a paste above the limit is refused visibly', async () => {
  await ada.getByRole('textbox').press('Control+a');
  await ada.keyboard.type('a');
  await paste(ada, 'x'.repeat(2_000_000));
  await shows(ada, 'alert', 'Nothing was inserted');
  await type(ada, 'End', 'b');
  await allHave('ab');
  expect(await ada.locator('[role=alert]').textContent()).toBe('');
});

test('edits that merge above the limit fail until undone', async () => {
  const half = '123456789\n'.repeat(TEXT_MAX / 20);
  await setOffline(ada, true);
  for (const page of [ada, ben]) await paste(page, half);
  await shows(ben, 'status', 'Saved');
  await setOffline(ada, false);
  await shows(ada, 'status', 'Not saved');
  await shows(ada, 'alert', 'would exceed 200,000 characters');
  await shows(ben, 'contentinfo', '100,002 of');

  await ada.getByRole('textbox').press('Control+a');
  await ada.keyboard.type('short');
  await allHave('short');
});

test('the server refuses invalid updates and cursors', async () => {
  await using client = connect({ gateways: `ws://127.0.0.1:${ports[1]}/gossip`, logger: {} });
  const publish = (value: unknown) => client.publish(CHANNEL, defineMessage('yjs.update'), value);
  await expect(publish('text')).rejects.toMatchObject({ code: 'ERR_INVALID_DATA' });
  await expect(publish(Uint8Array.of(9, 9, 9))).rejects.toMatchObject({ code: 'INVALID' });
  let lastId = 0;
  const refusal = (edit: (doc: InstanceType<typeof Y.Doc>) => unknown, known?: Uint8Array) => {
    const doc = new Y.Doc();
    doc.clientID = ++lastId;
    edit(doc);
    return publish(Y.encodeStateAsUpdate(doc, known)).catch(({ code }) => code);
  };
  expect(await refusal((doc) => doc.getText(TEXT).insert(0, '\r\n'))).toBe('INVALID');
  const firstLetter = Y.encodeStateVector(new Map([[lastId + 1, 1]]));
  expect(await refusal((doc) => doc.getText(TEXT).insert(0, 'ab'), firstLetter)).toBe('INCOMPLETE');
  // Yjs applies this one, but could not load it again.
  const hidden = new Y.Doc();
  hidden.clientID = 100;
  hidden.getText('other').insert(0, 'hello world');
  await publish(Y.encodeStateAsUpdate(hidden));
  const unmergeable = Uint8Array.of(1, 2, 101, 0, 196, 100, 2, 100, 3, 3, 97, 98, 99, 42, 1, 0, 1, 120, 1, 1, 1, 5, 2);
  await expect(publish(unmergeable)).rejects.toMatchObject({ code: 'INVALID' });
  const grow = () => refusal((doc) => doc.getArray('history').push([new Uint8Array(800_000)]));
  expect([await grow(), await grow(), await grow()]).toEqual([undefined, undefined, 'TOO_LARGE']);

  const presence = { id: 1, state: { user: { name: 'Eve', color: 'red; position: fixed' } } };
  await expect(client.subscribe(CHANNEL, { presence })).rejects.toMatchObject({ code: 'ERR_INVALID_DATA' });
  await type(ben, 'End', '.');
  await allHave('short.');
});
