import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { readArgs } from '../../src/cli/args.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { findMistakes } from '../../src/server/mistakes.node.js';
import { type StartClusterOptions, startCluster } from '../../src/server/server.node.js';
import { freePort } from '../support/io/free-port.js';

const KEY = 'ab'.repeat(32);
const OTHER_KEY = 'cd'.repeat(32);
const bind = '127.0.0.1:0';
const started: Cluster[] = [];

async function start(options: StartClusterOptions = {}) {
  const cluster = await startCluster({ env: {}, ...options });
  started.push(cluster);
  return cluster;
}

function keyFile(text: string) {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'key'), text);
  return join(folder, 'key');
}

afterEach(async () => {
  await Promise.all(started.splice(0).map((cluster) => cluster.close()));
  vi.restoreAllMocks();
});

describe('configuration', () => {
  test('starts a single member on loopback by default', async () => {
    const cluster = await start();
    expect(cluster.address).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(cluster.health().ready).toBe(true);
  });

  test('joins with variables that have quotes and line endings', async () => {
    const first = await start({ bind, key: KEY, clusterName: 'shop' });
    const env = {
      ISOGOSSIP_JOIN: ` "${first.address}"\r`,
      ISOGOSSIP_KEY_FILE: keyFile(`\ufeff${KEY}\r\n`),
      ISOGOSSIP_CLUSTER_NAME: "'shop'",
      ISOGOSSIP_ADVERTISE: '',
    };
    expect(await (await start({ env })).waitFor({ members: 2 })).toHaveLength(2);
  });

  test('lets options override the variables', async () => {
    const env = { ISOGOSSIP_KEY: 'wrong', ISOGOSSIP_BIND: 'not an address', ISOGOSSIP_CLUSTER_NAME: 'other' };
    const first = await start({ bind, key: KEY, clusterName: 'shop' });
    const second = await start({ env, bind, key: KEY, clusterName: 'shop' });
    expect(await second.join(first.address)).toBe(1);
  });

  test('logs a warning when a peer has another key', async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
    const first = await start({ bind, key: KEY });
    await start({ bind, key: OTHER_KEY, join: first.address });
    await vi.waitFor(() => expect(printed.mock.calls.join()).toMatch(/warn: isogossip: .*key/));
    expect(first.members()).toHaveLength(1);
  });

  test('reloads the key file when it changes', async () => {
    const file = keyFile(KEY);
    const first = await start({ bind, keyFile: file });
    writeFileSync(file, `${OTHER_KEY}\n${KEY}`);
    await vi.waitFor(() => expect(first.shell.options.cipher?.keyring.size).toBe(2), 10_000);
  });

  test.each([':0', '0.0.0.0:0', '[::]:0', '127.0.0.1.example:0'])('refuses to bind %s without a key', async (open) => {
    await expect(start({ env: { ISOGOSSIP_BIND: open } })).rejects.toThrow(/ISOGOSSIP_KEY.*allowUnencrypted/);
  });

  test.each([
    [{ ISOGOSSIP_KEY: '' }, /^ISOGOSSIP_KEY: there is no key/],
    [{ ISOGOSSIP_KEY: KEY, ISOGOSSIP_KEY_FILE: 'key' }, /both set/],
    [{ ISOGOSSIP_KEY_FILE: 'missing' }, /^ISOGOSSIP_KEY_FILE missing: it cannot be read/],
    [{ ISOGOSSIP_KEY: '/run/secrets/key' }, /^ISOGOSSIP_KEY: .*set ISOGOSSIP_KEY_FILE/],
    [{ ISOGOSSIP_ADVERTISE: '0.0.0.0:8000' }, /^ISOGOSSIP_ADVERTISE: /],
    [{ ISOGOSSIP_BIND: '127.0.0.1', ISOGOSSIP_ADVERTISE: '127.0.0.1:$(PORT)' }, /^ISOGOSSIP_ADVERTISE: /],
    [{ ISOGOSSIP_BIND: 'localhost:http' }, /^ISOGOSSIP_BIND: /],
    [{ ISOGOSSIP_JOIN: 'localhost:1,localhost:99999' }, /^ISOGOSSIP_JOIN: /],
  ])('names the variable in the error for %j', async (env, message) => {
    await expect(start({ env })).rejects.toThrow(message);
  });

  test('keeps a key out of the error about a key file', async () => {
    const error = await start({ env: { ISOGOSSIP_KEY_FILE: KEY } }).catch((thrown) => thrown);
    expect(error.message).toMatch(/^ISOGOSSIP_KEY_FILE: it looks like a key/);
    expect(inspect(error)).not.toContain(KEY);
  });

  test.each([',', ', ', '\\n', '\n'])('reads several keys separated by %j', async (separator) => {
    const cluster = await start({ env: { ISOGOSSIP_KEY: KEY + separator + OTHER_KEY } });
    expect(cluster.stats().keys).toBe(2);
  });

  test('joins seeds that are quoted one by one', async () => {
    const [a, b] = await Promise.all([start({ bind }), start({ bind })]);
    const cluster = await start({ env: { ISOGOSSIP_JOIN: `"${a.address}", "${b.address}"` } });
    expect(await cluster.waitFor({ members: 3 })).toHaveLength(3);
  });

  test('warns about unknown variables, except those from Kubernetes', async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
    const kubernetes = { ISOGOSSIP_SERVICE_HOST: 'a', ISOGOSSIP_PORT: 'tcp://a:1', ISOGOSSIP_PORT_1_TCP_ADDR: 'a' };
    await start({ env: { ...kubernetes, ISOGOSSIP_KEYFILE: 'secret', ISOGOSSIP_SEEDS: 'secret', ISOGOSSIP_JOIN: '' } });
    expect(printed.mock.calls).toEqual([
      [expect.stringMatching(/ignoring ISOGOSSIP_KEYFILE, ISOGOSSIP_SEEDS; .*ISOGOSSIP_JOIN.*ISOGOSSIP_KEY_FILE/)],
    ]);
    expect(printed.mock.calls.join()).not.toContain('secret');
  });

  test.each([
    [{ join: 'shop:8000' }, 1],
    [{ join: 'localhost:8000,10.0.0.7' }, 1],
    [{ join: 'srv+_shop._tcp.example' }, 1],
    [{ join: 'localhost:8000, 127.0.0.1, [::1]:8000, :8000' }, 0],
    [{ join: 'shop:8000', bind: ':8000' }, 0],
    [{}, 0],
  ])('warns if only the seeds are beyond loopback: %j', (settings, count) => {
    expect(findMistakes(settings, {})).toEqual(Array(count).fill(expect.stringContaining('set ISOGOSSIP_BIND')));
  });

  test('advises ws:// seeds only together with startServer', () => {
    expect(findMistakes({ join: 'shop:8000' }, {})).toEqual([expect.stringContaining('use startServer with ws://')]);
  });

  test('warns if a member of a backend advertises without binding', async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
    const env = { ISOGOSSIP_BACKEND: `file:${keyFile('')}.d`, ISOGOSSIP_ADVERTISE: '127.0.0.2' };
    await (await start({ env, bind })).close();
    expect(printed.mock.calls).toEqual([]);
    await (await start({ env })).close();
    expect(printed.mock.calls).toEqual([[expect.stringContaining('set ISOGOSSIP_BIND')]]);
  });

  test('starts if Deno forbids reading only the backend variable', async () => {
    const forbidding = (name: string) =>
      Object.defineProperty({}, name, { get: () => expect.unreachable(`no access to ${name}`) });
    expect((await start({ env: forbidding('ISOGOSSIP_BACKEND') })).status).toBe('connected');
    await expect(start({ env: forbidding('ISOGOSSIP_JOIN') })).rejects.toThrow(/no access/);
  });

  test('suggests the option that a misspelled one means', async () => {
    await expect(start({ keyfile: 'key' } as StartClusterOptions)).rejects.toThrow(/did you mean keyFile/);
  });

  test('the CLI reads the same variables, and flags win', () => {
    const file = keyFile(KEY);
    const env = {
      ISOGOSSIP_JOIN: 'a:1, b:2',
      ISOGOSSIP_BIND: ':7946',
      ISOGOSSIP_ADVERTISE: 'c:3',
      ISOGOSSIP_CLUSTER_NAME: 'shop',
      ISOGOSSIP_KEY_FILE: file,
    };
    const expected = { join: ['a:1', 'b:2'], bind: ':7946', advertise: 'c:3', clusterName: 'shop', keyFile: file };
    expect(readArgs(['member'], env)).toMatchObject({ ...expected, cipher: 'aes-gcm' });
    const flagged = readArgs(['member', '--join', 'd:4', '--key', OTHER_KEY], env);
    expect(flagged).toMatchObject({ join: ['d:4'], keys: [new Uint8Array(32).fill(0xcd)] });
    expect(flagged).not.toHaveProperty('keyFile');
  });
});

