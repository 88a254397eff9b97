import { chownSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fileBackend } from '../../src/backend/file.node.js';

const NOBODY = 65534;

test.runIf(process.getuid?.() === 0)("what root writes belongs to the replicas' user", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const cluster = join(directory, 'cluster-shop');
  mkdirSync(cluster);
  chownSync(cluster, NOBODY, NOBODY);
  const database = await fileBackend(directory).connect({ clusterName: 'shop' } as never);
  await database.register({ id: 'a', address: '127.0.0.1:1' }, 60_000);
  await database.write('locks', undefined, 'held');
  await database.appendLog('plans', Uint8Array.of(1));
  const owners = readdirSync(cluster, { recursive: true }).map((name) => statSync(join(cluster, `${name}`)).uid);
  expect(owners).toEqual(Array(7).fill(NOBODY));
});
