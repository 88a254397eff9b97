/** Runs a fleet through some situations, and then checks each accepted message at each subscriber. */
import { Application, Server } from '../application.js';
import { run } from '../simulate.js';
import { DUE_MS, EXCUSES, type Loss } from './excuses.js';
import { Fleet, type Replica, type Setup, SKEW_MS } from './fleet.js';
import { KNOWN_GAPS } from './known-gaps.js';
import { PLATFORM_DAYS } from './platform-days.js';
import { blind, crash, faultsOf, ORDINARY, type Situation, startAll } from './situations.js';
import { type Sent, type Subscriber, Traffic } from './traffic.js';

/** Without a fault, a server has a message within this time. */
const DELIVERY_MS = 1000;
/** The backend lists an ended replica for this long. */
const REGISTERED_MS = 15_000;
const STEP_MS = 5000;
/** Some message arrives within this time. */
const QUIET_MS = 120_000;

/** How often each thing happened, in one run or in many. */
export class Counts extends Map<string, number> {
  add(what: string, count = 1): void {
    this.set(what, (this.get(what) ?? 0) + count);
  }
}

type Accepted = Sent & { readonly taken: NonNullable<Sent['taken']> };

/** Whether a gap follows a message. At a server, the gap of a gateway also stands for its leaves. */
function hasGap({ process, gaps }: Subscriber, { from, taken }: Accepted): boolean {
  const names = [undefined, from, process instanceof Server ? taken.by.server : undefined];
  return gaps.some(({ atMs, of }) => atMs >= taken.atMs && names.includes(of));
}

class Check {
  readonly app: Application;
  readonly fleet: Fleet;
  readonly traffic: Traffic;
  /** Each lasts from the start of a fault until its gaps are due. */
  readonly #troubles: { fromMs: number; untilMs: number }[] = [];

  constructor(
    seed: number,
    private readonly counts: Counts,
    fixed: Partial<Setup> | undefined,
  ) {
    this.app = new Application(seed, { workloads: [Traffic] });
    this.fleet = new Fleet(this.app, fixed);
    this.traffic = Object.assign(this.app.workload(Traffic), { fleet: this.fleet });
  }

  get #settleMs(): number {
    return DUE_MS + (this.fleet.hasDatabase ? REGISTERED_MS : this.fleet.staleMs);
  }

  /** Some clusters are older than their caches when the situations begin. */
  async begin(prepare?: (replica: Replica) => void): Promise<void> {
    const { fleet } = this;
    await startAll(fleet, prepare);
    fleet.visit();
    fleet.visit();
    await this.app.sleep(fleet.oneOf(10_000, 10_000, 70_000));
  }

  async play(name: string, situation: Situation): Promise<void> {
    const { app, fleet } = this;
    const fromMs = app.nowMs;
    app.log(`=== ${name}`);
    await situation(fleet);
    if (!(name in ORDINARY || name in PLATFORM_DAYS))
      this.#troubles.push({ fromMs, untilMs: app.nowMs + this.#settleMs });
    await fleet.wait(0, 20_000);
  }

  async playSome(count: number, situations: Record<string, Situation>): Promise<void> {
    for (let n = 0; n < count; n++) await this.play(...this.fleet.oneOf(...Object.entries(situations)));
  }

  /**
   * Stops the traffic, waits until every gap is due, and fails the run for each loss without an excuse.
   * @param mayEndEarly - when no subscriber that stays waits for a message or a gap.
   */
  async finish(mayEndEarly = false): Promise<void> {
    const { app, traffic, counts } = this;
    const isWaiting = () =>
      traffic.sent.some(({ from, isAccepted }) => from.isRunning && isAccepted === undefined) ||
      traffic.subscribers.some((one) => one.process.isRunning && this.#lacking(one).some((sent) => !hasGap(one, sent)));
    const isQuiet = () => traffic.subscribers.every(({ received }) => received.size === 0);
    // Sparse traffic may have sent nothing yet.
    for (let ms = 0; ms < QUIET_MS && isQuiet(); ms += STEP_MS) await app.sleep(STEP_MS);
    app.isStopping = true;
    for (let ms = 0; ms < this.#settleMs && (!mayEndEarly || isWaiting()); ms += STEP_MS) await app.sleep(STEP_MS);
    for (const subscriber of traffic.subscribers) {
      counts.add('arrived', subscriber.received.size);
      counts.add('gaps', subscriber.gaps.length);
      for (const sent of this.#lacking(subscriber)) {
        if (hasGap(subscriber, sent)) counts.add('lost with a gap');
        else this.#judge(sent, subscriber);
      }
    }
    if (isQuiet()) app.fail('no message has arrived');
  }

  /** @param allowed - how many gaps a subscriber may have, beside the known ones. */
  limitGaps(allowed: (subscriber: Subscriber) => number): void {
    for (const subscriber of this.traffic.subscribers) {
      const { kind, process } = subscriber;
      const gaps = subscriber.gaps.filter((gap) => {
        const [known] = Object.entries(KNOWN_GAPS).find(([, applies]) => applies(gap, subscriber, this.fleet)) ?? [];
        if (known) this.counts.add(`gap: ${known}`);
        return !known;
      });
      // A browser that resumes may emit two in one turn.
      const times = gaps.flatMap(({ atMs }, at) =>
        atMs - (gaps[at - 1]?.atMs ?? 0) < 1 ? [] : (atMs / 1000).toFixed(3),
      );
      if (times.length > allowed(subscriber)) this.app.fail(`${process.name} has needless gaps (${kind}) at ${times}`);
    }
  }

  /** The accepted messages that a subscriber is owed, and has not received. */
  #lacking(subscriber: Subscriber): Accepted[] {
    const { fleet, traffic } = this;
    const { kind, process, sinceMs, received } = subscriber;
    // A server tells by its own clock whether a broadcast is from before its start. A user's messages begin with the page.
    const fromMs = kind === 'sendToUser' ? process.startMs : sinceMs + (kind === 'broadcast' ? SKEW_MS : 0);
    const untilMs = fleet.replicaOf(process)?.stopMs ?? Number.POSITIVE_INFINITY;
    const isOwed = (sent: Sent) => sent.calledMs > fromMs && sent.calledMs < untilMs && traffic.isFor(sent, subscriber);
    return traffic.sent.filter((sent): sent is Accepted => !!sent.isAccepted && !received.has(sent.n) && isOwed(sent));
  }

  #judge(sent: Accepted, subscriber: Subscriber): void {
    const { app, fleet, traffic, counts } = this;
    const { kind, process } = subscriber;
    const { by: sender, atMs } = sent.taken;
    const has = (one: Replica) =>
      traffic.subscribers.some((other) => other.process === one.server && other.received.has(sent.n));
    const holders = fleet.replicas.filter((one) => one === sender || has(one));
    let dueMs = atMs + DELIVERY_MS;
    for (const { fromMs, untilMs } of this.#troubles) if (fromMs <= dueMs) dueMs = Math.max(dueMs, untilMs);
    const loss: Loss = {
      fleet,
      sent,
      subscriber,
      sender,
      atMs,
      holders,
      isTroubled: dueMs > atMs + DELIVERY_MS,
      dueMs,
    };
    const [excuse] = Object.entries(EXCUSES).find(([, applies]) => applies(loss)) ?? [];
    counts.add(excuse ? `excuse: ${excuse}` : 'lost silently');
    if (excuse) return;
    const via = sent.from === sender.server ? '' : ` through ${sender.server.name}`;
    const when = (atMs / 1000).toFixed(3);
    app.fail(`${process.name} lacks ${kind} ${sent.n} of ${sent.from.name}${via}, sent at ${when}, without a gap`);
  }
}

