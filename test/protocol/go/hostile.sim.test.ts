/** Hostile v1 input does no harm: invented members, replays, floods and future timestamps. */
import { expect } from 'vitest';
import { memberIdFromBytes } from '../../../src/base/member-id.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import type { V1Message, V1Packet } from '../../../src/wire/v1/packet.js';
import type { GoLikePeer } from '../../../tools/sim/go-like-peer.js';
import { tries } from '../../support/effort.js';
import { until } from '../../support/sim/cluster.js';
import { allAlive, mixed, troubles } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

function invented(n: number): string {
  return memberIdFromBytes(Uint8Array.from({ length: 16 }, (_, i) => (i < 4 ? (n >> (i * 8)) & 255 : 0xab)));
}

function from(go: GoLikePeer, type: number, message: V1Message, change: Partial<V1Packet> = {}): V1Packet {
  const header = { dialect: 'v1', senderId: go.id, messageId: go.now(), ttl: 4, replyExpected: false } as const;
  return { ...header, type, message, ...change };
}

test('invented members in a push/pull cause only bounded joins', 2, (seed) => {
  const cluster = mixed(seed, 3, 2);
  const { sim, gos } = cluster;
  const go = gos[0] as GoLikePeer;
  sim.run(10_000);
  const trouble = troubles(cluster);
  const size = sim.view(0).length;
  const before = sim.traffic(0).reliable;
  const rounds = tries(100, 20);
  for (let round = 0; round < rounds; round++) {
    const entries = Array.from({ length: 1000 }, (_, i) => ({
      id: invented(round * 1000 + i),
      address: `nowhere${round * 1000 + i}`,
      state: i % 2 === 0 ? ('alive' as const) : ('dead' as const),
      stateTime: go.now(),
    }));
    sim.inject(0, from(go, 3, { kind: 'push-pull', entries }, { targetId: sim.id(0) }), { reliable: true });
    expect(sim.stats(0).contactsPending).toBeLessThanOrEqual(256);
    sim.run(10);
  }
  sim.run(30_000);
  // Each packet causes at most sixteen joins.
  expect(sim.traffic(0).reliable - before).toBeLessThan(16 * rounds + 200);
  expect(sim.stats(0).contactsPending).toBe(0);
  for (const native of cluster.natives) expect(sim.view(native)).toHaveLength(size);
  expect(trouble()).toEqual([]);
});

test('false deaths in a push/pull trigger no packets', 1, (seed) => {
  const { sim, gos } = mixed(seed, 1, 1);
  const go = gos[0] as GoLikePeer;
  sim.gateway(0);
  const leaf = sim.addLeaf({ gateways: [0] });
  until(sim, () => go.stateOf(leaf) === 'alive', 10_000);
  sim.run(5000);
  for (const one of [0, leaf]) {
    const entry = { id: sim.id(one), address: sim.address(0), state: 'dead', stateTime: go.now() } as const;
    const message = { kind: 'push-pull', entries: Array(1000).fill(entry) } as const;
    const { datagrams } = sim.traffic(0);
    sim.inject(0, from(go, 3, message, { targetId: sim.id(0) }), { reliable: true });
    expect(sim.traffic(0).datagrams - datagrams).toBe(0);
  }
});

test('a flood of joins from invented members adds nobody', 2, (seed) => {
  const cluster = mixed(seed, 2, 1);
  const { sim, gos } = cluster;
  const go = gos[0] as GoLikePeer;
  for (let i = 0; i < 2000; i++) {
    const id = invented(i);
    const message = {
      kind: 'join',
      id,
      address: `nowhere${i}`,
      protocolVersion: 1,
      applicationVersion: '',
      state: 'alive',
      tags: [],
      metadataTime: go.now(),
      metadata: {},
    } as const;
    sim.inject(0, from(go, 1, message, { senderId: id }), { reliable: true });
  }
  expect(sim.stats(0).contactsPending).toBeLessThanOrEqual(256);
  sim.run(30_000);
  expect(sim.view(0)).toHaveLength(3);
  expect(sim.stats(0)).toMatchObject({ contactsPending: 0 });
  expect(sim.stats(0).contactsOverLimit).toBeGreaterThan(0);
  expect(allAlive(cluster)).toBe(true);
});

test('rejects a Go peer whose clock is far ahead', 2, (seed) => {
  const cluster = mixed(seed, 2, 1);
  const { sim, gos } = cluster;
  const go = gos[0] as GoLikePeer;
  const future = go.now() + ((3_600_000_000n << 10n) as bigint);
  const message = { kind: 'metadata', metadata: { lie: true }, metadataTime: future, state: 'alive' } as const;
  sim.inject(0, from(go, 4, message, { messageId: future }));
  sim.inject(0, from(go, 4, message));
  sim.inject(0, from(go, 2, { kind: 'leave' }, { messageId: future }));
  sim.run(60_000);
  expect(sim.stats(0).clockDrift).toBe(3);
  expect(sim.view(0).find(({ index }) => index === 1_000_000)?.metadata).toEqual({});
  expect(sim.record(1, 0).incarnation).toBeLessThan(future);
  expect(allAlive(cluster)).toBe(true);
});

test("v1 packets cannot change a native member's record", 2, (seed) => {
  const cluster = mixed(seed, 3, 1);
  const { sim, gos } = cluster;
  const go = gos[0] as GoLikePeer;
  const trouble = troubles(cluster);
  const as = { senderId: sim.id(1) };
  sim.inject(0, from(go, 2, { kind: 'leave' }, as));
  const lie = { kind: 'metadata', metadata: { lie: 1 }, metadataTime: go.now(), state: 'leaving' } as const;
  sim.inject(0, from(go, 4, lie, as));
  sim.run(30_000);
  expect(trouble()).toEqual([]);
  expect(sim.view(0).find(({ index }) => index === 1)?.metadata).toEqual({});
});

test("a Go peer cannot reach modules with a native member's id", 1, (seed) => {
  const { sim, gos } = mixed(seed, 3, 1);
  const go = gos[0] as GoLikePeer;
  const payload = msgpack().encode('forged');
  const direct = { targetId: sim.id(0) };
  const forge = (type: number, change: Partial<V1Packet>) => {
    sim.inject(0, from(go, type, { kind: 'data', payload }, { senderId: sim.id(1), ...change }), { reliable: true });
  };
  for (const type of [94, 96, 104, 120, 127]) {
    for (const change of [{}, direct, { ...direct, replyExpected: true }]) forge(type, change);
  }
  sim.run(5000);
  expect(sim.deliveries).toEqual([]);
  expect(sim.stats(0).packetsMisplaced).toBe(15);
  // Go peers do relay the broadcasts of applications.
  forge(128, {});
  sim.run(5000);
  expect(sim.deliveries.map(({ to }) => to)).toEqual([0, 2]);
});
