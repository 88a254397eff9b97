import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type StartClusterOptions, startCluster, startServer } from '../../src/server/server.node.js';
import { code } from '../support/cluster-harness.js';
// These are loaded on demand, which would count toward a test's timeout.
import '../../src/index.node.js';
import '../../src/server/start-server.node.js';

const key = 'ab'.repeat(32);
const cipherOf = (byte: number) => aesGcm([new Uint8Array(32).fill(byte)]);

/** @returns the warnings about ignored options. */
async function startTwice(first: StartClusterOptions, second: StartClusterOptions): Promise<string[]> {
  const warnings: string[] = [];
  const start = (options: StartClusterOptions) =>
    startCluster({ env: {}, ...options, logger: { warn: (line) => void warnings.push(line) } });
  const cluster = await start(first);
  onTestFinished(() => cluster.close());
  expect(await start(second)).toBe(cluster);
  return warnings.filter((line) => line.includes('ignored'));
}

const CHANGES: [string, StartClusterOptions, StartClusterOptions][] = [
  ['metadata', { metadata: { name: 'Ben' } }, { metadata: { name: 'Cyd' } }],
  ['env', {}, { env: { ISOGOSSIP_KEY: key } }],
  ['tags', {}, { tags: ['api'] }],
  ['key', { key }, { key: 'cd'.repeat(32) }],
  ['cipher', {}, { cipher: cipherOf(1) }],
  ['cipher', { cipher: cipherOf(1) }, { cipher: cipherOf(2) }],
  ['acceptVersion', {}, { acceptVersion: () => false }],
];

test.each(CHANGES)('a second call with another %s throws', async (name, first, second) => {
  const setup = vi.fn();
  await expect(startTwice(first, { ...second, setup })).rejects.toThrow(
    code('ERR_OPTION', new RegExp(`options ${name};`)),
  );
  expect(setup).not.toHaveBeenCalled();
  expect((await startCluster()).status).toBe('connected');
});

test.each(CHANGES)('a hot reload warns that it ignores %s', async (name, first, second) => {
  vi.stubEnv('NODE_ENV', 'development');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await startTwice(first, second)).toEqual([expect.stringContaining(`ignored the options ${name};`)]);
});

test('a second call may have other functions', async () => {
  const first = { key, backend: () => '', acceptVersion: () => true };
  expect(await startTwice(first, { key, backend: () => undefined, acceptVersion: () => false })).toEqual([]);
});

test('a second call may have the rotated key', async () => {
  const cipher = cipherOf(1);
  const cluster = await startCluster({ env: {}, cipher });
  onTestFinished(() => cluster.close());
  cipher.keyring.replace?.([new Uint8Array(32).fill(2)]);
  expect(await startCluster({ env: {}, cipher: cipherOf(2) })).toBe(cluster);
});

test('a refused second startServer keeps the gateway', async () => {
  const server = await startServer({ env: {}, tags: ['a'] });
  onTestFinished(() => server.close());
  const { gateway } = server;
  await expect(startServer({ env: {}, tags: ['b'] })).rejects.toThrow(/options tags;/);
  expect((await startServer()).gateway).toBe(gateway);
});

test('a second call with equal options returns the member', async () => {
  const created = () => ({
    cipher: cipherOf(1),
    signal: new AbortController().signal,
    backend: () => undefined,
    acceptVersion: () => true,
    setup() {},
  });
  const [first, second] = [{ metadata: { a: 1, b: 2 } }, { metadata: { b: 2, a: 1 } }];
  expect(await startTwice({ ...created(), ...first }, { ...created(), ...second })).toEqual([]);
});

test('a server takes sessionTtlMs from its first call', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const warnings: string[] = [];
  const options = { env: {}, backend: `file:${folder}`, logger: { warn: (line: string) => void warnings.push(line) } };
  await expect(startServer({ ...options, sessionTtlMs: 15 })).rejects.toThrow(/sessionTtlMs is 15; it must be/);
  const server = await startServer({ ...options, sessionTtlMs: 1000 });
  onTestFinished(() => server.close());
  const startMs = performance.now();
  await new Promise((resolve) => server.whileLeader('main', resolve));
  // A new record stays closed for one session.
  expect(performance.now() - startMs).toBeLessThan(14_000);
  await startServer({ ...options, sessionTtlMs: 2000 });
  expect(warnings.filter((line) => line.includes('ignored'))).toEqual([expect.stringContaining('sessionTtlMs')]);
});
