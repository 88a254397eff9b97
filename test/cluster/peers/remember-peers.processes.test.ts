/** `rememberPeers` with a file: a restarted member finds its cluster, and a bad file never prevents a start. */
import { mkdtemp, open as openFile, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, assert, beforeEach, test, vi } from 'vitest';
import type { Cluster } from '../../../src/cluster/cluster.js';
import type { ClusterOptions } from '../../../src/cluster/options.js';
import { peerFile } from '../../../src/cluster/peers/peer-file.node.js';
import { createCluster } from '../../../src/index.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { Harness, recorder } from '../../support/cluster-harness.js';

const open: Cluster[] = [];
let folder: string;
let path: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'peers-'));
  path = join(folder, 'made', 'peers.json');
});

afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
  await rm(folder, { recursive: true });
});

async function start(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const member = await createCluster({
    transport: socketTransport({ bind: '127.0.0.1:0' }),
    preset: 'local',
    ...options,
  });
  open.push(member);
  return member;
}

const soon = (check: () => unknown) => vi.waitFor(async () => assert.isOk(await check()), 10_000);

/** Starts a member with this file content. @returns the member and its logged warnings. */
async function startWith(content: string): Promise<{ member: Cluster; warnings: string[] }> {
  path = join(folder, 'peers.json');
  await writeFile(path, content);
  const warnings: string[] = [];
  const warn = (_message: string, fields?: Record<string, unknown>) => void warnings.push(String(fields?.reason));
  const member = await start({ rememberPeers: path, logger: { debug() {}, info() {}, warn, error() {} } });
  return { member, warnings };
}

test('a restarted member finds remembered peers beyond its seeds', async () => {
  const [a, b] = [await start(), await start()];
  await b.join(a.address);
  const c = await start({ rememberPeers: path, join: a.address });
  await soon(async () => (await readFile(path, 'utf8').catch(() => '')).includes(b.address));
  assert.deepEqual(await readdir(join(path, '..')), ['peers.json']);
  await c.leave();
  await a.leave();
  const again = await start({ rememberPeers: path });
  await soon(() => again.member(b.id)?.state === 'alive');
});

test.each([
  ['empty', '', /is empty/],
  ['damaged', '{"isogossip peers":1,"addresses":["127.0.0.1:1', /is damaged/],
])('a file that is %s is logged and rewritten', async (_what, content, reason) => {
  const { member, warnings } = await startWith(content);
  await soon(() => warnings.length > 0);
  assert.match(warnings[0] as string, reason);
  const other = await start();
  await member.join(other.address);
  await soon(async () => (await readFile(path, 'utf8')).includes(other.address));
});

test.each([
  ['of somebody else', 'PASSWORD=secret\n', /is not a file of remembered peers/],
  ['other JSON', '{"addresses":["127.0.0.1:2"]}', /is not a file of remembered peers/],
  ['commented', '// seeds\n{"isogossip peers":1}', /is damaged .*JSON.*not be changed/s],
  ['newer', '{"isogossip peers":2,"addresses":{"other":"form"}}', /has an unsupported version \(2, not 1\)/],
])('a file that is %s is logged and left unchanged', async (_what, content, reason) => {
  const { warnings } = await startWith(content);
  await soon(() => warnings.length > 0);
  assert.match(warnings[0] as string, reason);
  const memory = peerFile(path);
  await memory.load().catch(() => {});
  await memory.save(['127.0.0.1:1']);
  assert.equal(await readFile(path, 'utf8'), content);
});

const CONTENT = { 'isogossip peers': 1, addresses: ['10.0.0.1:8000', '10.0.0.2:8000'] };
const INDENTED = JSON.stringify(CONTENT, undefined, 2);

test.each([
  ['indentation and CRLF', `\r\n${INDENTED.replaceAll('\n', '\r\n')}`],
  ['a byte-order mark', `\ufeff${INDENTED}`],
  ['UTF-16LE', Buffer.from(`\ufeff${INDENTED}`, 'utf16le')],
  ['UTF-16BE', Buffer.from(`\ufeff${INDENTED}`, 'utf16le').swap16()],
  ['sorted keys', JSON.stringify(CONTENT, ['addresses', 'isogossip peers'])],
  ['addresses in one string', JSON.stringify({ ...CONTENT, addresses: ' 10.0.0.1:8000, 10.0.0.2:8000' })],
])('reads and updates a file saved with %s', async (_what, content) => {
  path = join(folder, 'peers.json');
  await writeFile(path, content);
  const memory = peerFile(path);
  assert.deepEqual(await memory.load(), CONTENT.addresses);
  await memory.save(['10.0.0.3:8000']);
  assert.equal(await readFile(path, 'utf8'), '{"isogossip peers":1,"addresses":[\n "10.0.0.3:8000"\n]}\n');
});

test('a full disk names the path and leaves no temporary file', async ({ onTestFinished }) => {
  path = join(folder, 'peers.json');
  // Node does not export the class of a file's handle.
  const handle = await openFile(new URL(import.meta.url));
  await handle.close();
  const write = vi.spyOn(Object.getPrototypeOf(handle), 'writeFile');
  onTestFinished(() => write.mockRestore());
  write.mockRejectedValueOnce(new Error('ENOSPC: no space left on device, write'));
  const error = await peerFile(path)
    .save(['127.0.0.1:1'])
    .catch((cause) => cause);
  assert.equal(error.message, `${path} cannot be written: ENOSPC: no space left on device, write`);
  assert.deepEqual(await readdir(folder), []);
});

test('a temporarily full disk is logged once and retried', async () => {
  const h = new Harness();
  const log = recorder();
  let fails = 3;
  let saved: readonly string[] = [];
  const memory = {
    load: async () => [],
    save: async (addresses: readonly string[]) => {
      if (fails-- > 0) throw new Error('the disk is full');
      saved = addresses;
    },
  };
  const [a, b] = await h.pair({ rememberPeers: memory, logger: log }, {});
  await h.until(() => saved.length > 0, 60_000);
  assert.deepEqual(saved, [b.address]);
  assert.equal(log.lines.filter((line) => line.startsWith('error')).length, 1);
  assert.deepEqual(log.fields[log.lines.indexOf('error: isogossip: could not save the remembered peers')], {
    reason: 'the disk is full',
  });
  await a.leave();
});

test('a folder or invalid addresses do not prevent a start', async () => {
  const member = await start({ rememberPeers: folder });
  const { member: other } = await startWith('{"isogossip peers":1,"addresses":["not an address",7,"","127.0.0.1:1"]}');
  assert.equal(await member.join(other.address), 1);
});
