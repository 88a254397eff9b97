/** The operator's commands as processes: their output, their exit status, and their questions. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type Cluster, type ClusterOptions, createCluster, defineRequest } from '../../src/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';

const MAIN = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));
const KEY = '11'.repeat(32);

const running: Cluster[] = [];
afterEach(() => Promise.all(running.splice(0).map((one) => one.close())));

async function start(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const transport = socketTransport({ bind: '127.0.0.1:0' });
  const cipher = aesGcm([Buffer.from(KEY, 'hex')]);
  const cluster = await createCluster({ transport, cipher, join: running[0]?.address ?? [], ...options });
  running.push(cluster);
  await Promise.all(running.map((one) => one.waitFor({ members: running.length })));
  return cluster;
}

/** The variables of a pod: the join address has no port, and the port to bind is in use. */
function variables(): Record<string, string> {
  const bind = running[0]?.address;
  return { ISOGOSSIP_KEY: KEY, ...(bind && { ISOGOSSIP_JOIN: '127.0.0.1', ISOGOSSIP_BIND: bind }) };
}

function run(args: string[], input = ''): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [MAIN, ...args], { env: variables() }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
    child.stdin?.on('error', () => {}).end(input);
  });
}

test('members filters, and prints no control characters', async () => {
  const text = 'a\u001b[2J\u009b\u202e\nb';
  await start();
  const web = await start({ tags: ['web', text], metadata: { [text]: text }, applicationVersion: text });
  const [table, json] = await Promise.all([
    run(['members']),
    run(['members', '--tag', 'web, web', '--state', 'alive,suspect', '--json']),
  ]);
  expect(table.stdout.trimEnd().split('\n')).toHaveLength(3);
  expect(JSON.parse(json.stdout)).toMatchObject([{ id: web.id, version: text, metadata: { [text]: text } }]);
  expect((table.stdout + json.stdout).replaceAll('\n', '')).not.toMatch(/[\p{Cc}\u202e]/u);
});

test('members --watch prints the list again after a leave', async () => {
  await start();
  const visitor = await start();
  const child = spawn(process.execPath, [MAIN, 'members', '--watch', '--json', '--state', 'left'], {
    env: variables(),
  });
  const closed = once(child, 'close');
  try {
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    expect((await lines.next()).value).toBe('[]');
    await visitor.leave();
    expect(JSON.parse((await lines.next()).value as string)).toMatchObject([{ id: visitor.id, state: 'left' }]);
  } finally {
    child.kill();
    await closed;
  }
});

test('status shows the leader, the held lock and the store', async () => {
  const member = await start({ tags: ['api'] });
  const locks = await createLocks(member, { voters: { tag: 'api', expect: 1 }, leaseMs: 500 });
  await (await createStore(member)).set('a', 1);
  await locks.acquire('nightly', { timeoutMs: 15_000 });
  const { code, stdout } = await run(['status']);
  expect(code).toBe(0);
  expect(stdout).toMatch(
    new RegExp(`locks +locks +${member.address}[^]*nightly +locks +${member.address}[^]*default +1 `),
  );
});

test('recover explains the risk and changes nothing without a yes', async () => {
  const members = [await start({ tags: ['api'] }), await start({ tags: ['api'] })];
  const options = { name: 'jobs', voters: { tag: 'api', expect: 2 }, leaseMs: 500 };
  const elections = await Promise.all(members.map((one) => createElection(one, options)));
  await vi.waitUntil(() => elections.some((one) => one.isLeader()), { timeout: 15_000 });
  await members[1]?.close();
  await vi.waitUntil(() => members[0]?.health().reasons.join().includes('isogossip recover'), { timeout: 15_000 });
  expect(members[0]?.health().reasons.join()).toContain('"isogossip recover jobs"');
  const { code, stderr } = await run(['recover', 'jobs'], 'n\n');
  expect(code).toBe(1);
  expect(stderr).toMatch(new RegExp(`${members[1]?.id}[^]*two leaders[^]*nothing was changed`));
  expect(elections[0]?.isLeader()).toBe(false);
});