function scenario(play: (check: Check) => Promise<void>, fixed?: Partial<Setup>) {
  return (seed: number, counts: Counts): Promise<void> => {
    const check = new Check(seed, counts, fixed);
    return run(check.app, () => play(check));
  };
}

/** Three situations, most of them faults. A third of the fleets on DNS also start without seeing each other. */
export const badDay = scenario(async (check) => {
  const { fleet } = check;
  const isBlind = fleet.setup.seed === 'dns' && fleet.oneOf(true, false, false);
  if (isBlind) await check.play('a blind start', () => check.begin((replica) => blind(fleet, replica)));
  else await check.begin();
  await check.playSome(isBlind ? 2 : 3, { ...faultsOf(fleet), rollingUpdate: ORDINARY.rollingUpdate });
  await check.finish(true);
});

/** Starts, updates, scaling and reconnects. */
export const ordinaryDay = scenario(async (check) => {
  await check.begin();
  await check.playSome(2, ORDINARY);
  await check.finish();
  check.limitGaps(() => 0);
});

/** The seeds take these days in turn. A worker that may have been cut off causes one gap, and none in channels. */
export function platformDay(seed: number, counts: Counts): Promise<void> {
  const days = Object.entries(PLATFORM_DAYS);
  const [name, { setup, situation }] = days[seed % days.length] as (typeof days)[number];
  const day = scenario(async (check) => {
    await check.begin();
    await check.play(name, situation);
    await check.finish();
    check.limitGaps(({ kind }) => (kind === 'broadcast' ? check.fleet.vanishedWorkers : 0));
  }, setup);
  return day(seed, counts).catch((cause) => {
    throw new Error(`${name}: ${cause.message}`, { cause });
  });
}

/** `kill -9` causes one gap in channels and inboxes. If the address does not refuse, it causes one more everywhere. */
export const dayWithCrash = scenario(async (check) => {
  await check.begin();
  await check.play('kill', (fleet) => crash(fleet, 'kill'));
  await check.finish();
  const { seed, address } = check.fleet.setup;
  const added = seed !== 'relay' && address === 'refuses' ? 0 : 1;
  check.limitGaps(({ kind }) => (kind === 'broadcast' ? 0 : 1) + added);
});
