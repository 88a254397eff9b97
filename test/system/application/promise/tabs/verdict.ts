/** Judges the records of a browser's day by the promises in docs/reference/guarantees.md. */
import { type Application, Member, type Process, Server } from '../../application.js';
import type { Counts } from '../check.js';
import { type Call, describe, type Ledger, seconds } from './ledger.js';
import type { Tab } from './tab.js';

/** Servers send toward a leaf's former gateway for this long after it has switched. */
const SWITCH_MS = 10_000;

export class Verdict {
  constructor(
    private readonly app: Application,
    private readonly ledger: Ledger,
    private readonly tabs: readonly Tab[],
    private readonly counts: Counts,
  ) {}

  /** The calls that had resolved by a time, and have neither reached a process nor been reported for it. */
  silentLosses(receiver: Process, byMs: number): Call[] {
    if (!receiver.isActive) return [];
    return this.#lacking(receiver, byMs).filter((call) => !this.#isReported(call, receiver));
  }

  /** The calls of a process from before a time that have not settled. */
  openCalls(sender: Process, byMs: number): Call[] {
    return this.ledger.calls.filter(({ from, calledMs, settled }) => from === sender && calledMs <= byMs && !settled);
  }

  /** Call it when all has settled. */
  checkAll(): void {
    const { ledger, counts } = this;
    this.#checkArrivals();
    for (const { process, wakingCalls } of this.tabs) {
      for (const call of wakingCalls) this.#expectArrival(call, 'a call after waking');
      counts.add('calls after waking', wakingCalls.length);
      if (process.isActive) counts.add('lost and reported', this.#lacking(process, this.app.nowMs).length);
    }
    counts.add('arrived', ledger.arrivals.length);
    counts.add('reports', ledger.reports.length);
    counts.add('rejected', ledger.calls.filter(({ settled }) => settled?.error).length);
  }

  /** After short faults, a page has nothing to reload, and nothing to send again. */
  expectNoTrouble(): void {
    const { app, ledger } = this;
    for (const { receiver, kinds, atMs } of ledger.reports)
      app.fail(`${receiver?.name} has a report (${kinds}) at ${seconds(atMs)}`);
    for (const call of ledger.calls)
      if (!(call.from instanceof Server) && (call.to ?? ledger.service) === ledger.service)
        this.#expectArrival(call, 'a call');
  }

  #expectArrival(call: Call, what: string): void {
    const { kind, from, arrivals, settled } = call;
    if (arrivals.has(this.ledger.service)) return;
    // It cannot know whether the request ran, so it never sends one again.
    if (kind === 'request' && !(from instanceof Member) && settled?.error)
      this.counts.add("excuse: a client's request ends with its connection");
    else if (this.#hasWaitedForReplay(call)) this.counts.add("excuse: a call's timeout ends during a slow replay");
    else this.app.fail(`${what} has not arrived: ${describe(call)}, ${settled?.error?.message ?? 'without an error'}`);
  }

  /** A leaf's request waits for the member list, and a channel message for its subscription. Both follow the replay. */
  #hasWaitedForReplay({ kind, from, calledMs, settled }: Call): boolean {
    if ((kind !== 'request' && kind !== 'channel') || settled?.error?.code !== 'ERR_TIMEOUT') return false;
    return (this.#tabOf(from)?.backlogs ?? []).some(
      ({ fromMs, untilMs }) =>
        fromMs < calledMs && settled.atMs <= untilMs && this.#hasConnected(from, fromMs, settled.atMs),
    );
  }

  #lacking(receiver: Process, byMs: number): Call[] {
    const isFor = ({ kind, from, to }: Call) =>
      to ? to === receiver : from !== receiver && (kind === 'channel' || receiver instanceof Member);
    return this.ledger.calls.filter(
      (call) =>
        call.settled && !call.settled.error && call.settled.atMs <= byMs && !call.arrivals.has(receiver) && isFor(call),
    );
  }

  /** A call may wait in its tab, so a report follows it only from when a server had it. No report excuses a server. */
  #isReported({ kind, from, calledMs, arrivals }: Call, process: Process): boolean {
    if (process instanceof Server) return false;
    const takenMs = from instanceof Server || arrivals.size === 0 ? calledMs : Math.min(...arrivals.values());
    return this.ledger.reports.some(
      ({ atMs, receiver, kinds, sender = from }) =>
        receiver === process && sender === from && kinds.includes(kind) && atMs >= takenMs,
    );
  }

  /** Each message arrives at most once, and after the earlier ones of its kind and sender. */
  #checkArrivals(): void {
    const { app, counts } = this;
    const seen = new Set<string>();
    const latest = new Map<string, Call>();
    for (const { call, at, atMs } of this.ledger.arrivals) {
      const [name, stream] = [`${call.n} ${at.name}`, `${call.kind} ${call.from.name} ${at.name}`];
      const last = latest.get(stream);
      if (seen.has(name)) {
        if (this.#mayRepeat(call, atMs)) counts.add('excuse: a clock was set back in a sleep');
        else app.fail(`${at.name} got ${describe(call)} again at ${seconds(atMs)}`);
      } else if (!last || last.n < call.n) latest.set(stream, call);
      else if (this.#mayBeOvertaken(call, at, atMs)) counts.add('excuse: no order while a leaf switches gateways');
      else if (call.kind !== 'request') app.fail(`${at.name} got ${describe(call)} after ${describe(last)}`);
      seen.add(name);
    }
  }

  #mayRepeat({ kind, from, calledMs }: Call, atMs: number): boolean {
    const sleeps = this.#tabOf(from)?.hiddenSleeps ?? [];
    return kind === 'channel' && sleeps.some(({ fromMs, untilMs }) => calledMs <= fromMs && untilMs <= atMs);
  }

  #mayBeOvertaken({ kind, from, calledMs }: Call, at: Process, arrivedMs: number): boolean {
    const leaves = { broadcast: [from], send: [from, at] }[kind as string] ?? [];
    return leaves.some((leaf) => this.#hasConnected(leaf, calledMs - SWITCH_MS, arrivedMs));
  }

  #hasConnected(process: Process, fromMs: number, untilMs: number): boolean {
    return this.ledger.connections.some(({ name, atMs }) => name === process.name && fromMs < atMs && atMs < untilMs);
  }

  #tabOf(sender: Process): Tab | undefined {
    return this.tabs.find(({ process }) => process === sender);
  }
}
