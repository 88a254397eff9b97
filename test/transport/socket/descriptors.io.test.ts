/** A real process that has no file descriptors left. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { built } from '../../support/io/built.js';
import { needsPosix } from '../../support/posix.js';

const program = built(new URL('descriptors-member.ts', import.meta.url));

test('a member survives running out of file descriptors', { timeout: 30_000 }, async () => {
  needsPosix('ulimit');
  const args = ['-c', 'ulimit -n 128 && exec "$@"', 'sh', process.execPath, program];
  const { stdout } = await promisify(execFile)('sh', args, { timeout: 25_000 });
  expect(JSON.parse(stdout)).toEqual({ during: ['ERR_JOIN_FAILED', 'ERR_JOIN_FAILED'], after: 1 });
});
