/**
 * Store histories: a few replica state machines on a network that loses, duplicates, delays, reorders and partitions,
 * with wrong clocks, pauses, and restarts with or without a disk. Invariants are checked after every step, and
 * convergence after the faults end. `days.ts` runs the histories that span days.
 */

import type { GossipError } from '../../../src/index.js';
import { compareEntries, type Entry, type EntryData, idOf } from '../../../src/modules/store/entry.js';
import type { Effect, Input, ReplicaLimits, ReplicaOptions, Write } from '../../../src/modules/store/machine.js';
import { encodeStored, type Query, storedEntry } from '../../../src/modules/store/messages.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import type { StoredCell } from '../../../src/modules/store/persistence.js';
import { Replica } from '../../../src/modules/store/replica.js';
import { isMark } from '../../../src/modules/store/seen.js';
import { Random } from '../../../src/protocol/random.js';
import { EventQueue } from '../../../src/testing/event-queue.js';
import { Network } from '../../../src/testing/network.js';

const START_MS = Date.UTC(2026, 0, 1);
const ANSWER_MS = 5000;
const DRIFT_MS = 3000;

/** What a history is made of. */
export interface HistoryOptions {
  seed: number;
  replicas?: number;
  /** Faults and writes take so long. */
  busyMs?: number;
  writes?: number;
  /** Remembered for so long; short in histories in which it is to be forgotten. */
  tombstoneMs?: number;
  limits?: Partial<ReplicaLimits>;
  /** Members that cannot be reached are members no more, so that the others do not wait for them. */
  forgets?: boolean;
  /** Members that cannot be reached for so long are members no more. Default: at once when `forgets`, else never. */
  forgetMs?: number;
  /** Processes crash and successors take their addresses. */
  crashes?: boolean;
  /** All have a disk; otherwise by chance. */
  disks?: boolean;
  /** The limits are too low for all that is written: there is no agreement to be had. */
  small?: boolean;
  /** Tombstones are discarded early, so old versions may pass through. The last place is a leaf. */
  full?: boolean;
  /** The first place runs this class of the previous release, and never restarts. */
  released?: typeof Replica;
}

/** What a history came to. */
export type History = ReturnType<World['figures']>;

export interface Place {
  readonly index: number;
  member: string;
  /** The members that it knows, and since when each has been unreachable. */
  readonly knows: Map<string, number>;
  /** Its predecessors, which the others know to be gone because it has their address. */
  readonly former: string[];
  /** A laptop that is closed: nothing reaches it, and it does nothing. */
  asleep: boolean;
  readonly hasDisk: boolean;
  /** By how much its wall's clock is wrong as a rule, and by how much now. */
  usualSkewMs: number;
  skewMs: number;
  /** Its clock has been set. */
  jumped: boolean;
  replica: Replica | undefined;
  /** Counts the starts, so that what was meant for a former one is not for the next. */
  life: number;
  pausedUntilMs: number;
  wakeAtMs: number;
  readonly disk: Map<string, StoredCell>;
  diskFloor: number;
  /** The latest version of each entry since its last start, and which are gone. */
  seen: Map<string, EntryData>;
  /** The latest version of each cell that was ever here, in this life or on this disk, whatever became of it. */
  held: Map<string, EntryData>;
  answer: object | undefined;
  synced: boolean;
}

/** The sums that a writer had, the last of them now; all are kept while it could lose some. */
interface Sums {
  place: number;
  life: number;
  sums: number[];
  lost: boolean;
}

export class World {
  nowMs = 0;
  steps = 0;
  /** Limits that were reached and reported. */
  warnings = 0;
  /** Those of them about unconfirmed deletes. */
  discards = 0;
  readonly places: Place[];
  readonly random: Random;
  readonly network: Network;
  readonly options: Required<Omit<HistoryOptions, 'limits'>> & { limits: ReplicaLimits };
  readonly #agenda = new EventQueue();
  readonly #acked: EntryData[] = [];
  readonly #waiting = new Map<number, { cells: EntryData[]; place: Place; life: number }>();
  /** By entry, the newest version that was removed or has a TTL. */
  readonly ended = new Map<string, number>();
  readonly #sums = new Map<string, Sums>();
  #refs = 0;
  readonly counts = {
    writes: 0,
    acked: 0,
    restarts: 0,
    partitions: 0,
    /** Of the wall's clock, and writes that were refused because of one. */
    jumps: 0,
    tooEarly: 0,
    fetched: 0,
    collected: 0,
  };

