/**
 * Advances an encrypted test cluster, and prints the number of state changes while all are healthy, and of live members
 * after a crash. The arguments are the size of the key, and `mocked` to enable mock timers before the library loads.
 */
import process from 'node:process';
import { mock } from 'node:test';
import type { Cluster } from '../../../src/index.js';

const [, , keyBytes, timers] = process.argv;
if (timers === 'mocked') mock.timers.enable();
const { createTestCluster } = await import('../../../src/testing/index.js');
// The version that the export condition `deno` selects.
const { aesGcm } = await import('../../../src/cipher/aes-gcm.js');

const key = new Uint8Array(Number(keyBytes));
const { members, advance, crash, close } = await createTestCluster(4, () => ({ cipher: aesGcm([key]) }));
const [watcher, crashing, leaving] = members as [Cluster, Cluster, Cluster];
let changes = 0;
for (const member of members) member.on('state', () => changes++);
await advance(30_000);
const changesWhileHealthy = changes;
await crash(crashing);
await Promise.all([leaving.leave(), advance(30_000)]);
const alive = watcher.members({ state: 'alive' }).length;
await close();
console.log(JSON.stringify({ changesWhileHealthy, alive }));
