/** Durable stores under random faults, against a model of the versions that were written and confirmed. */
import { expect, test } from 'vitest';
import { compareEntries, type Entry, isLive } from '../../../src/modules/store/entry.js';
import { decodeItem, type Item } from '../../../src/modules/store/log-format.js';
import type { Write } from '../../../src/modules/store/machine.js';
import type { Replica } from '../../../src/modules/store/replica.js';
import { seeded } from '../../support/sim/seeded.js';
import { DurableWorld, EPOCH_MS, type Process, SIZES } from './durable-world.js';

const put = (key: string, value: unknown = 1) =>
  ({ type: 'put', kind: 'register', key, field: '', value, ttlMs: 0 }) as const;
const remove = (key: string) => ({ type: 'remove', kind: 'register', key, field: '' }) as const;
const read = ({ table }: Replica, key: string) => table.shown({ kind: 'register', key, field: '' });
const entryBytes = ({ log }: DurableWorld) =>
  log.flatMap((item) => decodeItem(item).entries).reduce((sum, { bytes }) => sum + bytes, 0);

class Run extends DurableWorld {
  readonly story: string[] = [];
  readonly #written = new Map<string, Entry[]>();
  /** The latest version of each entry that must survive. */
  readonly #confirmed = new Map<string, Entry>();
  readonly #deletedFields = new Set<string>();
  readonly #size = this.pick([1, 2, 3]);
  readonly #hasLeaf = this.pick([false, true]);
  /** It is cut off for longer than tombstones are kept, so it writes only keys that nobody deletes. */
  #away: Process | undefined;

