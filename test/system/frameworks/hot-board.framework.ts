/** The server guide's board as printed: stopped early, and through five edits under `bun --hot`. */
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, defineRequest } from 'isogossip/client';
import { expect, onTestFinished, test } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';

const printed = (name: string) => blocksOf('docs/guide/server.md').find(({ file }) => file === name)?.code ?? '';

async function createProject(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => endAll().then(() => rm(folder, { recursive: true, force: true })));
  await mkdir(join(folder, 'node_modules'));
  await symlink(ROOT, join(folder, 'node_modules/isogossip'));
  await writeFile(join(folder, 'board-types.ts'), printed('board-types.ts'));
  return folder;
}

test('the board stops cleanly while it awaits its backend', { timeout: 120_000 }, async () => {
  const [binaries, port, folder] = await Promise.all([install('bun-deno'), freePort(), createProject()]);
  await writeFile(join(folder, 'board.ts'), printed('board.ts').replace('const store', "console.log('waiting');\n$&"));
  const env = { ISOGOSSIP_KEY: 'ab'.repeat(32), ISOGOSSIP_BACKEND: `redis://127.0.0.1:${port}` };
  const board = new Program(join(binaries, 'bun/bin/bun.exe'), ['board.ts'], env, folder);
  await board.prints(/waiting/);
  board.kill('SIGTERM');
  expect(await board.ended, board.printed).toBe(0);
});

test('the board survives five edits under bun --hot', { timeout: 120_000 }, async () => {
  const [binaries, port] = await Promise.all([install('bun-deno'), freePort()]);
  const folder = await createProject();
  const client = connect({ gateways: `ws://127.0.0.1:${port}/gossip`, ticket: 'secret' });
  onTestFinished(() => client.close());
  const save = (edit: number) =>
    writeFile(
      join(folder, 'board.ts'),
      `${'\n'.repeat(edit)}${printed('board.ts').replace('data.key, data.text', `data.key, ${edit}`)}
store.map('plans').watch(() => console.log('watcher ${edit}'));
console.log('loaded ${edit}');`,
      // Truncating is a change of its own, so Bun could reload twice. Each edit makes the file longer.
      { flag: edit === 0 ? 'w' : 'r+' },
    );
  await save(0);
  const env = { PORT: `${port}`, BOARD_USERS: '{"secret":"ada"}' };
  const board = new Program(join(binaries, 'bun/bin/bun.exe'), ['--hot', 'board.ts'], env, folder);
  await board.prints(/loaded 0/);
  let notes: unknown[] = [];
  (await client.subscribe('plans')).on('state', (state) => (notes = [...state.values()]));

  const edits = [1, 2, 3, 4, 5];
  for (const edit of edits) {
    await save(edit);
    await board.prints(new RegExp(`loaded ${edit}`));
    // A request that meets the old connection would fail.
    await (await client.subscribe('ideas')).unsubscribe();
    await client.request(defineRequest('saveNote'), { room: 'plans', key: `${edit}`, text: '' });
    await expect.poll(() => notes, { timeout: 30_000 }).toEqual(edits.slice(0, edit));
  }
  await board.prints(/watcher 5/);
  expect(board.printed.match(/watcher \d/g)).toEqual(edits.map((edit) => `watcher ${edit}`));
});
