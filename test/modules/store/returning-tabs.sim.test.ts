/**
 * Tabs that write offline, sleep, close, and return after weeks in which the servers have forgotten all earlier writers.
 * Each key is written once, so the expected data is every key that nobody has deleted.
 */
import { expect } from 'vitest';
import { idOf } from '../../../src/modules/store/entry.js';
import type { Input, Write } from '../../../src/modules/store/machine.js';
import { encodeStored, storedEntry } from '../../../src/modules/store/messages.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import type { StoredCell } from '../../../src/modules/store/persistence.js';
import { Replica } from '../../../src/modules/store/replica.js';
import { WRITERS_MAX } from '../../../src/modules/store/seen.js';
import { Random } from '../../../src/protocol/random.js';
import { EventQueue } from '../../../src/testing/event-queue.js';
import { seeded } from '../../support/sim/seeded.js';

const START_MS = Date.UTC(2026, 0, 1);
const DAY_MS = 60_000;
const SYNC_MS = 10_000;

/** A server, or a browser with its database. */
class Host {
  replica: Replica | undefined;
  id = '';
  isOnline = true;
  wakeAtMs = Number.POSITIVE_INFINITY;
  readonly disk = new Map<string, StoredCell>();
  floor = 0;

  constructor(readonly isTab: boolean) {}
}

class Site {
  readonly servers = [new Host(false), new Host(false)] as const;
  readonly tabs = Array.from({ length: 3 }, () => new Host(true));
  readonly #hosts = [...this.servers, ...this.tabs];
  readonly #agenda = new EventQueue();
  #nowMs = 0;
  #writers = 0;
  /** The servers cannot reach each other, but still list each other. */
  isSplit = false;

  constructor(
    readonly random: Random,
    private readonly tabsMeet: boolean,
  ) {}

  #newWriter(): string {
    return (++this.#writers).toString(16).padStart(16, '0');
  }

  start(host: Host): void {
    host.id = this.#newWriter();
    host.wakeAtMs = Number.POSITIVE_INFINITY;
    const times = { syncIntervalMs: SYNC_MS, tombstoneMs: DAY_MS, clockDriftMaxMs: 1000 };
    const options = { name: 's', writer: host.id, limits: DEFAULT_STORE_LIMITS, isOfLeaf: host.isTab, ...times };
    host.replica = new Replica({ ...options, random: () => this.random.unit() });
    const entries = encodeStored(host.disk.values());
    this.input(host, { type: 'restore', entries, drop: [], floor: host.floor, broadcasts: false });
    this.look();
  }

  stop(host: Host): void {
    host.replica = undefined;
    this.look();
  }

  connect(host: Host, isOnline: boolean): void {
    host.isOnline = isOnline;
    this.look();
  }

