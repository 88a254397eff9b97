/** Compiles the examples that import a framework, which `npm test` does not install. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { blocksOf, pages, quotesApplication, ROOT, usesFramework } from '../../support/io/docs.js';
import { ts } from '../../support/typescript.js';
import { documented } from '../docs/doc-examples.js';

/** What the guides say that their examples assume. */
const GIVEN = `
  declare var cluster: import('isogossip').Cluster;
  declare var authorize: import('isogossip/gateway').Authorize;
  declare var db: any;`;

test('examples in docstrings and guides compile with their frameworks', () => {
  const docstrings = documented().map(({ example = '' }) => example);
  // Blocks that are saved as files run in the projects of this folder.
  const blocks = pages
    .filter((page) => !quotesApplication(page))
    .flatMap(blocksOf)
    .filter(({ file, language }) => !file && /^tsx?$/.test(language));
  const examples = [...docstrings, ...blocks.map(({ code }) => code)].filter(usesFramework);
  expect(examples.length).toBeGreaterThan(0);

  const folder = `${ROOT}dist.frameworks/`;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder);
  const files = [
    ...examples.map((code, i) => [`${folder}${i}.tsx`, `${code}export {};\n`] as const),
    [`${folder}given.d.ts`, GIVEN] as const,
  ];
  for (const [path, code] of files) writeFileSync(path, code);
  const { config } = ts.readConfigFile(`${ROOT}tsconfig.json`, ts.sys.readFile);
  const { options } = ts.parseJsonConfigFileContent({ ...config, include: [], files: [] }, ts.sys, ROOT);
  const program = ts.createProgram(
    files.map(([path]) => path),
    options,
  );
  const problems = ts
    .getPreEmitDiagnostics(program)
    .map(({ file, messageText }) => `${ts.flattenDiagnosticMessageText(messageText, '\n')} in:\n${file?.text}`);
  expect(problems).toEqual([]);
});
