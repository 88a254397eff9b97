/** The changes that `npm run check` sees, in a repository of its own. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { changedSince } from '../../tools/changed.mjs';

test('committed, staged, edited, moved and new files count', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const config = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'].flatMap((one) => [
    '-c',
    one,
  ]);
  const git = (...args: string[]) => execFileSync('git', [...config, ...args], { cwd, stdio: 'pipe' });
  const write = (file: string, text = file) => writeFileSync(join(cwd, file), text);
  git('init');
  for (const file of ['edited', 'old', 'same']) write(file);
  git('add', '.');
  git('commit', '-m', 'first');
  write('committed');
  git('add', '.');
  git('commit', '-m', 'second');
  expect(changedSince(cwd, 'HEAD')).toEqual([]);
  expect(changedSince(cwd, 'HEAD~')).toEqual(['committed']);

  write('staged');
  git('add', '.');
  git('mv', 'old', 'moved');
  write('edited', 'again');
  write('new');
  expect(changedSince(cwd, 'HEAD').sort()).toEqual(['edited', 'moved', 'new', 'old', 'staged']);
});
