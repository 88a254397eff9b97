/**
 * Histories of a store that is always full of expired and deleted entries, with partitions, restarts and a leaf that
 * writes offline. No write is refused, no live key is lost, and a deleted one comes back only after a warning.
 */
import type { Kind } from '../../../src/modules/store/entry.js';
import { type History, type HistoryOptions, type Place, World } from './world.js';

const BUSY_MS = 60_000;
const LOOK_MS = 1000;
const SKEW_MS = 1000;
const KINDS = ['register', 'map', 'set'] as const;

/** @throws Error: a rule was broken. */
export function runFull(options: HistoryOptions): History {
  const forgetMs = options.seed % 2 === 0 ? 5000 : Number.POSITIVE_INFINITY;
  const tombstoneMs = options.seed % 3 === 0 ? 30_000 : 86_400_000;
  const limits = { cellsMax: 48 };
  const world = new World({ replicas: 4, disks: true, full: true, forgetMs, tombstoneMs, limits, ...options });
  const { random, network, places } = world;
  const pick = <T>(list: readonly T[]) => list[random.below(list.length)] as T;
  const during = (happen: () => void) => world.at(2000 + random.unit() * BUSY_MS, happen);
  type Key = { kind: Kind; key: string; field: string };
  const has = (place: Place, { kind, key, field }: Key) =>
    place.replica?.table.visible(kind, key, field, world.clock(place)) !== undefined;
  const live = new Set<Key>();
  const deleted: Key[] = [];

  network.change({ loss: random.below(2) * 0.1 });
  for (const place of places) {
    place.usualSkewMs = random.below(SKEW_MS);
    world.at(place.index === 0 ? pick([0, random.below(BUSY_MS)]) : 0, () => world.start(place));
  }
  const looking = () => {
    for (const place of places) world.look(place);
    world.at(LOOK_MS, looking);
  };
  looking();

  const deleteShare = pick([0.1, 0.5, 1]);
  for (let n = 0; n < 150; n++) {
    world.at(2000 + (n * BUSY_MS) / 150, () => {
      const writer = pick(places);
      const stays = n % 12 === 0;
      const expires = !stays && random.unit() >= deleteShare;
      const kind = expires ? 'register' : pick(KINDS);
      const key = kind === 'register' ? { kind, key: `k${n}`, field: '' } : { kind, key: kind, field: `s${n}` };
      world.write(writer, { type: 'put', ...key, value: true, ttlMs: expires ? 1000 : 0 });
      if (expires || !has(writer, key)) return;
      live.add(key);
      if (stays) return;
      world.at(random.below(2000), () => {
        const holders = places.filter((place) => has(place, key));
        if (holders.length === 0) return;
        world.write(pick(holders), { type: 'remove', ...key });
        live.delete(key);
        deleted.push(key);
      });
    });
  }
  for (const away of [[3], [3], [0], [2, 3]].filter(() => random.below(3) > 0)) {
    during(() => {
      world.counts.partitions++;
      network.partition([away, [0, 1, 2, 3].filter((index) => !away.includes(index))]);
      world.at(random.below(40_000), () => network.heal());
    });
  }
  during(() => {
    const place = pick(places.slice(1));
    world.crash(place);
    world.at(random.below(20_000), () => world.start(place));
  });
  world.run(BUSY_MS + 23_000);
  network.heal();
  network.change({ loss: 0 });
  world.run(20_000);

  const isKept = (key: Key) => places.every((place) => has(place, key));
  world.run(60_000, () => [...live].every(isKept) && world.agreed());
  const lost = [...live].find((key) => !isKept(key));
  if (lost) throw new Error(`a live key is lost: ${JSON.stringify(lost)}`);
  world.judge();
  const back = deleted.find((key) => places.some((place) => has(place, key)));
  // A replica that is no longer listed is not asked to confirm.
  if (back && world.discards === 0 && forgetMs > BUSY_MS) throw new Error(`a key is back: ${JSON.stringify(back)}`);
  return world.figures();
}
