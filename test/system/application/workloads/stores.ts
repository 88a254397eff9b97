/** Stores converge, keep acknowledged writes, and count each increment once. */
import { isDeepStrictEqual } from 'node:util';
import { createStore, type Store } from '../../../../src/modules/store/store.js';
import type { Application, Member, Workload } from '../application.js';

/** The default of `syncIntervalMs`. */
const SYNC_INTERVAL_MS = 10_000;

export class Stores implements Workload {
  readonly expose = [{ store: 'default', write: true }];
  readonly #replicas = new Map<Member, { store: Store; written: number; confirmed: number; increments: number }>();

  constructor(private readonly app: Application) {}

  /** Increments a counter that all members share. */
  async increment(member: Member): Promise<void> {
    const replica = this.#replicas.get(member);
    if (!replica) return;
    const written = replica.store.counter('total').increment();
    replica.increments++;
    await written;
  }

  async member(member: Member): Promise<void> {
    this.app.operations.expect(member, 'store');
    const replica = {
      store: await createStore(member.cluster, { durable: false }),
      written: 0,
      confirmed: 0,
      increments: 0,
    };
    this.#replicas.set(member, replica);
    // Two servers have each confirmed write, so it survives one crash.
    const acks = Math.min(2, this.app.options.servers ?? 3) - Number(this.app.servers.some((one) => one === member));
    member.repeat('store', 2000, async () => {
      await this.increment(member);
      await replica.store.set('shared', member.name);
      await replica.store.set(member.name, ++replica.written, { acks });
      replica.confirmed = replica.written;
    });
  }

  /** The data of each running replica. */
  #contents() {
    const running = [...this.#replicas].filter(([{ isRunning }]) => isRunning);
    return running.map(([member, { store }]) =>
      member.inspect(() => ({
        values: Object.fromEntries(store.entries<number>()),
        total: store.counter('total').value,
      })),
    );
  }

  async verify(): Promise<void> {
    const { app } = this;
    const replicas = [...this.#replicas];
    const agree = () => this.#contents().every((one, _, [first]) => isDeepStrictEqual(one, first));
    // TCP may deliver a killed member's last write long after a partition, and only to some replicas. The others get it from a sync.
    const deadlineMs = app.nowMs + (replicas.some(([{ hasCrashed }]) => hasCrashed) ? 3 * SYNC_INTERVAL_MS : 0);
    while (!agree() && app.nowMs < deadlineMs) await app.sleep(1000);
    if (!agree()) app.fail(`the stores differ: ${JSON.stringify(this.#contents())}`);
    const [first] = this.#contents();
    if (!first) return;
    for (const [{ name, isRunning, joinedMs }, { written, confirmed }] of replicas) {
      const value = first.values[name] ?? 0;
      if (Number.isFinite(joinedMs) && value < (isRunning ? written : confirmed))
        app.fail(`the store has ${value} for ${name}, which wrote ${written}, ${confirmed} with acks`);
    }
    const increments = (list: typeof replicas) => list.reduce((sum, [, one]) => sum + one.increments, 0);
    const [min, max] = [increments(replicas.filter(([{ hasCrashed }]) => !hasCrashed)), increments(replicas)];
    if (first.total < min || first.total > max) app.fail(`the counter is ${first.total}, not from ${min} to ${max}`);
  }
}
