/** Unknown senders, false claims and wrong clocks are rejected and counted, in bounded memory. */

import { expect } from 'vitest';
import { REVISION } from '../../src/base/features.js';
import { memberIdFromBytes } from '../../src/base/member-id.js';
import { Random } from '../../src/protocol/random.js';
import type { Simulation } from '../../src/testing/index.js';
import type { MemberRecord, MemberUpdate } from '../../src/wire/packet.js';
import { tries } from '../support/effort.js';
import { allSee, joined, until } from '../support/sim/cluster.js';
import { seeded } from '../support/sim/seeded.js';

const test = seeded();

function cluster(seed: number, members: number): Simulation {
  const sim = joined(seed, members);
  sim.run(5000);
  return sim;
}

/** The current virtual time as an HLC timestamp. */
function hlc(sim: Simulation, aheadMs = 0): bigint {
  return BigInt(Math.floor(Date.UTC(2026, 0, 1) - 1_735_689_600_000 + sim.nowMs + aheadMs)) * 1000n * 1024n;
}

function invent(sim: Simulation, random: Random, aheadMs = 0): MemberRecord {
  const id = memberIdFromBytes(Uint8Array.from({ length: 16 }, () => random.below(256)));
  return {
    id,
    incarnation: hlc(sim, aheadMs),
    state: 'alive',
    dialect: 'native',
    revision: REVISION,
    bilingual: false,
    version: hlc(sim, aheadMs),
    address: `nowhere-${random.uint32()}`,
    tags: [],
    protocolVersion: 1,
    applicationVersion: '',
    metadataBytes: 0,
    metadata: {},
  };
}

test('invented joiners add no members and cause bounded contacts', 1, (seed) => {
  const sim = cluster(seed, 3);
  const random = new Random(seed);
  let pendingMost = 0;
  let probesMost = 0;
  const invented = tries(100_000, 20_000);
  for (let i = 0; i < invented; i++) {
    const record = invent(sim, random);
    sim.inject(0, { type: 'join', seq: i, from: record.id, record }, { address: record.address, reliable: false });
    if (i % 1000 === 0) {
      sim.run(10);
      pendingMost = Math.max(pendingMost, sim.stats(0).contactsPending ?? 0);
      probesMost = Math.max(probesMost, sim.stats(0).probesOpen ?? 0);
    }
  }
  expect(sim.view(0)).toHaveLength(3);
  expect(pendingMost).toBeLessThanOrEqual(256);
  expect(probesMost).toBeLessThanOrEqual(256 + 16);
  expect(sim.stats(0).contactsOverLimit).toBeGreaterThan(invented - 1000);
  sim.run(20_000);
  expect(sim.stats(0)).toMatchObject({ members: 3, contactsPending: 0 });
  expect(sim.stats(0).joinersUnreachable).toBeGreaterThan(0);
  expect(sim.converged()).toBe(true);
  // Repeated joins count as one contact, and a real member can still join.
  const record = invent(sim, random);
  for (let seq = 0; seq < 1000; seq++) sim.inject(0, { type: 'join', seq, from: record.id, record });
  expect(sim.stats(0).contactsPending).toBe(1);
  const late = sim.addMember();
  sim.join(late, 0);
  until(sim, () => sim.converged(), 5000);
});

test('briefly holds messages from unknown senders, then drops them', 1, (seed) => {
  const sim = cluster(seed, 3);
  const random = new Random(seed);
  for (let i = 0; i < 1000; i++) {
    const record = invent(sim, random);
    const from = record.id;
    sim.inject(0, { type: 'news', from, news: [{ kind: 'record', record }] });
    sim.inject(0, { type: 'state', from, records: [record], last: true, whole: true });
    const message = { messageId: hlc(sim), messageType: 128, payload: new Uint8Array([1]) };
    const head = { from, ...message };
    sim.inject(0, {
      type: 'relay',
      offset: 0,
      total: 0,
      from,
      messages: [{ ...message, origin: from, previous: 0n, hops: 9, reliable: false, tag: '' }],
    });
    sim.inject(0, { type: 'message', ...head, messageId: hlc(sim) + 1n, to: sim.id(0) });
    sim.inject(0, { type: 'request', ...head, messageId: hlc(sim) + 2n, to: sim.id(0) });
  }
  expect(sim.stats(0).strangersWaiting).toBeLessThanOrEqual(128);
  sim.run(10_000);
  expect(sim.stats(0)).toMatchObject({ members: 3, strangersWaiting: 0, unknownSenders: 5000 });
  expect(sim.deliveries).toEqual([]);
});

test('rejects and counts future timestamps without moving clocks', 1, (seed) => {
  const sim = cluster(seed, 3);
  const from = sim.id(1);
  const record = invent(sim, new Random(seed), 3_600_000);
  const { incarnation } = record;
  const dead = [2, 0].map(
    (n): MemberUpdate => ({ kind: 'state', id: sim.id(n), incarnation, state: 'dead', by: from }),
  );
  for (const piece of [{ kind: 'record', record } as const, ...dead]) {
    sim.inject(0, { type: 'news', from, news: [piece] });
  }
  const message = { messageId: incarnation, messageType: 128, payload: new Uint8Array([1]) };
  sim.inject(0, {
    type: 'relay',
    offset: 0,
    total: 0,
    from,
    messages: [{ ...message, origin: from, previous: 0n, hops: 9, reliable: false, tag: '' }],
  });
  sim.inject(0, { type: 'join', seq: 1, from: record.id, record });
  expect(sim.stats(0)).toMatchObject({ clockDrift: 5, members: 3 });
  expect(sim.deliveries).toEqual([]);
  sim.run(10_000);
  expect(sim.converged()).toBe(true);
});

test('forgets dead members for good after the tombstone time', 2, (seed) => {
  const sim = joined(seed, 5, {}, { timing: { tombstoneMs: 120_000 } });
  sim.crash(4, 'silent');
  until(sim, () => allSee(sim, 4, 'dead'), 60_000);
  sim.run(110_000);
  expect(allSee(sim, 4, 'dead')).toBe(true);
  sim.run(60_000);
  expect(allSee(sim, 4, 'unknown')).toBe(true);
  const removed = sim.events.filter(({ about, state }) => about === 4 && state === 'removed');
  expect(removed.map(({ at, previous }) => `${at} ${previous}`).sort()).toEqual([
    '0 dead',
    '1 dead',
    '2 dead',
    '3 dead',
  ]);
  sim.forget(0, 3);
  until(sim, () => sim.converged(), 60_000);
  sim.run(240_000);
  expect(allSee(sim, 4, 'unknown')).toBe(true);
});