test('exits with one line that names the cause', async () => {
  const { address } = await start();
  const [wrongKey, noId] = await Promise.all([run(['status', '--key', '22'.repeat(32)]), run(['forget'])]);
  expect(wrongKey).toEqual({ code: 1, stdout: '', stderr: expect.stringMatching(/^isogossip status: wrong key.*\n$/) });
  expect(noId).toMatchObject({ code: 2, stderr: expect.stringMatching(/ID is missing/) });
  await running.pop()?.close();
  const [closed, noJoin] = await Promise.all([run(['doctor', '--join', address]), run(['keys'])]);
  expect(closed).toMatchObject({ code: 1, stderr: expect.stringMatching(`nothing listens at ${address}`) });
  expect(noJoin).toMatchObject({ code: 2, stderr: expect.stringMatching(/pass --join/) });
});

test('status prints a shared note once, and few of many locks', async () => {
  const members = [await start({ tags: ['api'] }), await start({ tags: ['api'] })] as const;
  const [locks] = await Promise.all([
    createLocks(members[0], { voters: [members[0].address], leaseMs: 500 }),
    ...members.map((one) => createElection(one, { name: 'jobs', voters: { tag: 'api', expect: 3 } })),
  ]);
  await Promise.all(Array.from({ length: 52 }, (_, n) => locks.acquire(`job/${n}`, { timeoutMs: 15_000 })));
  const waits = (one: Cluster) => one.health().reasons.join().includes('only 2 of the 3');
  await vi.waitUntil(() => members.every(waits), { timeout: 15_000 });
  const { stdout } = await run(['status']);
  expect(stdout.match(/only 2 of the 3/g)).toHaveLength(1);
  expect(stdout.match(/^job\//gm)).toHaveLength(50);
  expect(stdout).toContain('and 2 more');
});

test('forget takes several ids, and continues after a refusal', async () => {
  const [alive, ...dead] = [await start(), await start(), await start()] as const;
  await Promise.all(dead.map((one) => one.close()));
  await vi.waitUntil(() => dead.every(({ id }) => alive.member(id)?.state === 'dead'), { timeout: 15_000 });
  const { code, stderr } = await run(['forget', dead[0].id, alive.id, dead[1].id]);
  expect(code).toBe(1);
  expect(stderr).toContain(`${alive.id} is alive`);
  expect(dead.map(({ id }) => alive.member(id))).toEqual([undefined, undefined]);
});

test('member --expose lets leaves use only the listed types', async () => {
  const flags = '--json --gateway 127.0.0.1:0 --allow-anonymous --expose ping --echo ping --echo secret';
  const child = spawn(process.execPath, [MAIN, 'member', ...flags.split(' ')], { env: variables() });
  const closed = once(child, 'close');
  try {
    const [line] = await once(createInterface({ input: child.stdout }), 'line');
    const { id, address, gateway } = JSON.parse(line);
    await using leaf = await createCluster({ transport: webSocketTransport({ gateways: [gateway] }) });
    await leaf.waitFor({ members: 2 });
    expect(await leaf.request(id, defineRequest('ping'), 1)).toBe(1);
    await expect(leaf.request(id, defineRequest('secret'), 1)).rejects.toMatchObject({ code: 'ERR_REFUSED' });
    expect(await run(['doctor', '--join', address])).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^note: .*leafNotAllowed/),
    });
  } finally {
    child.kill();
    await closed;
  }
});

test('explains a bare port, a timeout, and a command', async () => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  const [port, slow, help] = await Promise.all([
    run(['members', '--join', '8001']),
    run(['members', '--join', `127.0.0.1:${(silent.address() as AddressInfo).port}`, '--timeout', '200']),
    run(['help', 'forget']),
  ]);
  expect(port.stderr).toContain('write HOST:8001');
  expect(slow.stderr).toContain('raise --timeout');
  expect(help.stdout).toMatch(/^isogossip forget ID/);
});

test('keygen prints a key and nothing else', async () => {
  expect(await run(['keygen'])).toEqual({ code: 0, stdout: expect.stringMatching(/^[0-9a-f]{64}\n$/), stderr: '' });
});

test('member joins before it runs piped commands', async () => {
  const server = await start();
  const args = ['member', '--json', '--bind', '127.0.0.1:0', '--join', server.address];
  const { stdout } = await run(args, '{"cmd":"members"}\n');
  expect(stdout.split('\n').find((line) => line.includes('"event":"members"'))).toContain(server.id);
});
