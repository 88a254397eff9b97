/** Hundreds of schedules, and the check that schedules give back all that they have taken. */
import { Capacity } from '../../../../src/modules/schedule/capacity.js';
import type { Schedule, ScheduledRun, ScheduleOptions } from '../../../../src/modules/schedule/index.js';
import type { Application, Member } from '../application.js';

type Cron = (name: string, expression: string, run: (run: ScheduledRun) => void, options: ScheduleOptions) => unknown;

/** A call that is in flight when a schedule closes times out after this long. */
const CALL_MS = 10_000;

/** The schedules of all processes on one set of locks. */
export class Schedules {
  readonly #open = new Map<Member, Schedule[]>();

  constructor(
    private readonly app: Application,
    private readonly locksName: string,
  ) {}

  add(member: Member, schedule: Schedule): void {
    this.#open.set(member, [...(this.#open.get(member) ?? []), schedule]);
  }

  /** Closes them, and checks that no slot or queue is still taken. */
  async expectIdle(): Promise<void> {
    const { app } = this;
    const check = async ([member, schedules]: [Member, Schedule[]]) => {
      await member.run(() => Promise.all(schedules.map((schedule) => schedule.close())));
      const capacity = Capacity.of({ cluster: member.cluster, name: this.locksName } as never);
      const taken = () => Object.entries(capacity).flatMap(([name, slots]) => (slots.isIdle === false ? name : []));
      for (let ms = 0; ms < CALL_MS && taken().length > 0; ms += 100) await app.sleep(100);
      if (taken().length > 0) app.fail(`the closed schedules of ${member.name} still take slots for ${taken()}`);
    };
    await Promise.all([...this.#open].filter(([{ isActive }]) => isActive).map(check));
  }
}

/** A schedule for each of 200 tenants, all due together. */
export class Tenants {
  static readonly COUNT = 200;
  /** By tenant: the latest firing that has run, and when. */
  readonly #latest = new Map<number, { atMs: number; startMs: number }>();
  #onRun: (() => void) | undefined;

  constructor(private readonly app: Application) {}

  /** Call it inside each process. */
  start(cron: Cron): void {
    for (let n = 0; n < Tenants.COUNT; n++) {
      const run = ({ at }: ScheduledRun) => {
        if (+at <= (this.#latest.get(n)?.atMs ?? 0)) this.app.fail(`tenant ${n} ran ${at.toISOString()} twice or late`);
        this.#latest.set(n, { atMs: +at, startMs: this.app.nowMs });
        this.#onRun?.();
      };
      cron(`tenant ${n}`, '*/20 * * * * *', run, { graceMs: 10_000 });
    }
  }

  /** Begins a fault while most claims of the next firing still wait, and checks that all run within 25 s after it. */
  async interrupt(fault: () => Promise<unknown>): Promise<void> {
    const { app } = this;
    await new Promise<void>((resolve) => {
      this.#onRun = () => app.world.time.at(app.nowMs, resolve);
    });
    await fault();
    const endMs = app.nowMs;
    const resumed = () => [...this.#latest.values()].filter(({ startMs }) => startMs > endMs).length;
    while (resumed() < Tenants.COUNT && app.nowMs < endMs + 25_000) await app.sleep(500);
    if (resumed() < Tenants.COUNT) app.fail(`only ${resumed()} tenants' jobs have run 25 s after the fault`);
  }
}
