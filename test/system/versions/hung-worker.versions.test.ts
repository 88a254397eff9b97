/** The command `doctor` and a hung worker, with members and commands of the release. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import type { Diagnosis } from '../../../src/modules/admin/types.js';
import { describeReleases, packageOf, today, type Version } from './versions.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function start(version: Version, name: string, tag: string, join: string[]) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const options = { transport, tags: [tag], metadata: { name }, join, logger, requestTimeoutMs: 60_000 };
  const cluster = await version['.'].createCluster(options);
  onTestFinished(() => cluster.close());
  return cluster;
}

async function doctor(version: Version, join: string) {
  const main = `${packageOf(version) ?? fileURLToPath(new URL('../../..', import.meta.url))}/dist/cli/main.js`;
  const run = promisify(execFile)(process.execPath, [main, 'doctor', '--json', '--join', join], { env: {} });
  const { findings, checked, notes = [] }: Diagnosis = JSON.parse((await run.catch((error) => error)).stdout);
  // A busy host causes real stalls.
  return { checked, notes, findings: findings.filter(({ code }) => code !== 'event-loop-stalled') };
}

await describeReleases('a hung worker', (released) =>
  test('is named by the doctors of both versions', { timeout: 60_000 }, async () => {
    const worker = await start(released, 'stuck', 'worker', []);
    const api = await start(today, 'api-1', 'api', [worker.address]);
    await Promise.all([api, worker].map((one) => one.waitFor({ members: 2 })));
    worker.handle(released['.'].defineRequest(1000), () => new Promise(() => {}));
    const group = today['./group'].createGroup(api, { tag: 'worker' });
    const call = () => group.requestAny(today['.'].defineRequest(1000), null, { timeoutMs: 100 });
    await Promise.allSettled([call(), call()]);

    const note = expect.stringContaining(`role "worker" avoid "stuck" (${worker.address}, tag "worker")`);
    expect(await Promise.all([doctor(today, worker.address), doctor(released, api.address)])).toEqual([
      { checked: 2, findings: [], notes: [note] },
      { checked: 2, findings: [], notes: [note] },
    ]);
  }),
);