  constructor(options: HistoryOptions) {
    this.random = new Random(options.seed);
    this.options = {
      replicas: 3 + this.random.below(3),
      busyMs: 15_000,
      writes: 40,
      tombstoneMs: 86_400_000,
      forgets: false,
      forgetMs: options.forgets ? 0 : Number.POSITIVE_INFINITY,
      small: false,
      full: false,
      released: Replica,
      crashes: false,
      disks: false,
      ...options,
      limits: { ...DEFAULT_STORE_LIMITS, ...options.limits },
    };
    this.network = new Network({ delayMs: 5, jitterMs: 40 }, this.random);
    this.places = Array.from({ length: this.options.replicas }, (_, index) => ({
      index,
      member: `m${index}`,
      hasDisk: this.random.below(2) === 0 || this.options.disks,
      usualSkewMs: 0,
      skewMs: 0,
      jumped: false,
      replica: undefined,
      life: 0,
      pausedUntilMs: 0,
      wakeAtMs: Number.POSITIVE_INFINITY,
      disk: new Map(),
      diskFloor: 0,
      seen: new Map(),
      held: new Map(),
      knows: new Map(),
      former: [],
      asleep: false,
      answer: undefined,
      synced: false,
    }));
  }

  /** Something happens later. */
  at(delayMs: number, happen: () => void): void {
    this.#agenda.add(this.nowMs + delayMs, { happen });
  }

