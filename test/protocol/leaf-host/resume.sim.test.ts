/** A leaf that reconnects receives the messages that it missed, once and in order, or reports a gap. */
import { expect } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import type { Outcome, Simulation } from '../../../src/testing/index.js';
import { until, upTo, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** What a member received, in order. Broadcasts are numbers, and direct messages are strings. */
function heard(sim: Simulation, to: number, type: 'number' | 'string'): unknown[] {
  return sim.deliveries.filter((one) => one.to === to && typeof one.data === type).map(({ data }) => Number(data));
}

/** The `resumed` events of a leaf. */
function resumed(sim: Simulation, leaf: number): { atMs: number; awayMs: number; missedMs: number }[] {
  const told = sim.at(leaf).log.filter(({ message }) => message === 'resumed');
  return told.map(({ fields }) => fields as { atMs: number; awayMs: number; missedMs: number });
}

/** The `missedMs` of each `resumed` event; 0 means no gap. */
function gaps(sim: Simulation, leaf: number): number[] {
  return resumed(sim, leaf).map(({ missedMs }) => missedMs);
}

/** Sends each number as a broadcast and as a direct message to the leaf, 50 ms apart. */
function say(sim: Simulation, from: number, leaf: number, numbers: readonly number[]): void {
  for (const i of numbers) {
    sim.broadcast(from, i);
    sim.send(from, leaf, `${i}`);
    sim.run(50);
  }
}

/** `talk` sends like {@link say}. `unexplained` lists the messages that the leaf neither received nor reported as a gap. */
function talker(sim: Simulation, from: number, leaf: number) {
  const said: { atMs: number; sent: Outcome }[] = [];
  /** A message in flight when the connection breaks was sent up to this much earlier. */
  const UNDER_WAY_MS = 500;
  return {
    talk(ms: number) {
      for (let left = ms; left > 0; left -= 50) {
        sim.broadcast(from, said.length);
        said.push({ atMs: sim.nowMs, sent: sim.send(from, leaf, `${said.length}`) });
        sim.run(50);
      }
    },
    /** @param lost - the ids of sends whose loss the sender has reported. */
    unexplained(lost: readonly number[] = []) {
      const told = resumed(sim, leaf).map(({ atMs, awayMs, missedMs }) => [atMs - awayMs, atMs - awayMs + missedMs]);
      const inGap = (atMs: number) =>
        told.some(([start = 0, end = 0]) => end > start && start - UNDER_WAY_MS < atMs && atMs <= end);
      return (['number', 'string'] as const).flatMap((type) => {
        const there = new Set(heard(sim, leaf, type));
        return said.flatMap(({ atMs, sent }, i) =>
          there.has(i) || inGap(atMs) || (type === 'string' && (sent.error || lost.includes(sent.id)))
            ? []
            : [`${type} ${i} at ${atMs}`],
        );
      });
    },
  };
}

test('delivers everything once and in order across many reconnects', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3 });
  const [leaf = 0] = leaves;
  for (const cut of upTo(10)) {
    say(sim, 4, leaf, upTo(cut * 30 + 10, cut * 30));
    sim.disconnect(leaf);
    say(sim, 4, leaf, upTo(cut * 30 + 30, cut * 30 + 10));
  }
  sim.run(10_000);
  expect(heard(sim, leaf, 'number')).toEqual(upTo(300));
  expect(heard(sim, leaf, 'string')).toEqual(upTo(300));
  expect(gaps(sim, leaf)).toEqual(Array(10).fill(0));
});

test('replays broadcasts but reports the inbox of a dead gateway lost', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 2 });
  const [leaf = 0] = leaves;
  sim.crash(0);
  say(sim, 4, leaf, upTo(40));
  sim.run(10_000);
  expect(sim.gatewayOf(leaf)).toBe(1);
  expect(heard(sim, leaf, 'number')).toEqual(upTo(40));
  const [first, later, ...more] = gaps(sim, leaf);
  expect([first, more]).toEqual([0, []]);
  expect(later).toBeGreaterThan(0);
});

