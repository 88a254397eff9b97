/** Replicas with their logs in virtual time. They have no cluster, so a run is cheap and depends only on its seed. */
import { DELAY_MS_MAX } from '../../../src/base/clock.js';
import { Driver } from '../../../src/base/drive.js';
import { GossipError } from '../../../src/base/errors.js';
import type { Logs } from '../../../src/modules/backend-logs.js';
import { DurableLog, Upkeep } from '../../../src/modules/store/durable.js';
import type { Entry } from '../../../src/modules/store/entry.js';
import { decodeItem, type Item } from '../../../src/modules/store/log-format.js';
import type { Effect, Input, Write } from '../../../src/modules/store/machine.js';
import { resolveStoreOptions } from '../../../src/modules/store/options.js';
import { Replica } from '../../../src/modules/store/replica.js';
import { WriteBehind } from '../../../src/modules/store/write-behind.js';
import { Random } from '../../../src/protocol/random.js';
import { MemoryLogs } from '../../../src/testing/memory-logs.js';

export const EPOCH_MS = Date.UTC(2026, 0, 1);
/** Small, so that a short run has many compactions of several pages. */
export const SIZES = { slackBytes: 1000, pageBytes: 3000 };
const OPTIONS = resolveStoreOptions({ tombstoneMs: 20_000, clockDriftMaxMs: 2000, syncIntervalMs: 4000 });
const READ_ITEMS = 8;

export class DurableWorld {
  nowMs = 0;
  readonly random: Random;
  readonly logs = new MemoryLogs(() => EPOCH_MS + this.nowMs);
  processes: Process[] = [];
  readonly errors: unknown[] = [];
  /** No message is lost, and no call fails by chance. */
  isCalm = true;
  downUntilMs = 0;
  compactions = 0;
  limits = OPTIONS.limits;
  /** Runs when an append has taken effect. If it throws, the response is lost. */
  afterAppend: ((process: Process, item: Item) => void) | undefined;
  #started = 0;
  /** The next one is last. */
  readonly #timers: { atMs: number; run: () => void; isAsync: boolean }[] = [];

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  get log() {
    return this.logs.items.get('default') ?? [];
  }

