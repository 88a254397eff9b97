/** The NestJS and testing guides, in a project with `"module": "commonjs"` and Jest's stock settings. */
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { entries } from '../../../tools/entries.mjs';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { createProject, type Project } from './project.js';

let project: Project;
beforeAll(async () => {
  project = await createProject('commonjs');
  for (const guide of ['nestjs', 'testing']) await project.saveGuide(`docs/integrations/${guide}.md`, 'src');
  const names = entries
    .filter(({ needsFramework, needsWorkerd }) => !needsFramework && !needsWorkerd)
    .map(({ subpath }) => subpath.replace('.', 'isogossip'));
  const imports = names.map((name, i) => `import * as entry${i} from '${name}';`);
  const spec = `import { expect, test } from '@jest/globals';
    ${imports.join('\n')}
    test('every entry loads', () => {
      for (const entry of [${names.map((_, i) => `entry${i}`)}]) expect(Object.keys(entry)).not.toEqual([]);
    });`;
  await writeFile(join(project.folder, 'src/entries.spec.ts'), spec);
});
afterAll(() => project?.remove());

test('the NestJS application compiles, starts and leaves', async () => {
  await project.npm('run', 'build');
  expect(await project.npm('start', '--silent')).toBe('connected\nclosed\n');
});

// NestJS has only ES modules, for which Jest needs a flag.
test.each([
  ['stock Jest', 'test', ['--testPathIgnorePatterns=cache.service'], /Tests: +2 passed, 2 total/],
  ['Jest with NestJS', 'test:nest', [], /Tests: +3 passed, 3 total/],
])('the tests pass in %s, which then exits', async (_, script, args, passed) => {
  const output = await project.npm('run', script, '--', '--runInBand', '--no-cache', ...args);
  expect(output).toMatch(passed);
  expect(output).not.toMatch(/did not exit/);
});

const binaries = `${await install('bun-deno')}/.bin`;

/** Each runtime orders microtasks and port messages in its own way. */
const LONG_CHAIN = `
import { defineRequest } from 'isogossip';
test('advancing waits for a long chain of promises', async () => {
  const { members, advance, close } = await createTestCluster(2);
  const silent = defineRequest('silent');
  members[1].handle(silent, () => new Promise(() => {}));
  let order = '';
  for (let n = 1; n <= 5; n++)
    members[0].request(members[1].id, silent, null, { timeoutMs: 1000 + 10 * n }).catch(async () => {
      order += '(';
      for (let step = 0; step < 10_000; step++) await undefined;
      order += ')';
    });
  await advance(2000);
  await close();
  strictEqual(order, '()'.repeat(5));
});`;

test.each([
  ['Vitest', 'vitest', `${ROOT}node_modules/.bin/vitest`, ['run'], /Tests +2 passed/],
  ['Jest', '@jest/globals', 'npm', ['test', '--', '--detectOpenHandles', '--testTimeout=60000'], /Tests: +2 passed/],
  ['Node', 'node:test', process.execPath, ['--test'], /pass 2\b/],
  ['Bun', 'bun:test', `${binaries}/bun`, ['test'], /\b2 pass/],
  ['Deno', 'node:test', `${binaries}/deno`, ['test', '-A'], /\b2 passed/],
  ['Deno with mock timers', 'node:test', `${binaries}/deno`, ['test', '-A'], /\b2 passed/],
])("the manual's first test passes in %s", async (runner, from, command, args, passed) => {
  const path = join(project.folder, `src/failover.spec.${runner === 'Node' ? 'mjs' : 'ts'}`);
  const code = String(blocksOf('docs/integrations/testing.md')[0]?.code).replace("'vitest'", `'${from}'`);
  const mocks = runner.endsWith('mock timers') ? "import { mock } from 'node:test';\nmock.timers.enable();\n" : '';
  await writeFile(path, mocks + code + LONG_CHAIN);
  onTestFinished(() => rm(path));
  const env = { ...process.env, NO_COLOR: '1', DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };
  const options = { cwd: project.folder, env, timeout: 100_000 };
  const { stdout, stderr } = await promisify(execFile)(command, [...args, path], options);
  expect(stdout + stderr).toMatch(passed);
  expect(stdout + stderr).not.toMatch(/open handle/);
});