describe('a call without options', () => {
  beforeEach(() => void Reflect.deleteProperty(globalThis, Symbol.for('isogossip.members')));

  test('returns the member that was started with options', async () => {
    const starting = start({ bind: `127.0.0.1:${await freePort()}`, clusterName: 'shop' });
    const found = await startCluster();
    started.push(found);
    expect(found.id).toBe((await starting).id);
  });

  test('returns the member inside its own setup', async () => {
    let inner: Cluster | undefined;
    const outer = await start({ setup: async () => (inner = await startCluster()) });
    expect(inner).toBe(outer);
  });

  test('starts no member while that one is leaving', async () => {
    const first = await start({ clusterName: 'shop' });
    const [slow, hasStarted] = [defineRequest('slow'), vi.fn()];
    first.handle(slow, ({ signal }) => new Promise((resolve) => hasStarted(signal.addEventListener('abort', resolve))));
    const caller = await start({ bind, join: first.address, clusterName: 'shop' });
    await caller.waitFor({ members: 2 });
    caller.request(first.id, slow, null).catch(() => {});
    await vi.waitFor(() => expect(hasStarted).toHaveBeenCalled());
    void first.leave();
    const found = await startCluster();
    started.push(found);
    expect(found.id).toBe(first.id);
  });

  test('replaces its own closed member, and not with another', async () => {
    const first = await start();
    const other = await start({ clusterName: 'other' });
    await first.close();
    const second = await startCluster();
    started.push(second);
    expect([first.id, other.id]).not.toContain(second.id);
  });
});

