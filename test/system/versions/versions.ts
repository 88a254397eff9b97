/** Several versions of the package in one process: today's, and each release, built from git history. */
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

/** The releases without streams, named messages, channels, clients, rings, schedules and automatic voters. */
export const BEFORE_0_2 = ['6565b9f', '5be66b6'] as const;
/** Version 0.8.0 and later. Add each new release here. */
const SINCE_0_8 = ['e5d1cadc'] as const;
/** Version 0.7.0 and later. */
const SINCE_0_7 = ['de40a978', ...SINCE_0_8] as const;
/** Version 0.5.0 and later. */
export const SINCE_0_5 = ['a3e44640', '2bd43e00', ...SINCE_0_7] as const;
/** Version 0.4.0 and later. */
export const SINCE_0_4 = ['39f1671c', ...SINCE_0_5] as const;
/** Version 0.2.0 and later. */
export const SINCE_0_2 = ['f7286fc', '48d913d', ...SINCE_0_4] as const;
/** The commits whose programs, members and stored files must keep working with today's. */
const RELEASES = [...BEFORE_0_2, ...SINCE_0_2] as const;
type Commit = (typeof RELEASES)[number];

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Kept between runs, where `npm ci` removes it: a build takes seconds. */
const keptAt = (commit: Commit) => join(ROOT, 'node_modules', '.cache', `isogossip-${commit}`);

/** The entries that the tests use, by their names in the `exports` of `package.json`. A release may lack some. */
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
export type Version = typeof TODAY & { readonly name: 'today' | 'released'; readonly commit?: Commit };

/** The version of this work tree. */
export const today: Version = { ...TODAY, name: 'today' };

const run = promisify(execFile);

/** Builds a release with its own script. */
async function build(commit: Commit): Promise<void> {
  const scratch = await mkdtemp(join(tmpdir(), 'isogossip-'));
  try {
    const archive = join(scratch, 'released.tar');
    await run('git', ['archive', `--output=${archive}`, commit], { cwd: ROOT });
    // A relative path, because GNU tar takes a Windows drive letter for a host name.
    await run('tar', ['-xf', 'released.tar'], { cwd: scratch });
    await symlink(join(ROOT, 'node_modules'), join(scratch, 'node_modules'), 'junction');
    await run(process.execPath, ['build.mjs'], { cwd: scratch });
    const copy = `${keptAt(commit)}.${process.pid}`;
    await mkdir(copy, { recursive: true });
    await cp(join(scratch, 'dist'), join(copy, 'dist'), { recursive: true });
    await cp(join(scratch, 'package.json'), join(copy, 'package.json'));
    await rename(copy, keptAt(commit));
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

type Conditions = string | { node?: Conditions; default: Conditions };

/** The file that Node imports for an entry of `exports`. */
function fileOf(entry: Conditions): string {
  return typeof entry === 'string' ? entry : fileOf(entry.node ?? entry.default);
}

async function isInHistory(commit: Commit): Promise<boolean> {
  try {
    await run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT });
    return true;
  } catch {
    return false;
  }
}

/** @returns a release, or undefined if its commit is missing, as in a shallow clone. */
async function load(commit: Commit): Promise<Version | undefined> {
  if (!existsSync(keptAt(commit))) {
    if (!(await isInHistory(commit))) return undefined;
    await mkdir(dirname(keptAt(commit)), { recursive: true });
    await exclusively(`${keptAt(commit)}.lock`, async () => {
      if (!existsSync(keptAt(commit))) await build(commit);
    });
  }
  const { exports } = JSON.parse(await readFile(join(keptAt(commit), 'package.json'), 'utf8'));
  const names = Object.keys(TODAY).filter((name) => name in exports);
  const entries = names.map(async (name) => {
    const path = join(keptAt(commit), fileOf(exports[name]));
    return [name, await import(/* @vite-ignore */ pathToFileURL(path).href)] as const;
  });
  return { ...Object.fromEntries(await Promise.all(entries)), name: 'released', commit } as Version;
}

/** With `VERSIONS=ends`, as in CI, only the oldest and the newest release run. A list with neither keeps its last. */
function selected(commits: readonly Commit[]): readonly Commit[] {
  if (process.env.VERSIONS !== 'ends') return commits;
  const ends = commits.filter((commit) => commit === RELEASES[0] || commit === RELEASES.at(-1));
  return ends.length > 0 ? ends : commits.slice(-1);
}

/** Declares the same tests once for each release. A release that git does not have is skipped, with the reason. */
export async function describeReleases(
  title: string,
  declare: (released: Version) => void,
  commits: readonly Commit[] = RELEASES,
): Promise<void> {
  for (const commit of selected(commits)) describeRelease(title, commit, await load(commit), declare);
}

/** Like {@link describeReleases}, for tests that need only a release's source. It builds nothing. */
export async function describeCommits(title: string, declare: (commit: Commit) => void): Promise<void> {
  for (const commit of selected(RELEASES)) {
    describeRelease(title, commit, (await isInHistory(commit)) ? commit : undefined, declare);
  }
}

function describeRelease<T>(title: string, commit: Commit, released: T | undefined, declare: (one: T) => void): void {
  if (!released) console.log(`skipped: the history of this repository does not have commit ${commit}`);
  describe(`${title} (${commit})`, () => {
    if (released) declare(released);
    else test('needs the git history', ({ skip }) => skip());
  });
}

/** The folder of a release's built package. */
export function packageOf({ commit }: Version): string | undefined {
  return commit && keptAt(commit);
}

/** Whether a version is one of {@link BEFORE_0_2}. */
export function isEarly({ commit }: Version): boolean {
  return BEFORE_0_2.some((early) => early === commit);
}

/** Whether a version is 0.2.0. */
export function is02({ commit }: Version): boolean {
  return commit === 'f7286fc';
}

/** Whether a version is 0.7.0 or later. */
export function isSince07({ commit }: Version): boolean {
  return commit === undefined || SINCE_0_7.some((one) => one === commit);
}

/** Whether a version is 0.8.0 or later. */
export function isSince08({ commit }: Version): boolean {
  return commit === undefined || SINCE_0_8.some((one) => one === commit);
}

/** A release and today's version in both orders, for `test.each`. A test's title takes the names with `$name`. */
export function bothWays(released: Version): [Version, Version][] {
  return [
    [released, today],
    [today, released],
  ];
}
