/** Converts ES modules to CommonJS, file by file. The helpers that esbuild puts into each file move to a shared one. */
import { readFile } from 'node:fs/promises';
import { dirname, join, relative, sep } from 'node:path';
import { build } from 'esbuild';

/** The declaration of one of esbuild's helpers, with its further lines. */
const HELPER =
  /^var (__(?:create|defProp|getOwnProp(?:Desc|Names)|getProtoOf|hasOwnProp|export|copyProps|reExport|toESM|toCommonJS)) = .*\n(?:[ })].*\n)*/gm;

/**
 * @param {Map<string, string>} files - the path of each result within `outdir`, and that of its ES module.
 * @param {string} outdir
 * @returns {Promise<{ path: string, text: string }[]>}
 */
export async function toCommonJs(files, outdir) {
  const { outputFiles } = await build({
    entryPoints: [...files].map(([out, path]) => ({ in: path, out: out.replace(/\.js$/, '') })),
    outdir,
    write: false,
    format: 'cjs',
    target: 'es2022',
    // With this platform, esbuild lists the exports in a form that `import` in Node can read.
    platform: 'node',
    supported: { 'dynamic-import': false },
    tsconfigRaw: { compilerOptions: { alwaysStrict: true } },
    logLevel: 'warning',
  });
  const helpersPath = join(outdir, 'shared/helpers.js');
  const helpers = new Map();
  const results = [];
  for (const { path, text } of outputFiles) {
    const found = [...text.matchAll(HELPER)];
    for (const [code, name] of found) {
      // Between files, only the names of parameters may differ.
      if (/__\w+\d\b/.test(code)) throw new Error(`esbuild has renamed a helper of ${name} in ${path}`);
      helpers.set(name, code);
    }
    const rest = text.replace(HELPER, '').replace(/^\/\/ Annotate the CommonJS .*\n/m, '');
    const used = found.map(([, name]) => name).filter((name) => rest.includes(`${name}(`));
    const from = relative(dirname(path), helpersPath)
      .replaceAll(sep, '/')
      .replace(/^(?!\.)/, './');
    const line = used.length > 0 ? `var { ${used.join(', ')} } = require("${from}");\n` : '';
    const at = found[0]?.index ?? 0;
    // esbuild keeps only the first line of the notice.
    const source = await readFile(files.get(relative(outdir, path)), 'utf8');
    const [licences = ''] = /^\/\* Licences:[\s\S]*?\*\/\n/m.exec(source) ?? [];
    results.push({ path, text: rest.slice(0, at) + line + rest.slice(at) + licences });
  }
  const shared = `"use strict";\n${[...helpers.values()].join('')}module.exports = { ${[...helpers.keys()].join(', ')} };\n`;
  return [...results, { path: helpersPath, text: shared.replace(/^ *\/\/.*\n/gm, '') }];
}
