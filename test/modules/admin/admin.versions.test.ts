/** Admin requests against real members: transports, keys, replay, the release, and the repairs. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { createGateway } from '../../../src/gateway/gateway.js';
import { type Cluster, type ClusterOptions, createCluster, type Transport } from '../../../src/index.js';
import { type AdminOptions, adminOf, connectAdmin } from '../../../src/modules/admin/admin.js';
import type { ResponseBody } from '../../../src/modules/admin/calls.js';
import { encodeFrame, REQUEST, randomId, readBody } from '../../../src/modules/admin/frames.js';
import { forgetMember, listKeys } from '../../../src/modules/admin/repairs.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { httpTransport } from '../../../src/transport/http/http.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { TRUSTING } from '../../support/trusting.js';
import { describeReleases } from '../../system/versions/versions.js';

const [OLD, NEW] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array];
const bind = '127.0.0.1:0';
const WAIT = { timeout: 15_000 };
const TRANSPORTS = {
  socket: () => socketTransport({ bind }),
  http: () => httpTransport({ listen: httpListener({ bind }) }),
  ws: () => webSocketTransport({ listen: webSocketListener({ bind }) }),
};

const open: { close(): Promise<void> }[] = [];
afterEach(() => Promise.all(open.splice(0).map((one) => one.close())));

function keep<T extends (typeof open)[number]>(one: T): T {
  open.push(one);
  return one;
}

async function start(count: number, optionsOf: (n: number) => Partial<ClusterOptions> = () => ({})) {
  const all: Cluster[] = [];
  for (let n = 0; n < count; n++) {
    const common = { transport: TRANSPORTS.socket(), cipher: aesGcm([OLD]), join: all[0]?.address ?? [] };
    all.push(keep(await createCluster({ ...common, ...optionsOf(n) })));
  }
  await Promise.all(all.map((one) => one.waitFor({ members: count })));
  return all as [Cluster, Cluster, Cluster];
}

async function connect({ address }: { address: string }, options: Partial<AdminOptions> = {}) {
  return keep(
    await connectAdmin({ transport: TRANSPORTS.socket(), join: [address], ciphers: [aesGcm([OLD])], ...options }),
  );
}

async function crash(victim: Cluster, ...others: Cluster[]): Promise<void> {
  await victim.close();
  await vi.waitUntil(() => others.every((one) => one.member(victim.id)?.state === 'dead'), WAIT);
}

const KEYLESS = { cipher: undefined } as unknown as Partial<ClusterOptions>;

describe.each(Object.entries(TRANSPORTS))('over %s', (_, transport) => {
  test('all members respond, and none raises an event', async () => {
    const members = await start(3, () => ({ transport: transport() }));
    const events: unknown[] = [];
    for (const one of members) one.on('change', () => events.push(one.members()));
    for (const admin of [await connect(members[0], { transport: transport() }), adminOf(members[1])]) {
      const status = await admin.status();
      expect(status.members.map(({ id }) => id).sort()).toEqual(members.map(({ id }) => id).sort());
      expect(await admin.doctor()).toEqual({ findings: [], checked: 3, unanswered: [] });
    }
    expect(events).toEqual([]);
    expect(members.flatMap((one) => one.health().reasons)).toEqual([]);
  });
});

test('reads a member table of several pages', async () => {
  const metadata = { text: 'x'.repeat(40_000), big: 2n ** 60n };
  const [first] = await start(3, () => ({ metadata, limits: { frameBytesMax: 100_000 } }));
  await vi.waitUntil(() => first.members().every((one) => one.metadata.text), WAIT);
  const members = await (await connect(first)).members();
  expect(members.map((one) => one.metadata.big)).toEqual(Array(3).fill({ $int: String(2n ** 60n) }));
});

describe('access', () => {
  test('names a wrong, missing or needless key, and another cluster', async () => {
    const [[keyed], [keyless]] = await Promise.all([
      start(1, () => ({ clusterName: 'shop' })),
      start(1, () => KEYLESS),
    ]);
    const members = async (of: Cluster, options: Partial<AdminOptions>) => (await connect(of, options)).members();
    await expect(members(keyed, { ciphers: [aesGcm([NEW])] })).rejects.toThrow(/wrong key/);
    await expect(members(keyed, { ciphers: [] })).rejects.toThrow(/requires the cluster key/);
    await expect(members(keyless, {})).rejects.toThrow(/has no key/);
    expect(keyed.stats()).toMatchObject({ adminRequests: 0, adminRequestsRefused: 2 });
    await expect(members(keyed, { clusterName: 'test' })).rejects.toThrow(/cluster "shop", not "test"/);
  });

  test('runs no recorded request again, anywhere or after a restart', async () => {
    const [first, second] = await start(2);
    const inner = TRANSPORTS.socket();
    const recorded: Uint8Array[] = [];
    const request: Transport['request'] = (address, frame, options) => {
      recorded.push(frame);
      return inner.request(address, frame, options);
    };
    await (await connect(first, { transport: { ...inner, request } })).members();
    expect(first.stats().adminRequests).toBe(2);
    const replay = async (to: Cluster) => {
      const before = to.stats().adminRequests;
      for (const frame of recorded) {
        const response = await inner.request(to.address, frame, { timeoutMs: 5000 });
        expect(await readBody<ResponseBody>(response, aesGcm([OLD]))).toEqual({ challenge: expect.any(String) });
      }
      expect(to.stats().adminRequests).toBe(before);
    };
    await replay(first);
    await replay(second);
    await first.close();
    await replay((await start(1, () => ({ id: first.id })))[0]);
  });

  test('a gateway passes on no admin frame, and leaves have no admin', async () => {
    const [member] = await start(1, () => ({ ...KEYLESS, allowAdminWithoutKey: true }));
    const gateway = keep(await createGateway(member, { ...TRUSTING, listen: webSocketListener({ bind }) }));
    const transport = webSocketTransport({ gateways: [gateway.url] });
    const leaf = keep(await createCluster({ transport }));
    await leaf.waitFor({ members: 2 });
    const frame = await encodeFrame({ kind: REQUEST, id: randomId() }, { op: 'hello', args: {} });
    await transport.send(gateway.url, frame, { reliable: true, connection: 'shared' });
    await vi.waitUntil(() => member.stats().leafFramesMalformed === 1, WAIT);
    expect(member.stats()).toMatchObject({ adminRequests: 0, adminRequestsRefused: 0 });
    expect(() => adminOf(leaf)).toThrow(/a leaf cannot/);
  });

  test('responds with an error to malformed calls', async () => {
    const [member] = await start(1);
    const { session } = await connect(member);
    await session.members(true);
    await expect(session.sendRequest(member, 'constructor' as never, {} as never)).rejects.toThrow(/does not support/);
    await expect(session.sendRequest(member, 'probe', { targets: 7 } as never)).rejects.toMatchObject({
      code: 'ERR_HANDLER',
    });
  });

  test('without a key, changes need the members to opt in', async () => {
    const [strict, lenient, dead] = await start(3, (n) => ({ ...KEYLESS, allowAdminWithoutKey: n > 0 }));
    await crash(dead, strict, lenient);
    const { session } = await connect(lenient, { ciphers: [] });
    await expect(forgetMember(session, dead.id)).rejects.toThrow(/allowAdminWithoutKey/);
    await expect(session.sendRequest(strict, 'forget', { id: dead.id })).rejects.toThrow(/refuses changes/);
    await expect(session.sendRequest(strict, 'recover', { kind: 'locks', name: 'locks' })).rejects.toThrow(
      /refuses changes/,
    );
    expect([strict, lenient].map((one) => one.member(dead.id)?.state)).toEqual(['dead', 'dead']);
    await session.sendRequest(lenient, 'forget', { id: dead.id });
    expect(lenient.member(dead.id)).toBeUndefined();
  });
});

test('forget refuses a live member, and removes a dead one', async () => {
  const [survivor, other] = await start(2);
  const admin = await connect(survivor);
  await expect(forgetMember(admin.session, other.id)).rejects.toThrow(/is alive/);
  await expect(admin.session.sendRequest(survivor, 'forget', { id: other.id })).rejects.toThrow(/as alive/);
  await expect(forgetMember(admin.session, 'nobody')).rejects.toMatchObject({ code: 'ERR_UNKNOWN_MEMBER' });
  await crash(other, survivor);
  const { events } = await admin.events();
  expect(events.at(-1)).toMatchObject({
    type: 'dead',
    member: other.id,
    by: survivor.id,
    evidence: expect.any(String),
  });
  expect(await forgetMember(admin.session, other.id)).toMatchObject({ unanswered: [] });
  expect(survivor.member(other.id)).toBeUndefined();
});

test('a restarted member is not listed as unanswered', async () => {
  const [survivor, victim] = await start(2);
  await crash(victim, survivor);
  const admin = await connect(survivor);
  expect((await admin.status()).unanswered).toMatchObject([{ id: victim.id }]);
  await expect(forgetMember(admin.session, victim.address)).rejects.toThrow(`pass the id: ${victim.id} is dead`);
  await start(1, () => ({ transport: socketTransport({ bind: victim.address }), join: survivor.address }));
  await survivor.waitFor({ members: 2 });
  expect(survivor.member(victim.id)?.state).toBe('dead');
  const results = await Promise.all([admin.status(), admin.events(), admin.doctor(), listKeys(admin.session)]);
  expect(results.flatMap(({ unanswered }) => unanswered)).toEqual([]);
});

test('only status transfers the list of held locks', async () => {
  const [member] = await start(1, () => ({ tags: ['api'] }));
  const locks = await createLocks(member, { voters: { tag: 'api', expect: 1 }, leaseMs: 500 });
  await locks.acquire('nightly', { timeoutMs: 15_000 });
  const admin = await connect(member);
  expect((await admin.status()).quorums).toMatchObject([{ held: [{ name: 'nightly' }] }]);
  expect((await admin.session.sendRequest(member, 'report', {})).quorums).toMatchObject([{ held: null, heldCount: 1 }]);
});

test('reports that a join address is a web server', async () => {
  const members = async (address: string) => (await connect({ address })).members();
  const [member] = await start(1, () => ({ transport: TRANSPORTS.http() }));
  await expect(members(new URL(member.address).host)).rejects.toThrow(/pass its URL/);
  await using web = createServer().listen(0, '127.0.0.1');
  await once(web, 'listening');
  await expect(members(`127.0.0.1:${(web.address() as AddressInfo).port}`)).rejects.toThrow(/is an HTTP server/);
});

test('a member that keeps no stores cannot open one', async () => {
  const [server, visitor] = await start(2, (n) => ({ keepsStores: n === 0 }));
  expect(server.member(visitor.id)?.tags).toEqual([]);
  await expect(createStore(visitor)).rejects.toThrow(/keepsStores/);
});

test('doctor names a join address that has another key', async () => {
  const [[member], [outsider]] = await Promise.all([start(1), start(1, () => ({ cipher: aesGcm([NEW]) }))]);
  const { findings } = await (await connect(member, { join: [member.address, outsider.address] })).doctor();
  expect(findings).toMatchObject([{ code: 'keys-differ', members: [outsider.address] }]);
});

test('lists who has and uses each key during a rotation', async () => {
  const [behind, ahead] = await start(2, (n) => ({ cipher: aesGcm(n === 0 ? [OLD, NEW] : [NEW, OLD]) }));
  const unknown = new Uint8Array(32).fill(3);
  const { session } = await connect(behind, { ciphers: [aesGcm([unknown, OLD]), aesGcm([OLD])] });
  const [old, fresh] = await aesGcm([OLD, NEW]).keyring.fingerprints();
  const { keys } = await listKeys(session);
  expect(Object.fromEntries(keys.map((key) => [key.fingerprint, [key.heldBy.length, key.usedBy]]))).toEqual({
    [old as string]: [2, [behind.id]],
    [fresh as string]: [2, [ahead.id]],
  });
});

await describeReleases('admin requests', (released) => {
  test('reach both versions through a member of either', async () => {
    const [current] = await start(1);
    const transport = released['./transport/socket'].socketTransport({ bind });
    const old = keep(await released['.'].createCluster({ transport, cipher: aesGcm([OLD]), join: current.address }));
    await Promise.all([current, old].map((one) => one.waitFor({ members: 2 })));
    for (const entry of [current, old]) {
      const { members, unanswered } = await (await connect(entry)).status();
      expect([members.map(({ id }) => id).sort(), unanswered]).toEqual([[current.id, old.id].sort(), []]);
    }
  });
});
