/** Metro, the bundler of React Native, resolves the packed package. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { entries } from '../../../tools/entries.mjs';
import { endAll, Program } from '../../support/io/program.js';
import { createProject } from './project.js';

test('Metro resolves every entry for browsers', { timeout: 300_000 }, async () => {
  const project = await createProject('metro');
  onTestFinished(() => endAll().then(() => project.remove()));
  const imports = entries
    .filter(({ isomorphic, needsFramework, needsWorkerd }) => isomorphic && !needsFramework && !needsWorkerd)
    .map(({ subpath }) => `import 'isogossip${subpath.slice(1)}';`);
  await writeFile(join(project.folder, 'app.js'), imports.join('\n'));
  const metro = new Program(process.execPath, ['bundle.js'], {}, project.folder);
  expect(await metro.ended, metro.printed).toBe(0);
  expect(metro.printed).toContain('node_modules/@msgpack/msgpack/');
  expect(metro.printed).not.toMatch(/\.node\.js|node_modules\/ws\//);
});
