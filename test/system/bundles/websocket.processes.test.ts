/**
 * An edge worker that bundles the full WebSocket transport for the browser platform must get neither `ws` nor Node
 * modules. The bundler drops the unused half of isomorphic-ws. Other files in this folder test pages.
 */
import { type BuildOptions, build } from 'esbuild';
import { expect, test } from 'vitest';

/** The files that contribute bytes to a bundle, and its remaining imports. */
async function bundled(file: string, options: BuildOptions): Promise<{ files: string[]; imports: string[] }> {
  const { metafile } = await build({
    ...options,
    entryPoints: [file],
    bundle: true,
    format: 'esm',
    target: 'es2022',
    write: false,
    metafile: true,
    outdir: 'out',
    logLevel: 'silent',
  });
  const outputs = Object.values(metafile.outputs);
  return {
    files: outputs.flatMap(({ inputs }) =>
      Object.entries(inputs)
        .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
        .map(([path]) => path),
    ),
    imports: outputs.flatMap(({ imports }) => imports.filter(({ external }) => external).map(({ path }) => path)),
  };
}

const libraries = (files: string[]) => files.filter((path) => path.includes('node_modules'));

test('a bundle for a browser contains nothing of ws', async () => {
  for (const file of ['src/transport/websocket/websocket.ts', 'src/transport/several.ts']) {
    const { files, imports } = await bundled(file, { platform: 'browser' });
    expect(libraries(files).filter((path) => !path.endsWith('isomorphic-ws/browser.js'))).toEqual([]);
    expect(imports).toEqual([]);
  }
});

test('a neutral bundle with mainFields contains nothing of ws', async () => {
  const { files, imports } = await bundled('src/transport/websocket/websocket.ts', {
    platform: 'neutral',
    mainFields: ['browser', 'module', 'main'],
  });
  expect(libraries(files)).toEqual(['node_modules/isomorphic-ws/browser.js']);
  expect(imports).toEqual([]);
});

test('a bundle for Node does contain ws', async () => {
  const { files } = await bundled('src/transport/websocket/websocket.ts', { platform: 'node' });
  expect(libraries(files)).toContain('node_modules/ws/lib/websocket.js');
});

test("a server bundle leaves createRequire to the application's banner", async () => {
  const { files, imports } = await bundled('src/index.node.ts', { platform: 'node' });
  expect(files.filter((file) => file.includes('fflate'))).toHaveLength(1);
  expect(imports.filter((path) => /^(node:)?module$/.test(path))).toEqual([]);
});
