/**
 * `npm run size`: what a user downloads, in bytes after bundling, minifying and gzip.
 *
 * The first table has each entry's sources, and beside them the libraries that it brings. Isomorphic entries are built as
 * for a browser. The second has typical pages, bundled from the built package as a user's bundler finds it.
 *
 * Fails when a page is above its limit, or when a bundle holds what it must not: a `node:` module in a browser, code of a
 * plug-in that nobody asked for, or code that only shares a chunk with what the page needs.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { embeddedPage } from './dashboard-page.mjs';
import { entries, frameworks, singleFile } from './entries.mjs';

const CLIENT_IMPORTS = { './client': 'connect,defineMessage,defineRequest,GossipError,RequestError' };
const LEAF_IMPORTS = {
  '.': 'createCluster,defineMessage,defineRequest,GossipError,RequestError',
  './transport/websocket': 'webSocketTransport',
};

/** What each page imports from each subpath, and its limit, gzipped and with its libraries. */
const PAGES = [
  { name: 'client', imports: CLIENT_IMPORTS, bytesMax: 27_000 },
  { name: 'leaf', imports: LEAF_IMPORTS, bytesMax: 57_900 },
  { name: 'leaf with channels', imports: { ...LEAF_IMPORTS, './channels': 'createChannels' }, bytesMax: 73_100 },
  { name: 'leaf with a store', imports: { ...LEAF_IMPORTS, './store': 'createStore' }, bytesMax: 102_400 },
];

/** Pages that have no limit, but must not get code that they do not need from the chunks either. */
const OTHER_PAGES = [
  { name: 'client with shared tabs', imports: { ...CLIENT_IMPORTS, './transport/shared-tabs': 'sharedTabs' } },
  ...['election', 'group', 'lock', 'ring', 'schedule', 'streams', 'store/indexed-db', 'codec/msgpack'].map((path) => ({
    name: `leaf with isogossip/${path}`,
    imports: { ...LEAF_IMPORTS, [`./${path}`]: '' },
  })),
];

/** The single file has a leaf and a client, which share about half of the client's code. */
const SINGLE_BYTES_MAX = 72_900;

/**
 * What the built package may add to a page's sources. Source: measured; stray constants add up to 300 bytes, and a chunk
 * that the page does not need at least 1,700. See `TOGETHER` in build.mjs.
 */
const ADDED_BYTES_MAX = 500;

/** What is loaded only where it is wanted, such as the leaf, is not in the bundle of those who do not want it. */
const loadedLater = {
  name: 'loaded later',
  setup({ onResolve }) {
    onResolve({ filter: /^/ }, ({ kind, path }) => (kind === 'dynamic-import' ? { path, external: true } : undefined));
  },
};

const root = fileURLToPath(new URL('..', import.meta.url));
const define = await embeddedPage();
const gzipped = (bytes) => gzipSync(bytes, { level: 9 }).byteLength;

/** A file or a subpath of the package, or `FILE#NAME,NAME` for some of its exports. */
function reexport(entry) {
  const [file, names] = entry.split('#');
  return `export ${names ? `{ ${names} }` : '*'} from '${file.startsWith('isogossip') ? '' : './'}${file}';`;
}

async function bundle(files, isomorphic, withLibraries, folder = root) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: folder,
    stdin: { contents: files.map(reexport).join('\n'), resolveDir: folder },
    bundle: true,
    minify: true,
    write: false,
    metafile: true,
    format: 'esm',
    target: 'es2022',
    platform: isomorphic ? 'browser' : 'node',
    external: ['node:*', 'cloudflare:*', ...frameworks],
    plugins: [loadedLater],
    define,
    ...(withLibraries ? {} : { packages: 'external' }),
  });
  const [output] = Object.values(metafile.outputs);
  return {
    minified: outputFiles[0].contents.byteLength,
    gzip: gzipped(outputFiles[0].contents),
    // Only what has bytes in the output: types and what tree shaking removed are no cost.
    files: Object.entries(output.inputs)
      .filter(([, input]) => input.bytesInOutput > 0)
      .map(([file]) => file),
    imports: output.imports
      .filter(({ kind, external }) => external && kind !== 'dynamic-import')
      .map(({ path }) => path),
  };
}

