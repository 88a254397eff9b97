import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { FINGERPRINT_FILE, fingerprint, isBuilt } from '../../tools/fingerprint.mjs';

test.each([
  ['src/page/page.css', false],
  ['tools/entries.mjs', false],
  ['package-lock.json', false],
  ['README.md', true],
])('after an edit of %s, the build is current: %s', (path, expected) => {
  const root = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const folder of ['src/page', 'tools', 'dist']) mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, path), 'old');
  expect(isBuilt(root)).toBe(false);
  writeFileSync(join(root, 'dist', FINGERPRINT_FILE), fingerprint(root));
  expect(isBuilt(root)).toBe(true);
  writeFileSync(join(root, path), 'new');
  expect(isBuilt(root)).toBe(expected);
});

function project(): string {
  const root = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const folder of ['src', 'tools']) mkdirSync(join(root, folder));
  writeFileSync(join(root, 'src/a.ts'), 'text');
  return root;
}

test('renaming a source file changes the fingerprint', () => {
  const root = project();
  const before = fingerprint(root);
  renameSync(join(root, 'src/a.ts'), join(root, 'src/b.ts'));
  expect(fingerprint(root)).not.toBe(before);
});

// Windows needs a privilege to create links.
test.skipIf(process.platform === 'win32')('the fingerprint ignores an editor’s dangling lock file', () => {
  const root = project();
  const before = fingerprint(root);
  symlinkSync('ada@host.1', join(root, 'src/.#a.ts'));
  expect(fingerprint(root)).toBe(before);
});
