/**
 * A page that uses the core, as four bundlers make it of the packed package: nothing of Node, no plug-in that it does not
 * ask for, nothing twice. And the check that says so, which finds each of these where it is.
 */
import { copyFile, cp, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { frameworks, singleFile } from '../../../tools/entries.mjs';
import { bundlers, scripts } from './bundlers.js';
import { isUnwanted, leaks } from './leaks.js';
import { installPacked, type Project } from './packed.js';

const PAGE = fileURLToPath(new URL('page.js', import.meta.url));

let project: Project;
beforeAll(async () => {
  project = await installPacked();
  await copyFile(PAGE, join(project.folder, 'page.js'));
});
afterAll(() => project.remove());

describe('a page', () => {
  test.each(Object.entries(bundlers))(
    'bundled by %s has no leaks, in scripts that are loaded later either',
    async (name, bundle) => {
      const into = join(project.folder, name);
      const modules = await bundle(join(project.folder, 'page.js'), into);
      const made = await scripts(into);
      expect(modules.join()).toMatch(/index\.browser\.js/);
      // Webpack copies this constant to both of its uses. Its module is there only once.
      const inlined = name === 'webpack' ? ['says twice: the peer sends but does not read'] : [];
      expect(leaks(made.values(), modules)).toEqual(inlined);
    },
  );
});

test('the react-native condition selects the same code as browser', async () => {
  const bundle = async (condition: string) => {
    const { outputFiles } = await build({
      entryPoints: [join(project.folder, 'page.js')],
      bundle: true,
      write: false,
      format: 'esm',
      platform: 'neutral',
      mainFields: ['module', 'main'],
      conditions: [condition],
    });
    return outputFiles[0]?.text;
  };
  expect(await bundle('react-native')).toBe(await bundle('browser'));
});

test.each(['browser', 'react-native', 'edge-light', 'workerd'])(
  'deflate needs no zlib under %s beside node',
  async (condition) => {
    const { outputFiles } = await build({
      stdin: { contents: "export * from 'isogossip/compressor/deflate';", resolveDir: project.folder },
      bundle: true,
      write: false,
      format: 'esm',
      platform: 'node',
      conditions: [condition],
    });
    expect(outputFiles[0]?.text).not.toContain('node:zlib');
  },
);

test('the single file adds only the client', async () => {
  const { unpkg, jsdelivr } = JSON.parse(await readFile(join(project.installed, 'package.json'), 'utf8'));
  expect(jsdelivr).toBe(unpkg);
  expect(leaks([await readFile(join(project.installed, unpkg), 'utf8')], [])).toEqual([]);
  // The file is minified and does not name its sources, so they are taken from a second build.
  const { metafile } = await build({
    entryPoints: [singleFile],
    bundle: true,
    write: false,
    metafile: true,
    format: 'esm',
  });
  const sources = Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
  expect(sources.filter(isUnwanted)).toEqual(['src/client/index.browser.ts']);
});

describe('the leak check finds', () => {
  /** What it finds when something more is in the page. */
  const leaksWith = async (more: string): Promise<string[]> => {
    const folder = await mkdtemp(join(project.folder, 'leak-'));
    const entry = join(folder, 'page.js');
    await writeFile(entry, `${await readFile(PAGE, 'utf8')}\n${more}`);
    const { metafile } = await build({
      metafile: true,
      entryPoints: [entry],
      outdir: join(folder, 'out'),
      bundle: true,
      minify: true,
      splitting: true,
      format: 'esm',
      external: ['node:*', ...frameworks],
      logLevel: 'silent',
    });
    const modules = Object.keys(metafile.inputs).map((path) => resolve(path));
    return leaks((await scripts(join(folder, 'out'))).values(), modules);
  };

  test.each([
    ['isogossip/full', 'src/index.ts'],
    ['isogossip/gateway', 'src/gateway/gateway.ts'],
    ['isogossip/channels', 'src/modules/channel/index.browser.ts'],
    ['isogossip/codec/json', 'src/codec/json.ts'],
    ['isogossip/codec/msgpack', '@msgpack/msgpack'],
    ['isogossip/compressor/deflate', 'fflate'],
    ['isomorphic-ws', 'isomorphic-ws'],
    ['ws', 'ws'],
  ])('%s', async (name, what) => {
    expect(await leaksWith(`import * as more from '${name}'; console.log(more);`)).toContain(`contains ${what}`);
  });

  test.each([
    ['an import of Node', "import { readFile } from 'node:fs'; readFile();", 'imports node:fs'],
    ['Buffer', 'console.log(Buffer.from([1]));', 'uses Buffer'],
    ['process', 'console.log(process.env.HOME);', 'uses process'],
    ['global', 'console.log(global.x);', 'uses global'],
    ['require', 'console.log(require(String(Date.now())));', 'uses require'],
    ['eval', "console.log((0, eval)('1'));", 'uses eval'],
    ['a Function made of a text', "console.log(new Function('return this')());", 'makes a Function of a text'],
  ])('%s', async (_, code, finding) => {
    expect(await leaksWith(code)).toEqual([finding]);
  });

  test('a second copy of the package', async () => {
    await cp(project.installed, join(project.folder, 'node_modules/again'), { recursive: true });
    const found = await leaksWith("import * as more from 'again'; console.log(more);");
    expect(found).toContain('contains the class GossipError 2 times');
    expect(found).toContain('contains the MessagePack codec 2 times');
    expect(found).not.toContain('contains the WebSocket connection 2 times');
  });

  test('that a page lacks what it should have', () => {
    expect(leaks(['console.log(1)'], [])).toHaveLength(3);
  });
});