async function measure({ name, files, isomorphic, needsWorkerd, forbidden }) {
  const own = await bundle(files, isomorphic, false);
  const whole = await bundle(files, isomorphic, true);
  const wrong = [];
  const allowed = needsWorkerd ? ['cloudflare:workers'] : frameworks;
  if (isomorphic)
    wrong.push(...whole.imports.filter((path) => !allowed.includes(path)).map((path) => `imports ${path}`));
  if (forbidden) wrong.push(...whole.files.filter((file) => forbidden.test(file)).map((file) => `contains ${file}`));
  const libraries = [...new Set(own.imports.filter((path) => !/^(node|cloudflare):/.test(path)))];
  return {
    name,
    minified: own.minified,
    own: own.gzip,
    whole: whole.gzip,
    library: libraries.length ? whole.gzip - own.gzip : 0,
    libraries,
    wrong,
  };
}

/** The size of a page from the built package, and how much of it a bundle of the sources lacks. */
async function measurePage({ name, imports, bytesMax }) {
  const from = (fileOf) =>
    bundle(
      Object.entries(imports).map(([subpath, names]) => `${fileOf(subpath)}#${names}`),
      true,
      true,
    );
  const built = await from((subpath) => subpath.replace('.', 'isogossip'));
  const sources = await from((subpath) => {
    const { source, browserSource } = entries.find((entry) => entry.subpath === subpath);
    return browserSource ?? source;
  });
  return { ...built, name, bytesMax, added: built.gzip - sources.gzip };
}

/** Of the modules, the core has only the table of their metrics, because `stats()` lists every name. */
const FORBIDDEN_IN_CORE =
  /\/(v1|go)\/|^src\/((v1|cluster\/framing\/go-exchanges)\.ts|compressor\/.|transport\/(?!transport|address)|cipher\/secretbox|(testing|cli)\/|modules\/(?!metrics\.ts$))/;
/** Full members, gateways, and what a page need not load because the browser has it. */
const FORBIDDEN_IN_LEAF =
  /\/(v1|go)\/|^src\/(v1|cluster\/(framing\/go-exchanges|create-cluster|messaging\/short-path)|protocol\/(member|failure\/(probe|suspicion)|membership\/sync|delivery\/(short-path|loan))|transport\/(deadline|retry-kept)|wire\/native\/(frame|lone-frame|member-packets))\.ts|^src\/(gateway|protocol\/leaf-host|cipher|compressor|testing|cli|modules)\/|\.node\.ts$|node_modules\/(?!@noble\/hashes\/)/;
/** The same, except for the subscriptions of the client. */
const FORBIDDEN_IN_SINGLE = {
  test: (file) =>
    FORBIDDEN_IN_LEAF.test(file) && !/^src\/modules\/channel\/(port|senders|subscription)\.ts$/.test(file),
};
/** A client is no member, and needs none of their code. */
const FORBIDDEN_IN_CLIENT =
  /^src\/(cluster\/|protocol\/|gateway\/|streams\/|wire\/native\/packet-codec\.ts|modules\/(?!channel\/(port|senders|subscription)\.ts))|isomorphic-ws/;
const CLIENT = 'client in a page';
const CORE = 'core + msgpack + AES';
const LEAF = 'leaf in a page';
const wanted = [
  {
    name: CORE,
    files: ['src/index.ts', 'src/codec/msgpack.ts', 'src/cipher/aes-gcm.ts'],
    isomorphic: true,
    forbidden: FORBIDDEN_IN_CORE,
  },
  {
    name: LEAF,
    files: ['src/index.browser.ts', 'src/transport/websocket/websocket.browser.ts'],
    isomorphic: true,
    forbidden: FORBIDDEN_IN_LEAF,
  },
  {
    name: CLIENT,
    files: [`src/client/index.browser.ts#${CLIENT_IMPORTS['./client']}`],
    isomorphic: true,
    forbidden: FORBIDDEN_IN_CLIENT,
  },
  ...entries.flatMap(({ subpath, source, browserSource, isomorphic, needsWorkerd }) =>
    [source, browserSource].filter(Boolean).map((file) => ({
      name: subpath.replace('.', 'isogossip') + (file === browserSource ? ' in a browser' : ''),
      files: [file],
      isomorphic,
      needsWorkerd,
      forbidden: file === singleFile ? FORBIDDEN_IN_SINGLE : subpath === '.' ? FORBIDDEN_IN_CORE : undefined,
    })),
  ),
];