  /** Lets time pass. */
  run(ms: number, until: () => boolean = () => false): void {
    const endMs = this.nowMs + ms;
    while (this.#agenda.nextMs <= endMs && !until()) {
      this.nowMs = Math.max(this.nowMs, this.#agenda.nextMs);
      this.#agenda.take()?.happen(this.nowMs);
      this.steps++;
    }
    if (this.#agenda.nextMs > endMs) this.nowMs = endMs;
  }

  start(place: Place): void {
    const hex = () => this.random.uint32().toString(16).padStart(8, '0');
    const options: ReplicaOptions = {
      name: 's',
      writer: hex() + hex(),
      random: () => this.random.unit(),
      limits: this.options.limits,
      syncIntervalMs: 1000,
      tombstoneMs: this.options.tombstoneMs,
      clockDriftMaxMs: DRIFT_MS,
    };
    place.replica = new (place.index === 0 ? this.options.released : Replica)(options);
    place.life++;
    place.seen = new Map();
    if (!place.hasDisk) place.held = new Map();
    place.synced = false;
    // There is no guarantee for a replica that restarts with its clock behind by more than `tombstoneMs`.
    place.skewMs = place.usualSkewMs;
    if (place.hasDisk && place.replica instanceof Replica) {
      const input: Input = {
        type: 'restore',
        entries: encodeStored(place.disk.values()),
        drop: [],
        floor: place.diskFloor,
        broadcasts: false,
      };
      place.replica.handle(input, this.nowMs, this.clock(place));
      for (const cell of place.replica.table.all()) place.seen.set(cell.id, cell);
    }
    this.look(place);
  }

  /** The wall's clock of a place is set; what is timed there goes on as before. */
  jump(place: Place, skewMs: number): void {
    place.skewMs = skewMs;
    place.jumped = true;
  }

  crash(place: Place): void {
    for (const sums of this.#sums.values()) {
      if (sums.place === place.index && sums.life === place.life && !place.hasDisk) sums.lost = true;
    }
    place.replica = undefined;
    place.life++;
    this.counts.restarts++;
  }

  /** Whether two nodes can reach each other. */
  reaches(place: Place, other: Place): boolean {
    const up = place.replica !== undefined && other.replica !== undefined && !place.asleep && !other.asleep;
    return (
      up &&
      this.network.passes(place.index, other.index, this.nowMs) &&
      this.network.passes(other.index, place.index, this.nowMs)
    );
  }

  /** Sends a replica the member list as its node would see it. */
  look(place: Place): void {
    const others = this.places.filter((one) => one !== place);
    const alive = others.filter((one) => this.reaches(place, one)).map(({ member }) => member);
    const { forgetMs } = this.options;
    if (forgetMs === Number.POSITIVE_INFINITY) for (const { member } of others) place.knows.set(member, this.nowMs);
    for (const member of alive) place.knows.set(member, this.nowMs);
    for (const [member, sinceMs] of place.knows) {
      if (!alive.includes(member) && this.nowMs - sinceMs >= forgetMs) place.knows.delete(member);
    }
    for (const other of others)
      if (alive.includes(other.member)) for (const one of other.former) place.knows.delete(one);
    const all = [...place.knows.keys()];
    const full = all.filter((one) => !this.options.full || one !== this.places.at(-1)?.member);
    this.input(place, { type: 'members', alive, all, full });
  }

  /** All find out within a second what has changed. */
  lookAround(): void {
    for (const place of this.places) this.at(this.random.unit() * 1000, () => this.look(place));
  }

  input(place: Place, input: Input): void {
    const { replica, life } = place;
    if (!replica || place.asleep) return;
    if (place.pausedUntilMs > this.nowMs) {
      this.at(place.pausedUntilMs - this.nowMs, () => place.life === life && this.input(place, input));
      return;
    }
    for (const effect of replica.handle(input, this.nowMs, this.clock(place))) this.#perform(place, effect);
    this.#check(place, replica);
    this.#rearm(place);
  }

  /** A write of an application; `majority`: it waits until over half of the places have it. */
  write(place: Place, write: Write, majority = false): void {
    const { replica, life } = place;
    if (!replica || place.asleep || place.pausedUntilMs > this.nowMs) return;
    this.counts.writes++;
    const ref = ++this.#refs;
    const wanted = majority ? { acks: Math.floor(this.places.length / 2), timeoutMs: 3000, ref } : undefined;
    let effects: Effect[];
    try {
      effects = replica.handle({ type: 'write', write, wanted }, this.nowMs, this.clock(place));
    } catch (error) {
      const { code } = error as GossipError;
      if (this.options.small && code === 'ERR_OVERLOADED') return;
      if (!place.jumped || code !== 'ERR_CLOCK') throw error;
      this.counts.tooEarly++;
      return;
    }
    const saved = effects.flatMap((effect) => (effect.type === 'save' ? effect.put : []));
    const cells = saved.filter((cell) => !isMark(cell));
    for (const cell of cells) {
      const id = idOf(cell);
      if (cell.removed || cell.expiresAtMs > 0) this.ended.set(id, Math.max(cell.time, this.ended.get(id) ?? 0));
      if (cell.kind === 'counter' && cell.writer === replica.vectors.writer) {
        const sums = this.#sums.get(id) ?? { place: place.index, life, sums: [0], lost: false };
        if (write.type === 'increment') sums.sums.push((sums.sums.at(-1) as number) + write.by);
        this.#sums.set(id, sums);
      }
    }
    if (majority) this.#waiting.set(ref, { cells, place, life });
    for (const effect of effects) this.#perform(place, effect);
    this.#check(place, replica);
    this.#rearm(place);
  }

  clock(place: Place): number {
    return START_MS + this.nowMs + place.skewMs;
  }

  #rearm(place: Place): void {
    const { replica, life } = place;
    if (!replica) return;
    const atMs = Math.max(this.nowMs, replica.wakeAtMs);
    if (atMs === Number.POSITIVE_INFINITY || atMs === place.wakeAtMs) return;
    place.wakeAtMs = atMs;
    this.at(atMs - this.nowMs, () => {
      if (place.life !== life || place.wakeAtMs !== atMs) return;
      place.wakeAtMs = Number.POSITIVE_INFINITY;
      this.input(place, { type: 'tick' });
    });
  }

  #perform(place: Place, effect: Effect): void {
    switch (effect.type) {
      case 'tell':
        for (const other of this.places) {
          if (other !== place) this.#carry(place, other, { type: 'told', from: place.member, message: effect.message });
        }
        return;
      case 'ask':
        this.#ask(place, effect.to, effect.what, effect.message, effect.ref);
        return;
      case 'answer':
        place.answer = effect.message;
        return;
      case 'save':
        if (place.hasDisk) {
          for (const cell of effect.put) place.disk.set(idOf(cell), storedEntry(cell));
          for (const cell of effect.drop) place.disk.delete(idOf(cell));
          place.diskFloor = effect.floor;
        }
        this.#watch(
          place,
          effect.put.filter((cell) => !isMark(cell)),
          effect.drop,
        );
        return;
      case 'settled': {
        const waiting = this.#waiting.get(effect.ref);
        this.#waiting.delete(effect.ref);
        if (effect.error || !waiting) return;
        this.counts.acked++;
        this.#acked.push(...waiting.cells);
        if (this.options.crashes) for (const cell of waiting.cells) this.#checkMajority(cell);
        return;
      }
      case 'warn':
        this.warnings++;
        if (effect.message.includes('discards deletes')) this.discards++;
        return;
      case 'synced':
        place.synced = true;
    }
  }

  /** What counts as written is at more than half of all places. */
  #checkMajority(cell: EntryData): void {
    const id = idOf(cell);
    const having = this.places.filter(({ held, seen, replica }) => {
      // It never had the entry, but already counts it as deleted.
      if (cell.removed && replica && !replica.table.get(id) && replica.merge.wasHere(cell)) return true;
      // A delete below the watermark drops the entry without saving a tombstone, which only `seen` records.
      const versions = [held.get(id), cell.removed ? seen.get(id) : undefined];
      return versions.some((one) => one && compareEntries(one, cell) >= 0);
    });
    if (having.length * 2 > this.places.length) return;
    throw new Error(`${having.length} of ${this.places.length} places are no majority: ${text(cell)}`);
  }

  #carry(from: Place, to: Place, input: Input, arrived?: () => void): void {
    const copies = this.network.copies(from.index, to.index);
    for (let copy = 0; copy < copies; copy++) {
      this.at(this.network.datagramMs(from.index, to.index), () => {
        if (!this.network.passes(from.index, to.index, this.nowMs)) return;
        if (arrived) arrived();
        else this.input(to, input);
      });
    }
  }

  #ask(from: Place, to: string, what: Query, message: object, ref: number): void {
    const other = this.places.find(({ member }) => member === to);
    const { life } = from;
    let settled = false;
    const settle = (answer: unknown) => {
      if (settled || from.life !== life) return;
      settled = true;
      this.input(from, { type: 'answered', from: to, message: answer, ref });
    };
    this.at(ANSWER_MS, () => settle(undefined));
    if (!other) return;
    const asked: Input = { type: 'asked', from: from.member, what, message, ref };
    this.#carry(from, other, asked, () => {
      const ask = () => {
        if (!other.replica || other.asleep) return;
        if (other.pausedUntilMs > this.nowMs) {
          this.at(other.pausedUntilMs - this.nowMs, ask);
          return;
        }
        other.answer = undefined;
        this.input(other, asked);
        const { answer } = other;
        if (answer) this.#carry(other, from, asked, () => settle(answer));
      };
      ask();
    });
  }

  /** What was once removed, or replaced, does not come back in the life of a replica. */
  #watch(place: Place, put: readonly EntryData[], drop: readonly EntryData[]): void {
    for (const cell of put) {
      const id = idOf(cell);
      const seen = place.seen.get(id);
      // A tombstone was collected before an older, unseen value arrived. That case is reported.
      const isLate = seen?.removed && cell.kind === 'register' && place.replica?.counters.cellsLate;
      const wasDiscarded = this.options.full || (seen?.removed && this.discards > 0);
      if (seen && !isLate && !wasDiscarded && compareEntries(cell, seen) < 0) {
        throw new Error(`m${place.index}: an old version is back: ${text(cell)} after ${text(seen)}`);
      }
      place.seen.set(id, cell);
      const held = place.held.get(id);
      if (!held || compareEntries(cell, held) > 0) place.held.set(id, cell);
    }
    for (const cell of drop) place.seen.set(idOf(cell), { ...cell, removed: true });
  }

  #check(place: Place, { table }: Replica): void {
    const { cellsMax, bytesMax } = this.options.limits;
    if (table.size > cellsMax || table.bytes > bytesMax) throw new Error(`m${place.index}: above its limits`);
  }

  /** Checks that fingerprints, sizes and indexes match the entries. */
  #audit(place: Place, { table }: Replica): void {
    let [low, high, bytes, empty] = [0, 0, 0, 0];
    const parts = new Uint32Array(table.fingerprints.length);
    for (const cell of table.all()) {
      low = (low ^ cell.hashLow) >>> 0;
      high = (high ^ cell.hashHigh) >>> 0;
      bytes += cell.bytes;
      parts[cell.part] = ((parts[cell.part] as number) ^ cell.hashLow) >>> 0;
      const isOver = cell.expiresAtMs > 0 && table.shown(cell) === undefined;
      if (cell.value === undefined || isOver) empty++;
      if (![...table.field(cell.kind, cell.key, cell.field)].includes(cell)) throw new Error('an index is wrong');
    }
    const is = [...table.root, table.bytes, table.empty].join();
    const right = is === [low, high, bytes, empty].join() && table.fingerprints.every((one, i) => one === parts[i]);
    if (!right) throw new Error(`m${place.index}: its sums are wrong`);
  }

  /** Whether all replicas that are there hold the same, but for what is forgotten somewhere. */
  agreed(): boolean {
    const up = this.places.flatMap(({ replica }) => replica ?? []);
    const floor = Math.max(...up.map(({ table }) => table.floor));
    const roots = new Set(up.map(({ table }) => table.rootAt(floor).join()));
    return roots.size === 1;
  }

  /** What there is to see at a replica. */
  visible(place: Place): string {
    const replica = place.replica as Replica;
    const seen = new Set<string>();
    for (const { kind, key, field } of replica.table.all()) {
      const value = replica.table.visible(kind, key, field, this.clock(place));
      if (value !== undefined) seen.add(`${kind} ${key} ${field} ${String(value)}`);
    }
    return [...seen].sort().join('\n');
  }

  /** Checks convergence: all replicas are equal, and everything that had to survive is present. */
  judge(): void {
    for (const place of this.places) if (place.replica) this.#audit(place, place.replica);
    const [first, ...others] = this.places.filter(({ replica }) => replica);
    for (const other of others) {
      const [one, two] = [this.visible(first as Place), this.visible(other)];
      if (one !== two) throw new Error(`not the same: m${(first as Place).index}\n${one}\nm${other.index}\n${two}`);
    }
    // A replica that was away for longer than tombstones are kept may have lost the writes of others.
    if (this.options.forgets) return;
    const { table } = (first as Place).replica as Replica;
    for (const cell of this.#acked) {
      const held = table.get(idOf(cell));
      if (held ? compareEntries(held, cell) >= 0 : (this.ended.get(idOf(cell)) ?? 0) >= cell.time) continue;
      throw new Error(`a write that had a majority is lost: ${text(cell)}, held ${held && text(held)}`);
    }
    for (const [id, { sums, lost }] of this.#sums) {
      const held = (table.get(id)?.value ?? 0) as number;
      if (lost ? !sums.includes(held) : held !== sums.at(-1)) {
        throw new Error(`a counter is wrong: ${id.replaceAll('\0', ' ')} is ${held} of ${sums}`);
      }
    }
  }

  /** The figures of it. */
  figures() {
    const up = this.places.flatMap(({ replica }) => replica ?? []);
    const sum = (name: keyof Replica['counters']) =>
      up.reduce((total, { counters }) => total + (counters[name] ?? 0), 0);
    return {
      ...this.counts,
      steps: this.steps,
      fetched: sum('cellsFetched'),
      collected: sum('collected'),
      cells: up[0]?.table.size ?? 0,
    };
  }
}

