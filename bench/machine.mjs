// What a report says of the machine that has made it, and of the code that it has measured.
import { spawnSync } from 'node:child_process';
import { cpus } from 'node:os';

/** Outside a git checkout, the output is empty. */
const git = (...args) =>
  spawnSync('git', args, { cwd: new URL('..', import.meta.url), encoding: 'utf8' }).stdout?.trim();

/** The measured commit. As in `git describe`, `-dirty` marks uncommitted changes, here only those of src/. */
function commit() {
  const name = git('rev-parse', '--short=8', 'HEAD');
  return git('status', '--porcelain', 'src') ? `${name}-dirty` : name;
}

export function machine() {
  return {
    cores: cpus().length,
    cpu: cpus()[0]?.model,
    arch: process.arch,
    platform: process.platform,
    node: process.version,
    commit: commit(),
    // Changes with each commit that touches src/.
    source: git('rev-parse', '--short=12', 'HEAD:src'),
  };
}
