/** Metadata between native members and Go peers, and the traffic of an idle mixed cluster. */
import { expect } from 'vitest';
import type { GoLikePeer } from '../../../tools/sim/go-like-peer.js';
import { some } from '../../support/effort.js';
import { mixed, sum } from '../../support/sim/mixed.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('initial and changed metadata travels both ways', 3, (seed) => {
  const { sim, natives, gos } = mixed(seed, 5, 3, {
    native: (i) => ({ metadata: { native: i } }),
    go: (i) => ({ metadata: { go: i } }),
  });
  const nativesSee = (about: number, metadata: unknown) => {
    for (const native of natives) {
      if (native === about) continue;
      expect(sim.view(native).find(({ index }) => index === about)?.metadata).toEqual(metadata);
    }
  };
  const gosSee = (about: number, metadata: unknown) => {
    for (const go of gos) if (go.index !== about) expect(go.table.get(sim.id(about))?.metadata).toEqual(metadata);
  };
  sim.run(5000);
  for (const native of natives) gosSee(native, { native });
  for (const { index } of gos) nativesSee(index, { go: index - 1_000_000 });

  sim.setMetadata(2, { native: 'two', list: [1, 'x', true, null] });
  gos[1]?.setMetadata({ go: 'one', nested: { a: 1 } });
  sim.run(2000);
  gosSee(2, { native: 'two', list: [1, 'x', true, null] });
  nativesSee(2, { native: 'two', list: [1, 'x', true, null] });
  nativesSee(1_000_001, { go: 'one', nested: { a: 1 } });
});

test('each change emits one event, and the last wins', 3, (seed) => {
  const { sim, natives, gos } = mixed(seed, 5, 3);
  sim.run(20_000);
  const nativeEvents = () => sim.events.filter(({ kind }) => kind === 'metadata').length;
  const before = nativeEvents();
  sim.setMetadata(3, { change: 1 });
  gos[2]?.setMetadata({ change: 2 });
  sim.run(20_000);
  // A native member also emits an event for its own change.
  expect(nativeEvents() - before).toBe(natives.length + natives.length);
  const atOthers = gos.flatMap(({ metadataEvents }) => metadataEvents.filter(({ about }) => about === 3));
  expect(atOthers.filter(({ metadata }) => metadata.change === 1)).toHaveLength(gos.length);
  for (let i = 0; i < 20; i++) sim.setMetadata(3, { last: i });
  sim.run(5000);
  for (const go of gos) expect(go.table.get(sim.id(3))?.metadata).toEqual({ last: 19 });
});

test('a late update does not overwrite newer metadata', 2, (seed) => {
  const { sim, natives, gos } = mixed(seed, 3, 2);
  const go = gos[0] as GoLikePeer;
  const metadataTime = go.now();
  const messageId = go.now();
  sim.run(1000);
  go.setMetadata({ new: true });
  sim.run(1000);
  const message = { kind: 'metadata', metadataTime, metadata: { old: true }, state: 'alive' } as const;
  const packet = { dialect: 'v1', type: 4, senderId: go.id, messageId, ttl: 2, replyExpected: false, message } as const;
  for (const native of natives) sim.inject(native, packet);
  sim.run(1000);
  for (const native of natives) {
    expect(sim.view(native).find(({ index }) => index === 1_000_000)?.metadata).toEqual({ new: true });
  }
});

test('idle traffic is keep-alives, push/pulls and rare pings', 2, (seed) => {
  const sizes = [
    [1, 1],
    [3, 3],
    [10, 5],
  ] as const;
  // Ten minutes of the largest cluster take seconds of CPU, so run it once.
  for (const [natives, gos] of seed === 1 ? some(sizes, 2) : sizes.slice(0, 2)) {
    const cluster = mixed(seed, natives, gos);
    const { sim } = cluster;
    sim.run(20_000);
    for (const go of cluster.gos) go.received.clear();
    const told = () => [sim.events.length, ...cluster.gos.map((go) => go.events.length + go.metadataEvents.length)];
    const toldBefore = told();
    const seconds = 600;
    const before = cluster.natives.map((native) => sim.traffic(native));
    const answered = cluster.gos.map((go) => sum(cluster.natives.map((native) => go.pings.get(native) ?? 0)));
    sim.run(seconds * 1000);
    // No member is suspected, and no change is emitted.
    expect(told()).toEqual(toldBefore);
    expect(cluster.gos.flatMap((go) => go.broken)).toEqual([]);
    for (const native of cluster.natives) {
      const got = (type: number) => sum(cluster.gos.map((go) => go.received.get(`${type} from ${native}`) ?? 0));
      expect(got(4) / gos / (seconds / 1.2)).toBeGreaterThan(0.97);
      expect(got(4) / gos / (seconds / 1.2)).toBeLessThan(1.03);
      expect(got(3) / (seconds / 45)).toBeGreaterThan(0.7);
      expect(got(3) / (seconds / 45)).toBeLessThan(1.3);
      // One member is probed each second, but a Go peer only if it has been silent.
      expect(got(5)).toBeLessThan(seconds * (gos / (natives + gos - 1)) * 0.5);
      const types = new Set(
        cluster.gos.flatMap((go) => [...go.received.keys()]).filter((k) => k.endsWith(` ${native}`)),
      );
      expect([...types].filter((key) => !/^[345] from/.test(key))).toEqual([]);
      // Apart from keep-alives, there is only native traffic: a ping and its ack each second, and an occasional digest.
      const datagrams = sim.traffic(native).datagrams - (before[native]?.datagrams ?? 0);
      expect((datagrams - got(4)) / seconds).toBeLessThan(natives === 1 ? 0.01 : 2.6);
    }
    expect(cluster.gos.map((go) => sum(cluster.natives.map((n) => go.pings.get(n) ?? 0)))).toEqual(answered);
  }
});
