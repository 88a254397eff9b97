/** Two versions of the package in one process: today's, and the previous release, built from git history. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rename, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, test } from 'vitest';
import * as client from '../../../src/client/index.js';
import * as gateway from '../../../src/gateway/gateway.js';
import * as main from '../../../src/index.node.js';
import * as channels from '../../../src/modules/channel/index.js';
import * as election from '../../../src/modules/election/index.js';
import * as group from '../../../src/modules/group/index.js';
import * as lock from '../../../src/modules/lock/index.js';
import * as voterFile from '../../../src/modules/quorum/file.node.js';
import * as ring from '../../../src/modules/ring/index.js';
import * as schedule from '../../../src/modules/schedule/index.js';
import * as file from '../../../src/modules/store/file.node.js';
import * as store from '../../../src/modules/store/store.js';
import * as streams from '../../../src/modules/streams/index.js';
import * as server from '../../../src/server/server.node.js';
import * as socket from '../../../src/transport/socket/socket.node.js';
import * as listener from '../../../src/transport/websocket/listener.node.js';
import * as websocket from '../../../src/transport/websocket/websocket.js';
import { exclusively } from '../../../tools/exclusively.mjs';

/** The previous release, 0.10.0. Its programs, members and open tabs must keep working with today's. */
export const COMMIT = 'adfc424c';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Kept between runs, where `npm ci` removes it: a build takes seconds. */
const BUILT = join(ROOT, 'node_modules', '.cache', `isogossip-${COMMIT}`);

/** The entries that the tests use, by their names in the `exports` of `package.json`. */
const TODAY = {
  '.': main,
  './channels': channels,
  './client': client,
  './election': election,
  './gateway': gateway,
  './group': group,
  './lock': lock,
  './quorum/file': voterFile,
  './ring': ring,
  './schedule': schedule,
  './server': server,
  './store': store,
  './store/file': file,
  './streams': streams,
  './transport/socket': socket,
  './transport/websocket': websocket,
  './transport/websocket-listener': listener,
};

/** What one version offers. */
export type Version = typeof TODAY & { readonly name: 'today' | 'released' };

/** The version of this work tree. */
export const today: Version = { ...TODAY, name: 'today' };

const run = promisify(execFile);

/** Builds the release with its own script. */
async function build(): Promise<void> {
  const scratch = await mkdtemp(join(tmpdir(), 'isogossip-'));
  try {
    const archive = join(scratch, 'released.tar');
    await run('git', ['archive', `--output=${archive}`, COMMIT], { cwd: ROOT });
    // A relative path, because GNU tar takes a Windows drive letter for a host name.
    await run('tar', ['-xf', 'released.tar'], { cwd: scratch });
    await symlink(join(ROOT, 'node_modules'), join(scratch, 'node_modules'), 'junction');
    await run(process.execPath, ['build.mjs'], { cwd: scratch });
    const copy = `${BUILT}.${process.pid}`;
    await mkdir(copy, { recursive: true });
    await cp(join(scratch, 'dist'), join(copy, 'dist'), { recursive: true });
    await cp(join(scratch, 'package.json'), join(copy, 'package.json'));
    await rename(copy, BUILT);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

type Conditions = string | { node?: Conditions; default: Conditions };

/** The file that Node imports for an entry of `exports`. */
function fileOf(entry: Conditions): string {
  return typeof entry === 'string' ? entry : fileOf(entry.node ?? entry.default);
}

async function isInHistory(): Promise<boolean> {
  try {
    await run('git', ['cat-file', '-e', `${COMMIT}^{commit}`], { cwd: ROOT });
    return true;
  } catch {
    return false;
  }
}

/** @returns the release, or undefined if its commit is missing, as in a shallow clone. */
async function load(): Promise<Version | undefined> {
  if (!existsSync(BUILT)) {
    if (!(await isInHistory())) return undefined;
    await mkdir(dirname(BUILT), { recursive: true });
    await exclusively(`${BUILT}.lock`, async () => {
      if (!existsSync(BUILT)) await build();
    });
  }
  const { exports } = JSON.parse(await readFile(join(BUILT, 'package.json'), 'utf8'));
  const entries = Object.keys(TODAY).map(async (name) => {
    const path = join(BUILT, fileOf(exports[name]));
    return [name, await import(/* @vite-ignore */ pathToFileURL(path).href)] as const;
  });
  return { ...Object.fromEntries(await Promise.all(entries)), name: 'released' } as Version;
}

/** Declares tests with the previous release. They are skipped, with the reason, if git does not have it. */
export async function describeReleases(title: string, declare: (released: Version) => void): Promise<void> {
  const released = await load();
  if (!released) console.log(`skipped: the history of this repository does not have commit ${COMMIT}`);
  describe(`${title} (${COMMIT})`, () => {
    if (released) declare(released);
    else test('needs the git history', ({ skip }) => skip());
  });
}

/** The folder of the release's built package, or undefined for today's version. */
export function packageOf({ name }: Version): string | undefined {
  return name === 'released' ? BUILT : undefined;
}

/** The release and today's version in both orders, for `test.each`. A test's title takes the names with `$name`. */
export function bothWays(released: Version): [Version, Version][] {
  return [
    [released, today],
    [today, released],
  ];
}
