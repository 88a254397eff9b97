/** How `npm run release` and `npm run lint` treat a command that fails or hangs. */
import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';

vi.setConfig({ testTimeout: 60_000 });

/** It ignores SIGTERM, and outlasts the limit of `check` below. */
const HANG = 'trap "" TERM; echo waiting; exec sleep 60';

let cwd: string;
beforeEach(async () => {
  cwd = await mkdtemp(join(tmpdir(), 'isogossip-'));
});
afterEach(() => rm(cwd, { recursive: true }));

function check(script: string, shell = 'sh') {
  const program = `
    import { check } from './tools/checks.mjs';
    console.log(await check('job', ${JSON.stringify([shell, '-c', script])}, ${JSON.stringify({ cwd, timeoutMs: 3000 })}));`;
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { timeout: 40_000 });
  return {
    status,
    lines: `${stdout}`
      .trim()
      .split('\n')
      .map((line) => line.replace(/ +[\d.]+ s$/, '').trim()),
  };
}

const REPORT = ['| waiting', '| did not end within 3000 ms'];

test('a command that hangs once is reported and repeated', () => {
  expect(check(`test -e ran && exit; touch ran; ${HANG}`)).toEqual({
    status: 0,
    lines: ['KILLED job', ...REPORT, 'ok     job, again', 'true'],
  });
});

test('a command that hangs twice fails the check', () => {
  expect(check(HANG)).toEqual({
    status: 1,
    lines: ['KILLED job', ...REPORT, 'KILLED job, again', ...REPORT, 'false'],
  });
});

test('a command that fails is not repeated', () => {
  expect(check('printf broken; exit 3')).toEqual({ status: 1, lines: ['FAILED job', '| broken', 'false'] });
});

test('a missing program is reported by its name', () => {
  expect(check('', 'no-such-shell')).toEqual({
    status: 1,
    lines: ['FAILED job', '| spawn no-such-shell ENOENT', 'false'],
  });
});