export function text({ kind, key, field, writer, time, removed }: EntryData | Entry): string {
  return `${kind} ${key} ${field} ${time} ${writer}${removed ? ' removed' : ''}`;
}

const KEYS = ['a', 'b', 'c'];
const FIELDS = ['x', 'y', 'z', 'n7'];

export function randomWrite(random: Random, ttl: boolean): Write {
  const key = KEYS[random.below(KEYS.length)] as string;
  const field = FIELDS[random.below(FIELDS.length)] as string;
  const value = random.below(1000);
  switch (random.below(8)) {
    case 0:
    case 1:
      return { type: 'put', kind: 'register', key, field: '', value, ttlMs: ttl && random.below(4) === 0 ? 2000 : 0 };
    case 2:
      return { type: 'remove', kind: 'register', key, field: '' };
    case 3:
      return { type: 'put', kind: 'set', key, field: `s${field}`, value: true, ttlMs: 0 };
    case 4:
      return { type: 'remove', kind: 'set', key, field: random.below(4) === 0 ? undefined : `s${field}` };
    case 5:
      return { type: 'put', kind: 'map', key, field, value, ttlMs: 0 };
    case 6:
      return { type: 'remove', kind: 'map', key, field: random.below(6) === 0 ? undefined : field };
    default:
      return { type: 'increment', key, by: random.below(9) - 2 };
  }
}

