/** Compiles the page's code against the SDKs, which `npm test` does not install. */
import { expect, test } from 'vitest';
import { blocksOf } from '../../support/io/docs.js';
import { ts } from '../../support/typescript.js';
import { FOLDER, MONITORING_PAGE } from './recipes.js';

test('the recipes compile with the types of their SDKs', () => {
  const blocks = blocksOf(MONITORING_PAGE).filter(({ language }) => /^[jt]s$/.test(language));
  expect(blocks.filter(({ file }) => !file)).toEqual([]);
  const program = ts.createProgram(
    blocks.map(({ file }) => FOLDER + file),
    { checkJs: true, strict: false, noEmit: true, skipLibCheck: true, module: ts.ModuleKind.NodeNext, types: ['node'] },
  );
  const problems = ts
    .getPreEmitDiagnostics(program)
    .map(({ file, messageText }) => `${file?.fileName}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`);
  expect(problems).toEqual([]);
});
