/** Leaves and clients go through faults of their own, while the servers' network is healthy. */
import { Application, Member, type Process, Server } from '../../application.js';
import { openPages } from '../../platform/page.js';
import { run } from '../../simulate.js';
import type { Counts } from '../check.js';
import { Fleet } from '../fleet.js';
import { describe, Ledger } from './ledger.js';
import { Tab } from './tab.js';
import { Verdict } from './verdict.js';

/** Faults begin in this period. */
const DAY_MS = 200_000;
/** After its faults, a tab has each message or a report within this time, and its calls have settled. */
const DUE_MS = 75_000;
/** Gateways keep broadcasts for a minute. Younger ones cannot rule out a loss. */
const OLD_MS = 65_000;
const STEP_MS = 1000;

const MILD = ['reset', 'silence', 'offline', 'flap', 'hide', 'freeze', 'sleep', 'setClock'] as const;
const BAD = [...MILD, 'freeze', 'sleep', 'sleep', 'sleep'] as const;

class Day {
  readonly app: Application;
  readonly fleet: Fleet;
  readonly ledger: Ledger;
  readonly tabs: Tab[] = [];
  readonly verdict: Verdict;
  #endMs = 0;

  constructor(
    seed: number,
    counts: Counts,
    private readonly isMild: boolean,
  ) {
    const app = new Application(seed, { workloads: [Ledger] });
    this.app = app;
    this.fleet = new Fleet(app, { seed: 'dns', lagMs: 0, caches: 0, addresses: 'ip', address: 'refuses' });
    this.ledger = app.workload(Ledger);
    this.verdict = new Verdict(app, this.ledger, this.tabs, counts);
    const { balanced } = app;
    app.balanced = () => balanced().filter((server) => server !== this.ledger.service);
  }

  async play(): Promise<void> {
    const { app, fleet, ledger, tabs, verdict } = this;
    await this.#begin();
    this.#endMs = app.nowMs + DAY_MS;
    void this.#traffic();
    await Promise.all([...tabs.map((tab) => this.#live(tab)), this.isMild || this.#atServers()]);
    app.isStopping = true;
    await fleet.wait(STEP_MS, STEP_MS);
    const all = [ledger.service, ...fleet.browsers];
    // The second round covers the calls that have resolved in the first.
    for (let round = 0; round < 2; round++) await Promise.all(all.map((process) => this.#recover(process)));
    verdict.checkAll();
    if (this.isMild) verdict.expectNoTrouble();
  }

  async #begin(): Promise<void> {
    const { app, fleet, ledger } = this;
    const pageOf = openPages(app.world, (host) => !(host instanceof Server));
    for (let n = fleet.oneOf(2, 3, 3); n > 0; n--) await fleet.whenReady(fleet.start());
    await app.sleep(this.isMild ? OLD_MS : fleet.oneOf(5000, OLD_MS));
    fleet.visit();
    fleet.visit();
    for (const process of fleet.browsers) {
      process.skewMs = fleet.oneOf(0, 0, 1, -1) * fleet.oneOf(30, 3600, 400 * 86_400) * 1000;
      this.tabs.push(new Tab(process, pageOf(process), fleet, ledger, this.isMild));
    }
    await app.sleep(10_000);
    if (!fleet.browsers.every((process) => ledger.rooms.has(process))) throw new Error('a tab has not subscribed');
  }

  /** A later message reveals a missing one, so some days are quiet. */
  async #traffic(): Promise<void> {
    const { app, fleet, ledger, tabs } = this;
    const everyMs = fleet.oneOf(1500, 6000, 60_000);
    for (;;) {
      await fleet.wait(0, 2 * everyMs);
      if (app.isStopping) return;
      const [{ server }, tab, other] = [
        fleet.oneOf(...fleet.serving),
        fleet.oneOf(...tabs),
        fleet.oneOf(...app.leaves),
      ];
      for (const kind of tab.incomingKinds)
        server.spawn(() => server.isActive && ledger.call(server, kind, tab.process));
      const kind = fleet.oneOf(...tab.kinds);
      const to = kind === 'send' && other !== tab.process ? other : ledger.service;
      if (tab.isAwake) tab.process.spawn(() => ledger.call(tab.process, kind, to));
    }
  }

  /** Faults come in rows. The tab must recover after each row, so that no later report covers a silent loss. */
  async #live(tab: Tab): Promise<void> {
    const { app, fleet, isMild } = this;
    const fault = () => tab[fleet.oneOf(...(isMild ? MILD : BAD))]();
    await fleet.wait(0, 30_000);
    while (app.nowMs < this.#endMs) {
      for (let left = isMild ? 1 : fleet.oneOf(1, 1, 2, 3); left > 0 && app.nowMs < this.#endMs; left--) {
        await (!isMild && fleet.oneOf(true, false, false, false, false) ? tab.backlog(fault) : fault());
        await fleet.wait(0, fleet.oneOf(500, 10_000));
      }
      await this.#recover(tab.process);
      await fleet.wait(isMild ? 30_000 : 0, 40_000);
    }
    const hasTime = app.nowMs < this.#endMs + DUE_MS;
    if (!isMild && hasTime && tab.process instanceof Member && fleet.oneOf(true, false)) await tab.sleepAndLeave();
  }

  async #recover(process: Process): Promise<void> {
    const { app, verdict } = this;
    const byMs = app.nowMs;
    for (; ; await app.sleep(STEP_MS)) {
      const [[lost], [open]] = [verdict.silentLosses(process, byMs), verdict.openCalls(process, byMs)];
      if (!lost && !open) return;
      if (app.nowMs < byMs + DUE_MS) continue;
      if (lost) app.fail(`${process.name} lacks ${describe(lost)}, without a report`);
      if (open) app.fail(`${describe(open)} does not settle`);
    }
  }

  /** The servers' clocks are set, or the gateways are replaced, or neither. */
  async #atServers(): Promise<void> {
    const { app, fleet } = this;
    const what = fleet.oneOf('nothing', 'deploy', 'all clocks', 'one clock');
    await fleet.wait(0, DAY_MS);
    if (what === 'nothing') return;
    if (what === 'deploy') {
      for (const old of fleet.running.slice(1)) {
        await fleet.whenReady(fleet.start());
        await fleet.wait(0, 10_000);
        await fleet.end(old, 'leave');
      }
      return;
    }
    const servers = what === 'all clocks' ? app.servers : [fleet.oneOf(...app.servers)];
    const set = (ms: number) => {
      app.log(`=== the date of ${servers.map(({ name }) => name)} is set by ${ms} ms`);
      for (const server of servers) server.skewMs += ms;
    };
    const stepMs = fleet.oneOf(1, -1) * fleet.oneOf(3, 30, 90, 600) * 1000;
    set(stepMs);
    if (what === 'all clocks') return;
    await fleet.wait(10_000, 120_000);
    set(-stepMs);
  }
}

function day(isMild: boolean) {
  return (seed: number, counts: Counts): Promise<void> => {
    const one = new Day(seed, counts, isMild);
    return run(one.app, () => one.play());
  };
}

/** Long sleeps and outages, backlogs, and wrong clocks at both ends. */
export const badTabDay = day(false);

/** One short fault at a time. */
export const ordinaryTabDay = day(true);