const rows = [];
for (const one of wanted) rows.push(await measure(one));

const number = (value) => value.toLocaleString('en-US').padStart(10);
console.log(
  `${'sources (bytes)'.padEnd(32)}${'minified'.padStart(10)}${'gzip'.padStart(10)}${'libraries'.padStart(11)}`,
);
for (const { name, minified, own, library, libraries } of rows) {
  console.log(
    `${name.padEnd(32)}${number(minified)}${number(own)} ${number(library)}  ${libraries.join(', ')}`.trimEnd(),
  );
}

const before = await sizesBefore();
console.log();
for (const { name, own, whole } of rows.filter(({ name }) => name === CORE || name === LEAF)) {
  const grown = before && own - before.sizes.get(name);
  const growth = before ? `, ${grown < 0 ? '' : '+'}${grown} since ${before.commit}` : '';
  console.log(`${name}: ${own} bytes${growth}; with its libraries ${whole}`);
}

const pages = await Promise.all(PAGES.map(measurePage));
const single = readFileSync(join(root, singleFile.replace(/^src(.*)ts$/, 'dist$1js')));
pages.push({ name: 'single file', minified: single.byteLength, gzip: gzipped(single), bytesMax: SINGLE_BYTES_MAX });

const problems = rows.flatMap(({ name, wrong }) => wrong.map((what) => `${name} ${what}`));
console.log(`\n${'built package (bytes)'.padEnd(32)}${['minified', 'gzip', 'limit'].map(number).join('')}`);
for (const { name, minified, gzip, bytesMax } of pages) {
  console.log(`${name.padEnd(32)}${[minified, gzip, bytesMax].map(number).join('')}`);
  if (gzip > bytesMax) problems.push(`the ${name} is ${gzip - bytesMax} bytes above ${bytesMax}`);
}
for (const { name, added = 0, imports = [] } of [...pages, ...(await Promise.all(OTHER_PAGES.map(measurePage)))]) {
  if (added > ADDED_BYTES_MAX) problems.push(`the chunks of build.mjs add ${added} bytes to the ${name}`);
  problems.push(...imports.map((path) => `the ${name} imports ${path}`));
}
for (const problem of problems) console.error(`FAILED ${problem}`);
process.exitCode = problems.length === 0 ? 0 : 1;

/** What the core and a leaf weighed at the last commit, or, when nothing has changed since, at the one before it. */
async function sizesBefore() {
  const git = (...args) => spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 28 });
  const revision = git('diff', '--quiet', 'HEAD', '--', 'src').status === 0 ? 'HEAD~1' : 'HEAD';
  const commit = git('rev-parse', '--short', revision);
  // A tarball, or a clone of one commit, has nothing to compare with.
  if (commit.status !== 0) return undefined;
  // Below the root, so that its imports find the libraries.
  const folder = await mkdtemp(join(root, 'dist.'));
  try {
    const archive = join(folder, 'src.tar');
    git('archive', '--output', archive, revision, 'src');
    spawnSync('tar', ['-xf', archive, '-C', folder]);
    // An entry has moved since then.
    if (wanted.slice(0, 2).some(({ files }) => files.some((file) => !existsSync(join(folder, file))))) return undefined;
    const sizes = new Map();
    for (const { name, files } of wanted.slice(0, 2)) sizes.set(name, (await bundle(files, true, false, folder)).gzip);
    return { commit: commit.stdout.trim(), sizes };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