  set log(items) {
    this.logs.items.set('default', items);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.random.below(list.length)] as T;
  }

  fails(chance: number): boolean {
    return !this.isCalm && this.random.unit() < chance;
  }

  /** @param isAsync - promises must settle after it. */
  after(ms: number, run: () => void, isAsync = true): () => void {
    const timers = this.#timers;
    const timer = { atMs: Math.ceil(this.nowMs + ms), run, isAsync };
    let at = timers.length;
    while ((timers[at - 1]?.atMs ?? Number.POSITIVE_INFINITY) <= timer.atMs) at--;
    timers.splice(at, 0, timer);
    return () => void (timers.includes(timer) && timers.splice(timers.indexOf(timer), 1));
  }

  async pass(ms: number): Promise<void> {
    const endMs = Math.ceil(this.nowMs + ms);
    const settled = () => new Promise((resolve) => process.nextTick(resolve));
    // A tick that is queued in a microtask runs after all microtasks.
    await undefined;
    await settled();
    for (let next = this.#timers.at(-1); next && next.atMs <= endMs; next = this.#timers.at(-1)) {
      this.#timers.pop();
      this.nowMs = next.atMs;
      next.run();
      if (next.isAsync) await settled();
    }
    this.nowMs = endMs;
    if (this.errors.length > 0) throw this.errors[0];
  }

  /** @param durable - false for a leaf, or a member without the option. */
  start(durable = true): Process {
    const started = new Process(this, (++this.#started).toString(16).padStart(16, '0'), durable);
    this.processes.push(started);
    return started;
  }

  /** Opens the store in a process that meets nobody and writes nothing, as after a full stop. */
  async load(): Promise<Replica> {
    const loader = this.start();
    loader.cutUntilMs = Number.POSITIVE_INFINITY;
    void loader.opened.then(() => loader.kill());
    while (!loader.isDead) await this.pass(50);
    return loader.replica;
  }
}

export class Process {
  readonly replica: Replica;
  readonly opened: Promise<void>;
  isOpen = false;
  isDead = false;
  /** It reaches no other process, or no database, until then. */
  cutUntilMs = 0;
  offlineUntilMs = 0;
  readonly #latencyMs: number;
  readonly #driver: Driver<Input, Effect>;
  readonly #log: DurableLog | undefined;
  readonly #writeBehind: WriteBehind | undefined;
  #members: string | undefined;
  #response: object | undefined;
  #changed: Entry[] = [];

  constructor(
    private readonly world: DurableWorld,
    readonly id: string,
    readonly durable: boolean,
  ) {
    const clock = {
      epochMs: EPOCH_MS + world.random.below(500),
      now: () => world.nowMs,
      schedule: (ms: number, run: () => void) => this.#after(ms, run, true),
    };
    this.#latencyMs = world.pick([1, 5, 60]);
    const awaitsSave = (entry: string) => this.#log?.lacks(entry) ?? false;
    this.replica = new Replica({
      ...OPTIONS,
      limits: world.limits,
      writer: id,
      durable,
      awaitsSave,
      random: () => world.random.unit(),
    });
    const failed = (error: unknown) => void world.errors.push(error);
    this.#driver = new Driver<Input, Effect>(
      {
        handle: (input) => this.replica.handle(input, world.nowMs, world.nowMs + clock.epochMs),
        wakeAtMs: () => this.replica.wakeAtMs,
        perform: (effect) => this.#perform(effect),
        failed,
      },
      { ...clock, schedule: (ms, run) => this.#after(ms, run) },
    );
    const host = {
      clock,
      log() {},
      closed: new AbortController().signal,
      failed: (...args: unknown[]) => failed(args[2]),
    };
    if (durable)
      this.#log = new DurableLog(
        host,
        this.#logs(),
        new Upkeep(clock),
        this.replica,
        (one) => this.#driver.dispatchOrThrow(one),
        SIZES,
      );
    this.#writeBehind = this.#log && new WriteBehind(this.#log, clock.schedule);
    this.opened = Promise.resolve(this.#log?.open()).then(() => this.#watchMembers(), failed);
  }

  get unsaved(): number {
    return this.#log?.unsaved().length ?? 0;
  }

  kill(): void {
    this.isDead = true;
    this.world.processes = this.world.processes.filter((one) => one !== this);
  }

  /** @returns the new versions, and in a durable process the promise of the write. */
  write(write: Write): { entries: Entry[]; saved: Promise<unknown> | undefined } {
    this.#changed = [];
    this.#driver.dispatchOrThrow({ type: 'write', write, wanted: { acks: 0, timeoutMs: 10_000, ref: 0 } });
    return { entries: this.#changed.splice(0), saved: this.#writeBehind?.saved(DELAY_MS_MAX) };
  }

  async flush(): Promise<void> {
    this.#log?.includeOthers();
    this.#writeBehind?.save(this.#log?.unsaved() ?? [], [], 0);
    await this.#writeBehind?.saved(DELAY_MS_MAX);
  }

  #after(ms: number, run: () => void, isAsync = false) {
    return this.world.after(ms, () => this.isDead || run(), isAsync);
  }

  #peers(): Process[] {
    const isConnected = (one: Process) => one.isOpen && one.cutUntilMs <= this.world.nowMs;
    return isConnected(this) ? this.world.processes.filter((one) => one !== this && isConnected(one)) : [];
  }

  /** An unreachable member is forgotten at once, so it never delays the collection of tombstones. */
  #watchMembers(): void {
    this.isOpen = true;
    const alive = this.#peers().map(({ id }) => id);
    if (this.#members !== alive.join()) this.#driver.dispatch({ type: 'members', alive, all: alive, full: [] });
    this.#members = alive.join();
    this.#after(1500, () => this.#watchMembers());
  }

  #send(id: string, receive: (to: Process) => void): void {
    const to = this.#peers().find((one) => one.id === id);
    if (to && !this.world.fails(0.05)) to.#after(1 + this.world.random.below(20), () => receive(to));
  }

  #perform(effect: Effect): void {
    const from = this.id;
    if (effect.type === 'tell') {
      for (const id of this.replica.alive)
        this.#send(id, (to) => to.#driver.dispatch({ ...effect, type: 'told', from }));
    } else if (effect.type === 'ask') {
      this.#send(effect.to, (to) => {
        to.#response = undefined;
        to.#driver.dispatch({ ...effect, type: 'asked', from });
        const message = to.#response;
        to.#send(from, () => this.#driver.dispatch({ type: 'answered', from: to.id, message, ref: effect.ref }));
      });
    } else if (effect.type === 'answer') this.#response = effect.message;
    else if (effect.type === 'save') this.#changed.push(...(effect.put as Entry[]).filter(({ id }) => id));
    else if (effect.type === 'log') {
      this.#log?.track(effect.entries);
      if (effect.isOwn) this.#writeBehind?.save(effect.entries, [], 0);
    }
  }

  /** A command may take effect after its timeout or after a crash, and its response may be lost. */
  #call<T>(command: () => Promise<T>): Promise<T> {
    const { world } = this;
    const delayMs = () => 1 + world.random.below(this.#latencyMs);
    return new Promise((resolve, reject) => {
      const fail = (ms: number) => this.#after(ms, () => reject(new GossipError('ERR_UNREACHABLE', 'reset')), true);
      const respond = (result: T) =>
        world.fails(0.01) ? fail(1) : this.#after(delayMs(), () => resolve(result), true);
      if (this.isDead || world.nowMs < Math.max(world.downUntilMs, this.offlineUntilMs)) return void fail(1000);
      const isLate = world.fails(0.005);
      if (isLate) fail(4000);
      world.after(isLate ? 4000 + world.random.below(8000) : delayMs(), () => command().then(respond, () => fail(1)));
    });
  }

  #logs(): Logs {
    const { world } = this;
    const { logs } = world;
    return {
      label: 'model',
      problem: undefined,
      appendLog: (name, bytes) =>
        this.#call(async () => {
          await logs.appendLog(name, bytes);
          world.afterAppend?.(this, decodeItem({ number: 0, id: '', bytes }));
        }),
      readLog: (_, after) =>
        this.#call(async () => {
          const start = world.log.findIndex(({ id }) => id === after?.id) + 1;
          const items = world.log.slice(start, start + READ_ITEMS);
          const hasMore = start + READ_ITEMS < world.log.length;
          return { nowMs: EPOCH_MS + world.nowMs, continues: start > 0, items, hasMore };
        }),
      trimLog: async (_, before) => {
        const trimSome = async () => {
          const count = world.log.findIndex(({ id }) => id === before.id);
          if (count > 0 && count <= READ_ITEMS) world.compactions++;
          return world.log.splice(0, Math.min(count, READ_ITEMS)).length;
        };
        while ((await this.#call(trimSome)) > 0);
      },
    };
  }
}
