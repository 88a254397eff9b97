// @ts-check
/** Asks git what has changed. */
import { execFileSync } from 'node:child_process';

/**
 * The files that differ from a commit: committed, staged, unstaged, deleted and new. A moved file has both paths.
 * @param {string} cwd
 * @param {string} commit
 */
export function changedSince(cwd, commit) {
  const git = (/** @type {string[]} */ ...args) =>
    execFileSync('git', args, { cwd, encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean);
  const diff = ['diff', '-z', '--name-only', '--no-renames'];
  return [
    ...new Set([
      ...git(...diff, commit, '--'),
      ...git(...diff, '--cached', commit, '--'),
      ...git('ls-files', '-z', '--others', '--exclude-standard'),
    ]),
  ];
}