  readonly #faults: Record<string, () => unknown> = {
    fullStop: () => this.#fullStop(),
    kill: () => this.#any().kill(),
    killAfterSave: () =>
      this.#once(
        ({ by }) => !by,
        (one) => one.kill(),
      ),
    killInCompaction: () =>
      this.#once(
        ({ by }) => !!by && this.fails(0.4),
        (one) => one.kill(),
      ),
    killInTrim: () =>
      this.#once(
        ({ end }) => !!end,
        (one) => this.after(this.random.below(200), () => one.kill()),
      ),
    outage: () => (this.downUntilMs = this.#soon()),
    offline: () => (this.#any().offlineUntilMs = this.#soon()),
    cut: () => (this.#any().cutUntilMs = this.#soon()),
    flush: () => {
      const one = this.#any();
      const entries = [...one.replica.table.all()];
      if (one.durable && one.isOpen) void one.flush().then(() => this.#confirm(entries));
    },
    away: async () => {
      if (this.#away) return;
      await this.#settle();
      this.#away = this.#any();
      this.#away.cutUntilMs = this.nowMs + this.pick([80_000, 100_000]);
      this.#away.offlineUntilMs = this.nowMs + 90_000;
      this.after(110_000, () => (this.#away = undefined));
    },
    // Only a replica that keeps running can repair this.
    dataLoss: async () => {
      await this.#settle();
      const backup = this.pick([[], [...this.log], undefined]);
      const lose = () => (this.log = backup ?? this.log.slice(0, -1 - this.random.below(3)));
      this.#once(({ by }) => !!by && this.fails(0.4), lose);
      await this.#work(8000);
      if (this.afterAppend) lose();
      await this.#settle();
      await this.#verifyLog();
    },
  };

  async run(): Promise<this> {
    this.isCalm = false;
    for (let step = 0; step < 10 || this.#away; step++) {
      await this.#work(this.random.below(20_000));
      const fault = this.pick(Object.keys(this.#faults).filter((name) => step < 10 || name !== 'away'));
      this.story.push(`${this.nowMs} ${fault}`);
      await this.#faults[fault]?.();
    }
    await this.#settle();
    this.isCalm = true;
    // A request for a leaf's entries that was lost just before can take 80 s to time out.
    await this.pass(70_000);
    const loaded = await this.load();
    for (const replica of [loaded, ...this.processes.map((one) => one.replica)]) {
      this.#verify(replica);
      expect(this.#contents(replica), this.story.join()).toEqual(this.#contents(loaded));
    }
    expect(entryBytes(this)).toBeLessThan(3 * loaded.table.bytes + SIZES.slackBytes);
    return this;
  }

  #present = () => this.processes.filter((one) => one !== this.#away);
  #any = () => this.pick(this.#present());
  #soon = () => this.nowMs + 2000 + this.random.below(10_000);
  /** By the fastest clock. */
  #isLive = (entry: Entry) => isLive(entry, EPOCH_MS + this.nowMs + 500);

  #once(matches: (item: Item) => boolean, act: (process: Process) => unknown): void {
    this.afterAppend = (process, item) => {
      if (!matches(item)) return;
      this.afterAppend = undefined;
      act(process);
    };
  }

  #restart(): void {
    while (this.#present().filter(({ durable }) => durable).length < this.#size) this.start();
    if (this.#hasLeaf && this.processes.every(({ durable }) => durable)) this.start(false);
  }

  async #fullStop(): Promise<void> {
    for (const one of this.#present()) if (one.durable) one.kill();
    await this.#verifyLog();
  }

  /** A replica that still runs may confirm more during the load. */
  async #verifyLog(): Promise<void> {
    const confirmed = [...this.#confirmed.values()];
    this.#verify(await this.load(), confirmed);
  }

  /** Waits for the faults to end. Then everything that a replica has must be saved, whoever wrote it. */
  async #settle(): Promise<void> {
    [this.isCalm, this.afterAppend] = [true, undefined];
    await this.pass(200);
    this.#restart();
    await this.pass(22_000);
    const entries = this.#present().flatMap((one) => (one.durable ? [...one.replica.table.all()] : []));
    await this.pass(6000);
    this.#confirm(entries);
    this.isCalm = false;
  }

  async #work(ms: number): Promise<void> {
    this.#restart();
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.#restart()) {
      const writer = this.pick(this.processes);
      if (writer.isOpen && writer !== this.#away) this.#write(writer, this.#randomWrite());
      else if (writer.isOpen) this.#write(writer, put(`own ${this.random.below(3)}`, this.nowMs));
      await this.pass(this.pick([0, 3, 20, 700, 1800]));
    }
  }

  /** Some keys are always in use. The others fall out of use, so that their tombstones are collected. */
  #randomWrite(): Write {
    const kind = this.pick(['register', 'register', 'map', 'map', 'set', 'counter'] as const);
    if (kind === 'counter') return { type: 'increment', key: 'count', by: 1 };
    const name = this.pick(['busy', `s${Math.floor(this.nowMs / 25_000) + this.random.below(3)}`]);
    const place = kind === 'register' ? { kind, key: name, field: '' } : { kind, key: kind, field: name };
    if (name !== 'busy' && this.random.unit() < 0.45) return { type: 'remove', ...place };
    const ttlMs = kind === 'register' ? this.pick([0, 0, 0, 3000, 30_000]) : 0;
    return { type: 'put', ...place, value: kind === 'set' || this.nowMs, ttlMs };
  }

  #write(writer: Process, write: Write): void {
    const { entries, saved } = writer.write(write);
    for (const entry of entries) this.#written.set(entry.id, [...(this.#written.get(entry.id) ?? []), entry]);
    if (write.type === 'remove') {
      this.#deletedFields.add(`${write.key} ${write.field}`);
      entries.push(...writer.replica.table.field(write.kind, write.key, write.field as string));
    }
    void saved?.then(() => this.#confirm(entries));
  }

  #confirm(entries: readonly Entry[]): void {
    for (const entry of entries)
      if (compareEntries(entry, this.#confirmed.get(entry.id) ?? entry) >= 0) this.#confirmed.set(entry.id, entry);
  }

  #verify({ table }: Replica, confirmed = [...this.#confirmed.values()]): void {
    for (const entry of confirmed) {
      const { id, kind, key, field } = entry;
      const held = table.get(id);
      const allowed = (this.#written.get(id) ?? []).filter((one) => compareEntries(one, entry) >= 0);
      const fail = (what: string) =>
        expect.fail(`${what} at ${this.nowMs}: ${JSON.stringify({ entry, held })}; ${this.story.join(', ')}`);
      if (held && this.#isLive(held)) {
        if (!allowed.some((one) => compareEntries(one, held) === 0 && one.value === held.value)) fail('came back');
      } else if (!entry.removed && allowed.every(this.#isLive)) fail('lost');
      const mustExist = kind !== 'register' && !this.#deletedFields.has(`${key} ${field}`);
      if (mustExist && table.shown({ kind, key, field }) === undefined) fail('deleted by an overwrite');
    }
  }

  #contents({ table }: Replica): string[] {
    return [...table.all()].flatMap((one) => (this.#isLive(one) ? `${one.id} ${one.value}` : [])).sort();
  }
}

/** `SEEDS=n` may take any time. */
const NO_TIMEOUT = 0;

seeded(10)(
  'confirmed writes and deletes survive random faults',
  20,
  async (seed) => void (await new Run(seed).run()),
  NO_TIMEOUT,
);

seeded(5)(
  'a full store loses no key through crashes and absences',
  20,
  async (seed) => {
    const world = new DurableWorld(seed);
    world.limits = { ...world.limits, cellsMax: 64 };
    /** When a process last found no room while it was mostly full of unsaved entries. */
    const crowdedMs = new Map<Process, number>();
    const start = () => {
      const one = world.start();
      const makeRoom = one.replica.makeRoom.bind(one.replica);
      one.replica.makeRoom = (entries) => {
        const fits = makeRoom(entries);
        if (!fits && one.unsaved >= 0.75 * world.limits.cellsMax) crowdedMs.set(one, world.nowMs);
        return fits;
      };
    };
    const leaf = world.start(false);
    const live: Extract<Write, { type: 'put' }>[] = [];
    const servers = () => world.processes.filter(({ durable }) => durable);
    world.isCalm = false;
    for (let n = 0; n < 200; n++) {
      if (n > 0 && world.fails(0.03)) for (const one of servers().slice(world.random.below(2))) one.kill();
      while (servers().length < 2) start();
      if (world.fails(0.03)) world.pick(world.processes).cutUntilMs = world.nowMs + world.random.below(40_000);
      await world.pass(400);
      const writer = world.pick(world.processes);
      if (!writer.isOpen) continue;
      const kind = world.pick(['register', 'map', 'set'] as const);
      const write = { ...put(`key ${n}`, true), kind, field: kind === 'register' ? '' : 'sx' };
      const stays = n % 15 === 0;
      const ttlMs = stays || kind !== 'register' ? 0 : world.pick([0, 1000, 1000]);
      let saved: Promise<unknown> | undefined;
      try {
        ({ saved } = writer.write({ ...write, ttlMs }));
      } catch (error) {
        // Unsaved entries are never discarded. A returning leaf can fill the store with them for two rounds.
        // A store that found no room looks again after a second.
        if (world.nowMs - (crowdedMs.get(writer) ?? -Infinity) > 1000) throw error;
        await world.pass(5000);
        ({ saved } = writer.write({ ...write, ttlMs }));
      }
      if (stays) void Promise.resolve(saved).then(() => live.push(write));
      else if (ttlMs === 0) writer.write({ ...write, type: 'remove' });
    }
    world.isCalm = true;
    await world.pass(80_000);
    expect(live.length).toBeGreaterThan(0);
    for (const { table } of [await world.load(), leaf.replica, ...servers().map(({ replica }) => replica)])
      expect(live.filter(({ kind, key, field }) => !table.shown({ kind, key, field }))).toEqual([]);
  },
  NO_TIMEOUT,
);

test('a seed replays exactly, and compacts the log', async () => {
  const [first, second] = [await new Run(1).run(), await new Run(1).run()];
  expect([second.story, second.log]).toEqual([first.story, first.log]);
  expect(first.compactions).toBeGreaterThan(1);
});

test('a returning leaf restores no key after a full stop', async () => {
  const world = new DurableWorld(1);
  const [server, leaf] = [world.start(), world.start(false)];
  await world.pass(3000);
  leaf.write(put('key'));
  await world.pass(5500);
  leaf.cutUntilMs = world.nowMs + 100_000;
  server.kill();
  const next = world.start();
  await world.pass(1000);
  expect(read(next.replica, 'key')).toBe(1);
  next.write(remove('key'));
  await world.pass(90_000);
  expect(next.replica.table.size).toBe(0);
  await world.pass(30_000);
  for (const replica of [next.replica, leaf.replica, await world.load()]) expect(read(replica, 'key')).toBeUndefined();
});

test.each([true, false])('a write from a long partition outlives a collected delete (durable: %s)', async (durable) => {
  const world = new DurableWorld(1);
  const [server, apart] = [world.start(durable), world.start(false)];
  apart.cutUntilMs = 100_000;
  apart.write(put('key'));
  await world.pass(3000);
  server.write(remove('key'));
  await world.pass(120_000);
  expect([read(server.replica, 'key'), server.replica.counters.cellsLate]).toEqual([1, 1]);
});

test.each([
  { kind: 'register', field: '', overwrites: false, restarts: false },
  { kind: 'register', field: '', overwrites: true, restarts: false },
  { kind: 'register', field: '', overwrites: false, restarts: true },
  { kind: 'map', field: 'field', overwrites: false, restarts: false },
] as const)("a crashed writer's deleted entry stays deleted: %j", async ({ kind, field, overwrites, restarts }) => {
  const world = new DurableWorld(1);
  let server = world.start(restarts);
  const [away, writer] = [world.start(false), world.start(false)];
  await world.pass(10_000);
  writer.cutUntilMs = world.nowMs + 200;
  writer.write(put('lost'));
  await world.pass(201);
  writer.write({ ...put('key'), kind, field });
  await world.pass(150);
  writer.kill();
  await world.pass(10_000);
  expect(away.replica.table.shown({ kind, key: 'key', field })).toBe(1);
  away.cutUntilMs = world.nowMs + 100_000;
  await world.pass(3000);
  if (overwrites) server.write(put('key'));
  server.write({ ...remove('key'), kind, field });
  if (restarts) {
    await world.pass(3000);
    server.kill();
    server = world.start();
  }
  await world.pass(130_000);
  const shown = [server, away].map(({ replica }) => replica.table.shown({ kind, key: 'key', field }));
  expect([...shown, server.replica.counters.cellsLate]).toEqual([undefined, undefined, undefined]);
  await world.pass(31 * server.replica.options.tombstoneMs);
  expect(server.replica.table.empty).toBe(0);
});

test.each(['crash', 'lost response'])('a %s after every copied page does not grow the log', async (fault) => {
  const world = new DurableWorld(1);
  let writer = world.start();
  world.afterAppend = (process, { by }) => {
    if (!by) return;
    if (fault !== 'crash') throw new Error(fault);
    process.kill();
    writer = world.start();
  };
  for (let n = 0; n < 400; n++) {
    await world.pass(3000);
    if (writer.isOpen) writer.write(put(`key ${n % 50}`, n));
    expect(entryBytes(world)).toBeLessThan(4 * 50 * 300);
  }
  expect(world.compactions).toBeGreaterThan(3);
});
