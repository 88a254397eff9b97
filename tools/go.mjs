/**
 * Builds the Go programs of the tests and of the bench, each from the modules that Go itself resolves. Callers first
 * check that Go can fetch a module. If it cannot, they print `skipped: REASON` and continue.
 */
import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** The module of the tests' Go peers. It requires the Go library of gossip. */
export const GO_PEER = fileURLToPath(new URL('../test/system/interop/go-peer', import.meta.url));

/**
 * Says why a Go module cannot be built here: Go is not installed, or cannot get a module that go.mod requires. The answer takes less
 * than a second unless modules have to be downloaded.
 * @param {string} folder - the module's folder.
 * @returns {string | undefined} the reason, in Go's words; undefined when nothing is missing.
 * @throws {Error} when go.mod or go.sum themselves are wrong, which is a failure and no reason to skip.
 */
export function missingForGo(folder) {
  return whyNot(spawnSync('go', ['mod', 'download'], { cwd: folder, encoding: 'utf8' }));
}

/** @param {import('node:child_process').SpawnSyncReturns<string>} asked */
function whyNot(asked) {
  if (asked.error) return asked.error.code === 'ENOENT' ? 'Go is not installed' : asked.error.message;
  if (asked.status === 0) return undefined;
  if (/errors parsing go\.mod|checksum mismatch|malformed go\.sum/.test(asked.stderr)) throw new Error(asked.stderr);
  const [, said = asked.stderr] = /^go: (?!downloading )(.*)/m.exec(asked.stderr) ?? [];
  return said.replace(/reading \S+: /, '');
}

/**
 * Builds the Go peer with an older version of the Go library than its go.mod names, as Go itself gets it. The build tag `older` leaves
 * out the files that need the newest version.
 * @param {string} output - the program.
 * @param {string} version
 * @param {string} folder - for a copy of the Go peer; it must not be there.
 * @returns {string | undefined} why Go cannot get that version; undefined when the program is there.
 * @throws {Error} with what the compiler says.
 */
export function buildGoPeerWith(output, version, folder) {
  cpSync(GO_PEER, folder, { recursive: true });
  const wanted = `github.com/paularlott/gossip@${version}`;
  const missing = whyNot(spawnSync('go', ['get', wanted], { cwd: folder, encoding: 'utf8' }));
  if (missing === undefined) goBuild(output, ['-tags', 'older', '.'], folder);
  return missing;
}

/**
 * Builds packages that a module knows, `.` its own.
 * @param {string} output - a file, or with several packages a folder.
 * @param {readonly string[]} packages
 * @param {string} [folder] - the module's folder. Default: that of the Go peer.
 * @returns {void}
 * @throws {Error} with what the compiler says.
 */
export function goBuild(output, packages, folder = GO_PEER) {
  const build = spawnSync('go', ['build', '-mod=readonly', '-o', output, ...packages], {
    cwd: folder,
    encoding: 'utf8',
  });
  if (build.status !== 0) throw new Error(`go build of ${packages.join(' ')} failed:\n${build.stderr}`);
}
