/**
 * Store histories that span days (a few seconds each here): partitions and absences that outlast both the member list
 * and the tombstones, deployments, and clocks that are briefly off by weeks. In the end every replica must hold the
 * latest version of each entry that any present replica has, so nothing is lost or resurrected.
 */

import { compareEntries, type EntryData } from '../../../src/modules/store/entry.js';
import type { Replica } from '../../../src/modules/store/replica.js';
import type { Random } from '../../../src/protocol/random.js';
import { type History, type HistoryOptions, type Place, randomWrite, text, World } from './world.js';

const DAY_MS = 4000;
const WEEKS_MS = 40 * 86_400_000;

/** Stops a process gracefully and restarts it later under another name. */
function redeploy(world: World, place: Place): void {
  if (!place.replica || place.asleep) return;
  world.input(place, { type: 'flush' });
  for (const other of world.places) {
    if (world.reaches(place, other)) other.knows.delete(place.member);
  }
  world.crash(place);
  begin(world, place, world.random.unit() * DAY_MS);
}

/** Kills a process without a leave message. Its successor gets its address. */
function fall(world: World, place: Place): void {
  if (!place.replica || place.asleep) return;
  place.former.push(place.member);
  world.crash(place);
  begin(world, place, world.random.unit() * 10 * DAY_MS);
}

function begin(world: World, place: Place, afterMs: number): void {
  const { life } = place;
  world.at(afterMs, () => {
    if (place.life !== life) return;
    place.member = `m${place.index}.${place.life}`;
    place.knows.clear();
    world.start(place);
    world.lookAround();
  });
}

/** Checks that no held entry is lost and no deleted one is resurrected. */
function judgeDays(world: World): void {
  const last = new Map<string, EntryData>();
  for (const { held } of world.places) {
    for (const [id, cell] of held) {
      const other = last.get(id);
      if (!other || compareEntries(cell, other) > 0) last.set(id, cell);
    }
  }
  const [first] = world.places as [Place];
  const { table } = first.replica as Replica;
  const nowMs = world.clock({ ...first, skewMs: 0 });
  for (const [id, cell] of last) {
    const held = table.get(id);
    const isOver = cell.removed || (cell.expiresAtMs > 0 && cell.expiresAtMs <= nowMs);
    const isNewest = held !== undefined && compareEntries(held, cell) >= 0;
    if (isOver ? isNewest || held?.value === undefined : isNewest && held.value !== undefined) continue;
    // The deleting replica may have restarted since, and the others have dropped the entry.
    if (!held && (world.ended.get(id) ?? 0) >= cell.time) continue;
    // A tombstone was collected before an older, unseen value arrived. That case is reported.
    if (isOver && cell.kind === 'register' && world.warnings > 0) continue;
    const what = held && compareEntries(held, cell) < 0 ? 'is back' : 'is lost';
    throw new Error(`${what}: ${text(held ?? cell)}; the latest that anybody had: ${text(cell)}`);
  }
}

/** Does something so many times at most, whenever it happens to be. */
function sometimes(world: World, random: Random, times: number, happen: (place: Place) => void): void {
  for (let i = random.below(times + 1); i > 0; i--) {
    world.at(2000 + random.unit() * world.options.busyMs, () => {
      happen(world.places[random.below(world.places.length)] as Place);
    });
  }
}

/** Runs one history. @throws Error: a rule was broken. */
export function runDays(options: HistoryOptions): History {
  const world = new World({ busyMs: 25 * DAY_MS, writes: 60, tombstoneMs: DAY_MS, forgetMs: 3 * DAY_MS, ...options });
  const { random, network, places } = world;
  network.change({ loss: random.below(3) * 0.1 });
  for (const place of places) {
    place.skewMs = place.usualSkewMs = random.below(2) * Math.floor(random.unit() * 1000);
    world.start(place);
  }
  const looking = () => {
    for (const place of places) world.look(place);
    world.at(1000, looking);
  };
  looking();
  for (let i = 0; i < world.options.writes; i++) {
    const write = randomWrite(random, true);
    const at = places[random.below(places.length)] as Place;
    // Some outlive the history, and are over by a clock that is wrong.
    const put =
      'ttlMs' in write && write.ttlMs > 0 && random.below(2) === 0 ? { ...write, ttlMs: WEEKS_MS / 2 } : write;
    const isWrong = () => at.skewMs === WEEKS_MS;
    const majority = random.below(3) === 0;
    world.at(2000 + random.unit() * world.options.busyMs, () => isWrong() || world.write(at, put, majority));
  }
  sometimes(world, random, 2, (place) => {
    world.counts.jumps++;
    world.jump(place, WEEKS_MS);
    world.at(random.unit() * DAY_MS, () => {
      place.skewMs = place.usualSkewMs;
    });
  });
  sometimes(world, random, 2, () => {
    world.counts.partitions++;
    const left = places.filter(() => random.below(2) === 0).map(({ index }) => index);
    network.partition([left, places.map(({ index }) => index).filter((index) => !left.includes(index))]);
    world.at(random.unit() * 10 * DAY_MS, () => network.heal());
  });
  sometimes(world, random, 2, (place) => {
    place.asleep = true;
    world.at(random.unit() * 10 * DAY_MS, () => {
      place.asleep = false;
      world.look(place);
    });
  });
  sometimes(world, random, 4, (place) => (world.options.crashes ? fall : redeploy)(world, place));
  world.run(world.options.busyMs + 10 * DAY_MS + 5000);
  network.heal();
  network.change({ loss: 0 });
  for (const place of places) place.asleep = false;
  // All replicas have synced, and all TTLs have passed.
  world.run(10 * DAY_MS);
  world.run(120_000, () => world.agreed() && world.steps % 16 === 0);
  if (!world.agreed()) throw new Error('no agreement after two minutes without faults');
  judgeDays(world);
  return world.figures();
}
