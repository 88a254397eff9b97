/** `node tools/declarations.mjs FOLDER` writes the declarations of the entries, and those that they import. It checks no types. */
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { entries } from './entries.mjs';

// `import` would scan all of the compiler for its exports.
const ts = createRequire(import.meta.url)('typescript');

const { config } = ts.readConfigFile('tsconfig.build.json', ts.sys.readFile);
const { options } = ts.parseJsonConfigFileContent(config, ts.sys, resolve('.'));
const reached = new Set(entries.map(({ types }) => resolve('src', types.replace(/\.d\.ts$/, '.ts'))));
const program = ts.createProgram([...reached], { ...options, noCheck: true, outDir: resolve(process.argv[2]) });

const problems = [...program.getSyntacticDiagnostics()];
for (const source of reached) {
  const { diagnostics } = program.emit(program.getSourceFile(source), (path, text) => {
    ts.sys.writeFile(path, text);
    for (const { fileName } of ts.preProcessFile(text).importedFiles) {
      if (fileName.startsWith('.')) reached.add(join(dirname(source), fileName.replace(/\.js$/, '.ts')));
    }
  });
  problems.push(...diagnostics);
}
if (problems.length > 0) {
  console.error(ts.formatDiagnostics(problems, ts.createCompilerHost(options)));
  process.exitCode = 1;
}