test('a gateway reports a gap for broadcasts before it joined', 2, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  const other = sim.addMember();
  sim.gateway(other);
  sim.run(7000);
  sim.crash(0);
  say(sim, 3, leaf, upTo(20));
  sim.join(other, 3);
  sim.run(500);
  sim.join(leaf, other);
  until(sim, () => gaps(sim, leaf).length > 0, 20_000);
  expect(heard(sim, leaf, 'number')).toEqual([]);
  expect(gaps(sim, leaf)[0]).toBeGreaterThan(1000);
});

test('reports the gap after an absence longer than resumeMs', 2, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 }, { resumeMs: 5000 });
  const [leaf = 0] = leaves;
  sim.page(leaf, 'asleep');
  say(sim, 3, leaf, upTo(160));
  sim.page(leaf, 'visible');
  until(sim, () => gaps(sim, leaf).length > 0, 2000);
  const [gapMs = 0] = gaps(sim, leaf);
  expect(Math.abs(gapMs - 3000)).toBeLessThan(500);
  for (const type of ['number', 'string'] as const) {
    const [first = 0, ...others] = heard(sim, leaf, type) as number[];
    // Everything sent after the gap arrives.
    expect(first * 50).toBeLessThanOrEqual(gapMs + 50);
    expect(others).toEqual(upTo(160, first + 1));
  }
  const all = sim.deliveries.filter(({ to }) => to === leaf).map(({ data }) => Number(data));
  expect(all).toEqual([...all].sort((a, b) => a - b));
});

test('reports an inbox overflow as a gap at any gateway', 2, (seed) => {
  for (const elsewhere of [false, true]) {
    const { sim, leaves } = world(seed, { members: 4, gateways: elsewhere ? 2 : 1 });
    const [leaf = 0] = leaves;
    sim.page(leaf, 'asleep');
    for (const i of upTo(1500)) sim.send(3, leaf, `${i}`);
    sim.run(1000);
    if (elsewhere) sim.closeGateway(0);
    sim.page(leaf, 'visible');
    sim.run(8000);
    expect(Math.max(...gaps(sim, leaf))).toBeGreaterThan(0);
    if (!elsewhere) expect(heard(sim, leaf, 'string')).toEqual(upTo(1500, 1500 - 1024));
  }
});

test('replays broadcasts of a sender that has since left', 2, (seed) => {
  const { sim, leaves } = world(seed, { gateways: 1 });
  const [leaf = 0] = leaves;
  sim.page(leaf, 'asleep');
  const guest = sim.addLeaf({ gateways: [0] });
  until(sim, () => sim.gatewayOf(guest) === 0, 2000);
  sim.broadcast(guest, 1);
  sim.run(500);
  sim.leave(guest);
  sim.run(500);
  sim.page(leaf, 'visible');
  sim.run(1000);
  expect(heard(sim, leaf, 'number')).toEqual([1]);
  expect(sim.events.filter(({ at, about }) => at === leaf && about === guest).map(({ state }) => state)).toEqual([
    'alive',
    'leaving',
  ]);
});

test('the next gateway replays what a stalled connection swallowed', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 4, gateways: 2 });
  const [leaf = 0] = leaves;
  say(sim, 3, leaf, upTo(10));
  sim.cut(0, leaf);
  say(sim, 3, leaf, upTo(300, 10));
  sim.run(8000);
  expect(sim.gatewayOf(leaf)).toBe(1);
  for (const type of ['number', 'string'] as const) expect(heard(sim, leaf, type)).toEqual(upTo(300));
  expect(gaps(sim, leaf)).toEqual([0]);
});

test('does not replay messages from before a leaf joined', 2, (seed) => {
  const { sim } = world(seed, { gateways: 2 });
  say(sim, 3, 2, upTo(20));
  sim.run(1000);
  const leaf = sim.addLeaf({ gateways: [0, 1] });
  until(sim, () => sim.gatewayOf(leaf) === 0, 2000);
  sim.run(1000);
  sim.disconnect(leaf);
  say(sim, 3, leaf, upTo(40, 20));
  sim.run(2000);
  expect(heard(sim, leaf, 'number')).toEqual(upTo(40, 20));
  expect(gaps(sim, leaf)).toEqual([0]);
});