/** Runs one history with random faults. @throws Error: a rule was broken. */
export function runHistory(options: HistoryOptions): History {
  const world = new World(options);
  const { random, network, places } = world;
  const { busyMs, writes } = world.options;
  network.change({
    loss: random.below(3) * 0.1,
    duplicate: random.below(3) * 0.1,
    reorder: random.below(3) * 0.2,
  });
  const smallSkewMs = () => Math.floor((random.unit() * 2 - 1) * (DRIFT_MS / 2));
  for (const place of places) {
    place.usualSkewMs = random.below(2) * smallSkewMs();
    world.at(random.unit() * 2000, () => {
      world.start(place);
      world.lookAround();
    });
  }
  const any = () => places[random.below(places.length)] as Place;
  const during = () => 2000 + random.unit() * busyMs;
  for (let i = 0; i < writes; i++) {
    const write = randomWrite(random, true);
    world.at(during(), () => world.write(any(), write, random.below(3) === 0));
  }
  for (let i = random.below(4); i > 0; i--) {
    world.at(during(), () => {
      world.counts.partitions++;
      const left = places.filter(() => random.below(2) === 0).map(({ index }) => index);
      network.partition([left, places.map(({ index }) => index).filter((index) => !left.includes(index))]);
      world.lookAround();
      world.at(random.unit() * 6000, () => {
        network.heal();
        world.lookAround();
      });
    });
  }
  for (let i = random.below(3); i > 0; i--) {
    world.at(during(), () => {
      any().pausedUntilMs = world.nowMs + random.unit() * 4000;
    });
  }
  for (let i = random.below(3); i > 0; i--) {
    world.at(during(), () => {
      world.counts.jumps++;
      const place = any();
      const kind = random.below(3);
      if (kind === 0) place.usualSkewMs = smallSkewMs();
      // So far ahead that it is over before the end, or behind by an hour.
      world.jump(place, kind === 0 ? place.usualSkewMs : kind === 1 ? random.unit() * 20_000 : -3_600_000);
      world.at(random.unit() * 6000, () => {
        place.skewMs = place.usualSkewMs;
      });
    });
  }
  // Of those without a disk so many crash in all that a majority always has what it confirmed.
  let mayForget = Math.floor((places.length - 1) / 2);
  for (let i = random.below(4); i > 0; i--) {
    world.at(during(), () => {
      const place = any();
      if (!place.replica || (!place.hasDisk && mayForget-- <= 0)) return;
      world.crash(place);
      world.lookAround();
      world.at(random.unit() * 3000, () => {
        world.start(place);
        world.lookAround();
      });
    });
  }
  world.run(busyMs + 9000);
  network.heal();
  network.change({ loss: 0, duplicate: 0, reorder: 0 });
  for (const place of places) if (!place.replica) world.start(place);
  world.lookAround();
  world.run(2000);
  if (world.options.small) return world.figures();
  // A comparison that began before may take its time to be given up.
  world.run(120_000, () => world.agreed() && world.steps % 16 === 0);
  if (!world.agreed()) throw new Error(`no agreement after two minutes without faults`);
  // What has a time is over, by all clocks: what was written by one that was far ahead too.
  world.run(2 * DRIFT_MS);
  world.run(60_000, () => places.every(({ replica }) => replica?.table.expiresAtMs === Number.POSITIVE_INFINITY));
  world.judge();
  if (world.options.tombstoneMs < 60_000) {
    const left = () => places.reduce((sum, { replica }) => sum + (replica?.table.empty ?? 0), 0);
    world.run(300_000, () => left() === 0);
    if (left() > 0) throw new Error(`${left()} cells that were removed are not forgotten after five minutes`);
    if (!world.agreed()) world.run(60_000, () => world.agreed());
    world.judge();
  }
  return world.figures();
}
