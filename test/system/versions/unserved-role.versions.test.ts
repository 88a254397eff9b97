/** The command `doctor` and a mistyped tag, with members and commands of the release. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { Diagnosis } from '../../../src/modules/admin/types.js';
import { describeReleases, packageOf, today, type Version } from './versions.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Starts a worker and a caller of today's version, whose calls all fail. */
async function mistyped(workerVersion: Version, tag: string) {
  const start = async (version: Version, tags: string[], join: string[]) => {
    const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await version['.'].createCluster({ transport, tags, join, logger });
    onTestFinished(() => cluster.close());
    return cluster;
  };
  const worker = await start(workerVersion, [tag], []);
  const api = await start(today, [], [worker.address]);
  await Promise.all([api, worker].map((one) => one.waitFor({ members: 2 })));
  const group = today['./group'].createGroup(api, { tag: 'worker' });
  const price = today['.'].defineRequest('price');
  await Promise.allSettled(Array.from({ length: 10 }, () => group.requestAny(price)));

  return (version: Version, ...args: string[]) =>
    new Promise<{ code: unknown; stdout: string }>((resolve) => {
      const main = `${packageOf(version) ?? fileURLToPath(new URL('../../..', import.meta.url))}/dist/cli/main.js`;
      execFile(process.execPath, [main, ...args, '--join', worker.address], { env: {} }, (error, stdout) =>
        resolve({ code: error?.code ?? 0, stdout }),
      );
    });
}

test('doctor exits with 1, and prints a tag as text', { timeout: 60_000 }, async () => {
  const run = await mistyped(today, 'workers\u001b[2J\u009b\n\u202e');
  const { code, stdout } = await run(today, 'doctor');
  expect(code).toBe(1);
  expect(stdout).toMatch(/^role-unserved: .* the role "worker" .* the tags "workers.*"\n {2}fix: /m);
  expect(stdout.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\u202e]/u);
});

await describeReleases('a mistyped tag', (released) =>
  test('is found by the doctors of both versions', { timeout: 60_000 }, async () => {
    const run = await mistyped(released, 'workers');
    const doctor = async (version: Version) => {
      const { findings, checked }: Diagnosis = JSON.parse((await run(version, 'doctor', '--json')).stdout);
      // A busy host causes real stalls.
      return { checked, findings: findings.filter(({ code }) => code !== 'event-loop-stalled') };
    };
    const found = { code: 'role-unserved', message: expect.stringMatching(/the tags "workers"$/) };
    expect(await Promise.all([doctor(today), doctor(released)])).toMatchObject([
      { checked: 2, findings: [found] },
      { checked: 2, findings: [found] },
    ]);
  }),
);