describe('hot reload', () => {
  test('returns the running member to a reloaded module', async () => {
    const env = { ISOGOSSIP_BIND: `127.0.0.1:${await freePort()}` };
    const [first, concurrent] = await Promise.all([start({ env }), start({ env })]);
    vi.resetModules();
    const reloaded = await import('../../src/server/server.node.js');
    expect(concurrent).toBe(first);
    expect(await reloaded.startCluster({ env })).toBe(first);
  });

  test('replaces request handlers from before the reload', async () => {
    const version = defineRequest<null, number>('version');
    const first = await start();
    first.handle(version, () => 1);
    expect(() => first.handle(version, () => 0)).toThrow(/already has a handler/);
    (await start()).handle(version, () => 2);
    const caller = await start({ join: first.address });
    await caller.waitFor({ members: 2 });
    expect(await caller.request(first.id, version, null)).toBe(2);
  });

  test('undoes the previous setup before the next one', async () => {
    const chat = defineMessage('chat');
    const calls: number[] = [];
    const load = (edit: number) => start({ setup: (cluster) => cluster.on(chat, () => calls.push(edit)) });
    await load(1);
    const sender = await start({ join: (await load(2)).address });
    await sender.waitFor({ members: 2 });
    await sender.broadcast(chat, null);
    await vi.waitFor(() => expect(calls).toEqual([2]));
  });

  test('starts a new member after the old one left', async () => {
    const fixed = { bind: `127.0.0.1:${await freePort()}` };
    const first = await start(fixed);
    void first.leave();
    expect((await start(fixed)).id).not.toBe(first.id);
  });

  test('frees the port when the first setup throws', async () => {
    const fixed = { bind: `127.0.0.1:${await freePort()}` };
    await expect(start({ ...fixed, setup: () => Promise.reject(new Error('mistake')) })).rejects.toThrow('mistake');
    expect((await start(fixed)).address).toBe(fixed.bind);
  });

  test('starts a new member for each explicit port 0', async () => {
    expect(await start({ bind })).not.toBe(await start({ bind }));
  });
});
