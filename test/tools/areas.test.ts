/** The table from which `npm run check` selects tests. */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { AREAS, areasOf, testsFor, testsOf } from '../../tools/areas.mjs';

const filesIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => `${folder}/${file.replaceAll('\\', '/')}`);

test('each source folder has an area', () => {
  expect(filesIn('src').filter((file) => areasOf(file).length === 0)).toEqual([]);
});

test('a new folder does not inherit an area', () => {
  expect(['src/new/a.ts', 'src/modules/new/a.ts', 'src/protocol/new/a.ts'].flatMap(areasOf)).toEqual([]);
});

test('each path in the table selects a test', () => {
  const tests = filesIn('test').filter((file) => /\.(test|framework)\.ts$/.test(file));
  expect(AREAS.flatMap(testsOf).filter((start) => !tests.some((file) => file.startsWith(start)))).toEqual([]);
});

test.each([
  ['src/protocol/broadcast/one-hop.ts', 'test/protocol/broadcast/'],
  ['src/cluster/write-barrier.ts', 'test/cluster/'],
  ['test/wire/fuzz.sim.test.ts', 'test/wire/fuzz.sim.test.ts'],
  ['test/modules/lock/process-member.ts', 'test/modules/lock/'],
])('a change of %s selects %s', (file, start) => {
  expect(testsFor(file)).toContain(start);
});
