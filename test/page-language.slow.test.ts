/** Visitors cannot upgrade their phones, so code that reaches a page or React Native uses only ES2022. */
import { relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { entries } from '../tools/entries.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** These need no `node:` module, but run only at servers and in tests. */
const NOT_FOR_PAGES = /^\.\/(gateway|cloudflare|dashboard|testing|transport\/websocket-(bun|hibernation))$/;

/** The source files that have code in the bundle of any page. */
async function pageFiles(): Promise<string[]> {
  const forPages = entries.filter(({ isomorphic, subpath }) => isomorphic && !NOT_FOR_PAGES.test(subpath));
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [...forPages.map((entry) => entry.browserSource ?? entry.source), 'src/dashboard/page/main.ts'],
    bundle: true,
    format: 'esm',
    packages: 'external',
    outdir: 'unused',
    write: false,
    metafile: true,
  });
  const inputs = Object.values(metafile.outputs).flatMap((output) => Object.entries(output.inputs));
  return [...new Set(inputs.filter(([, input]) => input.bytesInOutput > 0).map(([file]) => resolve(ROOT, file)))];
}

test('the code of pages needs nothing newer than ES2022', async () => {
  const files = await pageFiles();
  const { config } = ts.readConfigFile(resolve(ROOT, 'tsconfig.json'), ts.sys.readFile);
  const compilerOptions = { ...config.compilerOptions, lib: ['ES2022', 'DOM', 'ESNext.Disposable'], types: [] };
  const program = ts.createProgram(files, ts.convertCompilerOptionsFromJson(compilerOptions, ROOT).options);
  // The types of React are not installed for this suite, which causes errors of other kinds.
  const isMissingApi = ({ code }: ts.Diagnostic) => [2304, 2339, 2550, 2551, 2583, 2693].includes(code);
  const problems = files.flatMap((file) =>
    program
      .getSemanticDiagnostics(program.getSourceFile(file))
      .filter(isMissingApi)
      .map(({ messageText }) => `${relative(ROOT, file)}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`),
  );
  expect(files).toContain(resolve(ROOT, 'src/client/connector.ts'));
  expect(problems).toEqual([]);
});
