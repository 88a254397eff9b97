// @ts-check
/** Which tests `npm run check` runs for a change. */
import { dirname } from 'node:path/posix';

/**
 * Each area has its folders, and the starts of its tests' paths in `test/`. A folder includes its subfolders, unless it
 * ends in `*`. An area leaves the slowest scenarios to CI, so that it takes only a few minutes.
 * @type {Record<string, [folders: string, tests: string]>}
 */
const TABLE = {
  base: ['src/* src/base/ test/support/', 'base/ metrics cluster/cluster cluster/contract protocol/trace'],
  plugins: ['src/codec/ src/cipher/ src/compressor/', 'codec/ cipher/ compressor/ cluster/framing/'],
  transport: ['src/transport/', 'transport/ cluster/contract'],
  wire: ['src/wire/', 'wire/ cluster/framing/ protocol/trace system/versions/formats'],
  protocol: ['src/protocol/*', 'protocol/'],
  broadcast: ['src/protocol/broadcast/', 'protocol/broadcast/ protocol/trace cluster/messaging/gap'],
  delivery: ['src/protocol/delivery/', 'protocol/delivery/ protocol/messages protocol/trace cluster/messaging/'],
  membership: [
    'src/protocol/membership/ src/protocol/failure/',
    'protocol/membership/ protocol/failure/ protocol/trace',
  ],
  leaves: ['src/protocol/leaf/ src/protocol/leaf-host/', 'protocol/leaf/ protocol/leaf-host/ gateway/leaf-'],
  go: ['src/protocol/go/ src/wire/v1/', 'protocol/go/ wire/v1/'],
  messages: ['src/messages/ src/protocol/requests/', 'messages/ cluster/messaging/ protocol/messages protocol/trace'],
  cluster: ['src/cluster/', 'cluster/ system/application/start-and-end'],
  streams: ['src/streams/ src/modules/streams/', 'modules/streams/ client/streams cluster/messaging/streams'],
  client: ['src/client/ src/subscriptions/', 'client/ subscriptions/ modules/channel/channels'],
  gateway: ['src/gateway/', 'gateway/ client/ cloudflare/'],
  cloudflare: ['src/cloudflare/', 'cloudflare/'],
  modules: [
    'src/modules/*',
    'metrics modules/first- modules/routed-call modules/recover-command modules/file- modules/store/file modules/quorum/file',
  ],
  admin: ['src/modules/admin/ src/dashboard/', 'modules/admin/ dashboard/'],
  channel: ['src/modules/channel/', 'modules/channel/ client/ cloudflare/'],
  group: ['src/modules/group/ src/modules/ring/', 'modules/group/ modules/ring/ modules/routed-call modules/arriving'],
  quorum: ['src/modules/quorum/', 'modules/quorum/ modules/election/ modules/lock/cluster modules/stored'],
  lock: ['src/modules/lock/ src/modules/election/', 'modules/lock/ modules/election/'],
  schedule: ['src/modules/schedule/', 'modules/schedule/'],
  store: ['src/modules/store/', 'modules/store/ modules/stored cluster/write-barrier cloudflare/storage'],
  backend: ['src/backend/ src/adapters/backend/', 'backend/ system/application/backend'],
  server: ['src/server/', 'server/'],
  react: ['src/adapters/react/', 'system/frameworks/react'],
  'socket.io': ['src/adapters/socket.io/', 'adapters/socket.io/ system/frameworks/socket.io.'],
  testing: ['src/testing/', 'testing/'],
  cli: ['src/cli/', 'cli/'],
  docs: ['docs/ README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md', 'system/docs/ system/types/'],
  examples: ['examples/ demo/', 'system/examples/ system/demo/'],
  tools: ['tools/ bench/', 'tools/'],
};

export const AREAS = Object.keys(TABLE);

const TEST_FILE = /\.(test|app|backend|browser|bundle|field|framework|live|monitoring|runtime)\.ts$/;

/** @param {string} file - a path from the root. */
export function areasOf(file) {
  const has = (/** @type {string} */ folder) =>
    folder.endsWith('*') ? `${dirname(file)}/*` === folder : file.startsWith(folder);
  return AREAS.filter((area) => TABLE[area]?.[0].split(' ').some(has));
}

/** @param {string} area */
export function testsOf(area) {
  return TABLE[area]?.[1].split(' ').map((start) => `test/${start}`) ?? [];
}

/**
 * The starts of the paths of the tests for a changed file. A test selects itself, and a helper its folder.
 * @param {string} file
 */
export function testsFor(file) {
  const areas = areasOf(file);
  if (areas.length > 0 || !file.startsWith('test/')) return areas.flatMap(testsOf);
  return [TEST_FILE.test(file) ? file : `${dirname(file)}/`];
}