  #peersOf(host: Host): Host[] {
    const isUp = (one: Host) => one.replica && one.isOnline;
    const sees = (one: Host) => one !== host && (this.tabsMeet || !one.isTab || !host.isTab);
    return isUp(host) ? this.#hosts.filter((one) => isUp(one) && sees(one)) : [];
  }

  look(): void {
    for (const host of this.#hosts) {
      const peers = this.#peersOf(host);
      const [all, full] = [peers.map(({ id }) => id), peers.flatMap(({ id, isTab }) => (isTab ? [] : id))];
      this.input(host, { type: 'members', alive: all, all, full, isLeaf: host.isTab });
    }
  }

  /** Other visitors load the page, and write to it. */
  loadPages(): void {
    const replica = this.servers[0].replica as Replica;
    replica.seen.merge(Array.from({ length: WRITERS_MAX }, () => [this.#newWriter(), replica.mint()] as const));
    this.input(this.servers[0], { type: 'write', write: put(`visit ${this.#writers}`), wanted: undefined });
  }

  /** @returns the response, if the input is a request. */
  input(host: Host, input: Input): object | undefined {
    const { replica } = host;
    if (!replica) return undefined;
    let response: object | undefined;
    for (const effect of replica.handle(input, this.#nowMs, START_MS + this.#nowMs)) {
      if (effect.type === 'answer') response = effect.message;
      if (effect.type === 'save' && host.isTab) {
        for (const entry of effect.put) host.disk.set(idOf(entry), storedEntry(entry));
        for (const entry of effect.drop) host.disk.delete(idOf(entry));
        host.floor = effect.floor;
      }
      if (effect.type === 'tell') {
        const told = { type: 'told', from: host.id, message: effect.message } as const;
        for (const to of this.#peersOf(host)) this.#send(host, to, () => this.input(to, told));
      }
      const to = effect.type === 'ask' && this.#hosts.find(({ id }) => id === effect.to);
      if (!to) continue;
      const { what, message, ref } = effect;
      this.#send(host, to, () => {
        const response = this.input(to, { type: 'asked', from: host.id, what, message, ref });
        this.#send(to, host, () => this.input(host, { type: 'answered', from: to.id, message: response, ref }));
      });
    }
    const atMs = Math.max(this.#nowMs, replica.wakeAtMs);
    if (atMs < host.wakeAtMs) {
      host.wakeAtMs = atMs;
      const happen = () => {
        if (host.replica !== replica || host.wakeAtMs !== atMs) return;
        host.wakeAtMs = Number.POSITIVE_INFINITY;
        this.input(host, { type: 'tick' });
      };
      this.#agenda.add(atMs, { happen });
    }
    return response;
  }

  #send(from: Host, to: Host, arrive: () => void): void {
    if (this.isSplit && !from.isTab && !to.isTab) return;
    const ids = from.id + to.id;
    const happen = () => ids === from.id + to.id && this.#peersOf(from).includes(to) && arrive();
    this.#agenda.add(this.#nowMs + 5 + this.random.unit() * 40, { happen });
  }

  run(ms: number): void {
    const endMs = this.#nowMs + ms;
    while (this.#agenda.nextMs <= endMs) {
      this.#nowMs = this.#agenda.nextMs;
      this.#agenda.take()?.happen(this.#nowMs);
    }
    this.#nowMs = endMs;
  }
}

/** Keys that start with `r` are registers, and the others fields of a map. */
const placeOf = (key: string) =>
  key.startsWith('r')
    ? ({ kind: 'register', key, field: '' } as const)
    : ({ kind: 'map', key: 'm', field: key } as const);
const put = (key: string): Write => ({ type: 'put', ...placeOf(key), value: 1, ttlMs: 0 });

function keysAt({ replica }: Host): string[] {
  const live = [...(replica?.table.all() ?? [])].filter(({ removed }) => !removed);
  return live.flatMap(({ key, field }) => (field.startsWith('visit') ? [] : field || key)).sort();
}

function runHistory(seed: number): void {
  const random = new Random(seed);
  const site = new Site(random, seed % 2 === 0);
  const { servers, tabs } = site;
  const pick = <T>(some: readonly T[]) => some[random.below(some.length)] as T;
  const [expected, deleted] = [new Set<string>(), new Set<string>()];
  /** A page has closed before any receipt could arrive, so nobody can tell whether these keys were deleted or lost. */
  const undecidable = new Set<string>();
  const write = (host: Host) => {
    const key = `${pick(['r', 'f'])}${expected.size + deleted.size}`;
    site.input(host, { type: 'write', write: put(key), wanted: undefined });
    expected.add(key);
    return key;
  };
  const remove = () => {
    const server = pick(servers);
    for (const key of keysAt(server).filter((one) => !undecidable.has(one) && random.below(3) === 0)) {
      site.input(server, { type: 'write', write: { type: 'remove', ...placeOf(key) }, wanted: undefined });
      expected.delete(key);
      deleted.add(key);
    }
  };
  const settle = () => {
    site.run(4 * SYNC_MS);
    for (const host of [...servers, ...tabs].filter(({ replica, isOnline }) => replica && isOnline))
      expect(keysAt(host).filter((key) => deleted.has(key))).toEqual([]);
  };
  const open = (tab: Host, isOnline: boolean) => {
    site.connect(tab, isOnline);
    if (!tab.replica) site.start(tab);
  };
  const leave = (tab: Host) => (random.below(2) === 0 ? site.stop(tab) : site.connect(tab, false));

  for (const server of servers) site.start(server);
  site.loadPages();
  site.run(DAY_MS);
  for (let round = 0; round < 4; round++) {
    for (const tab of tabs) {
      if (random.below(3) === 0) continue;
      // It may write before it connects, and reach the servers while they are apart.
      open(tab, false);
      if (random.below(2) === 0) write(tab);
      if (random.below(4) === 0) {
        // A visit that ends before the first periodic comparison.
        open(tab, true);
        site.run(4500);
        leave(tab);
        continue;
      }
      site.isSplit = random.below(2) === 0;
      const late = pick(servers);
      site.connect(late, !site.isSplit);
      open(tab, true);
      site.run(2 * SYNC_MS);
      site.connect(late, true);
      site.run(2 * SYNC_MS);
      site.isSplit = false;
      write(pick(servers));
      settle();
      const key = write(tab);
      const isAbrupt = random.below(4) === 0;
      if (isAbrupt) undecidable.add(key);
      site.run(isAbrupt ? random.below(100) : 1500);
      leave(tab);
      if (random.below(2) === 0) continue;
      open(tab, false);
      write(tab);
      leave(tab);
    }
    settle();
    remove();
    site.run(DAY_MS);
    if (random.below(4) > 0) site.loadPages();
    site.run(pick([2, 35]) * DAY_MS);
    if (random.below(2) === 0) continue;
    // A deploy, during which a tab returns.
    const [server, tab] = [pick(servers), pick(tabs)];
    site.stop(server);
    open(tab, true);
    site.start(server);
    settle();
    leave(tab);
  }
  for (const tab of tabs) open(tab, true);
  settle();
  for (const host of [...servers, ...tabs]) expect(keysAt(host)).toEqual([...expected].sort());

  // Both servers lose their data.
  for (const host of [...servers, ...tabs]) site.stop(host);
  for (const server of servers) site.start(server);
  site.run(3 * DAY_MS);
  site.start(pick(tabs));
  settle();
  for (const server of servers) expect(keysAt(server)).toEqual([...expected].sort());
}

seeded(4)('returning tabs lose no write and revive no key', 24, runHistory);

/** @returns a site whose first tab has an offline write that is older than every writer that the servers know. */
function withOldWrite(seed: number) {
  const site = new Site(new Random(seed), true);
  const [tab] = site.tabs as [Host];
  const write = (key: string) => site.input(tab, { type: 'write', write: put(key), wanted: undefined });
  for (const host of [...site.servers, ...site.tabs]) site.start(host);
  write('rfirst');
  site.run(2 * SYNC_MS);
  site.connect(tab, false);
  write('roffline');
  site.run(1000);
  // A collected deletion raises the watermark above that write.
  for (const change of [put('rx'), { type: 'remove', ...placeOf('rx') } as const])
    site.input(site.servers[0], { type: 'write', write: change, wanted: undefined });
  site.run(3 * DAY_MS);
  site.loadPages();
  site.run(3 * SYNC_MS);
  return { site, tab, write };
}

seeded(20)('writing after a return keeps the offline write', 25, (seed) => {
  const { site, tab, write } = withOldWrite(seed);
  site.connect(tab, true);
  for (let count = 0; count < 6; count++) {
    site.run(100 + site.random.below(900));
    write(`rtyping ${count}`);
  }
  site.run(6 * SYNC_MS);
  for (const host of [...site.servers, ...site.tabs]) expect(keysAt(host)).toContain('roffline');
});

seeded(3)('an old write outlives the server that confirmed it', 3, (seed) => {
  const { site, tab } = withOldWrite(seed);
  const [first, second] = site.servers;
  for (const host of [second, ...site.tabs.slice(1)]) site.connect(host, false);
  site.connect(tab, true);
  site.run(2 * SYNC_MS);
  for (const host of [first, tab]) site.stop(host);
  site.connect(second, true);
  site.start(tab);
  site.run(3 * SYNC_MS);
  expect(keysAt(second)).toContain('roffline');
});