test('a restarted page gets no messages for its predecessor', 2, (seed) => {
  for (const [ended, gateways, backAt] of [
    ['left', 1, 0],
    ['left', 2, 1],
    ['crashed', 2, 0],
    ['crashed', 2, 1],
  ] as const) {
    const { sim, leaves } = world(seed, { gateways });
    const [leaf = 0] = leaves;
    if (ended === 'left') sim.leave(leaf);
    else sim.crash(leaf, 'silent');
    say(sim, 3, leaf, upTo(10));
    if (backAt !== 0) sim.cut(0, leaf);
    sim.restart(leaf);
    until(sim, () => sim.gatewayOf(leaf) === backAt, 20_000);
    sim.run(2000);
    if (ended === 'left') expect(heard(sim, leaf, 'number')).toEqual([]);
    // Nor are the old messages replayed after its next reconnect.
    sim.heal();
    sim.disconnect(leaf);
    say(sim, 3, leaf, upTo(40, 20));
    sim.run(7000);
    expect(heard(sim, leaf, 'string')).toEqual(upTo(40, 20));
    if (gateways === 1) expect(heard(sim, leaf, 'number')).toEqual(upTo(40, 20));
    expect(gaps(sim, leaf)).toEqual([0]);
  }
});

test('still reports a gap after a second reconnect mid-transfer', 2, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3 });
  const [leaf = 0] = leaves;
  const { talk, unexplained } = talker(sim, 4, leaf);
  sim.run(10_000);
  sim.page(leaf, 'asleep');
  talk(2000);
  sim.crash(0, 'silent');
  sim.page(leaf, 'visible');
  until(sim, () => gaps(sim, leaf).length > 0, 20_000);
  sim.disconnect(leaf);
  talk(2000);
  sim.run(20_000);
  expect(heard(sim, leaf, 'string').length).toBeLessThan(heard(sim, leaf, 'number').length);
  expect(unexplained()).toEqual([]);
});

test('under random faults, delivers once or reports a gap', 3, (seed) => {
  const { sim, leaves } = world(seed, { members: 5, gateways: 3, leaves: 2 });
  const [leaf = 0] = leaves;
  const random = new Random(seed);
  const { talk, unexplained } = talker(sim, 4, leaf);
  const lost: number[] = [];
  for (let round = 0; round < 8; round++) {
    const lossesBefore = sim.losses.length;
    const gateway = random.below(3);
    const fault = random.below(6);
    if (fault === 0) sim.crash(gateway, random.below(2) ? 'silent' : 'killed');
    if (fault === 1) sim.closeGateway(gateway);
    if (fault === 2) sim.cut(gateway, leaf);
    if (fault === 3) sim.suspend(gateway, random.below(5000));
    if (fault === 4) sim.page(leaf, 'asleep');
    for (let cuts = random.below(4); cuts > 0; cuts--) {
      sim.disconnect(leaf);
      talk(random.below(1500));
    }
    talk(random.below(6000));
    if (fault === 0) {
      sim.restart(gateway);
      sim.join(gateway, 4);
    }
    if (fault === 1) sim.gateway(gateway);
    if (fault === 4) sim.page(leaf, 'visible');
    sim.heal();
    talk(random.below(8000));
    // A paused gateway can be declared dead while its leaf stays connected. Then only the sender learns of the loss.
    if (fault === 3)
      lost.push(...sim.losses.slice(lossesBefore).flatMap(({ at, sends = [] }) => (at === 4 ? sends : [])));
  }
  sim.run(20_000);
  expect(unexplained(lost)).toEqual([]);
  for (const type of ['number', 'string'] as const) {
    const all = heard(sim, leaf, type);
    expect(all).toEqual([...new Set(all)]);
  }
});
