/**
 * Produces the dashboard's data. All tabs share the same admin calls, whose intervals grow with the
 * cluster, so the load depends neither on the number of tabs nor on the number of members.
 */
import { sleep } from '../base/deadline.js';
import { PLATFORM_CLOCK } from '../base/io-clock.js';
import type { Admin } from '../modules/admin/types.js';
import { createRateMeter } from './rates.js';
import { createReader } from './reading.js';
import { namesOf, toEvents, toFindings, toOverview, withEarlierDeaths, withUnexplained } from './rows.js';
import type { Reading, View } from './view.js';

/** The interval of each call is `perMemberMs` times the number of servers, and at least `leastMs`. */
const INTERVALS = {
  members: { leastMs: 2000, perMemberMs: 2 },
  status: { leastMs: 2000, perMemberMs: 20 },
  events: { leastMs: 4000, perMemberMs: 60 },
  doctor: { leastMs: 60_000, perMemberMs: 300 },
  /** The doctor's, while the dead servers or the failing requests differ from those at its last check. */
  recheck: { leastMs: 10_000, perMemberMs: 60 },
};
/** How long a poll waits for calls in flight. It then gets their previous results. */
const WAIT_MS = 500;
/** How long polls share one serialized view. */
const REUSE_MS = 500;
/** Rates are not averaged over longer than this, or than three intervals. */
const RATE_GAP_MS = 30_000;

/** Returns a function that resolves to the current {@link View} as JSON. */
export function createFeed(admin: Admin, now: () => number): () => Promise<Reading<string>> {
  let servers = 0;
  /** The {@link faults} when the doctor last started. */
  let atCheck = '';
  const interval = (call: keyof typeof INTERVALS) => () =>
    Math.max(INTERVALS[call].leastMs, servers * INTERVALS[call].perMemberMs);
  const meter = createRateMeter();

  async function readMembers() {
    const list = await admin.members();
    servers = list.filter(({ via }) => !via).length;
    return list;
  }

  /** The dead servers, those that took their addresses, and the names of the failing requests. */
  function faults(): string {
    const report = status.latest().value?.report;
    const all = withEarlierDeaths(members.latest().value ?? [], report);
    const dead = all.filter(({ via, state }) => !via && state === 'dead');
    const addresses = new Set(dead.map(({ address }) => address));
    const successors = all.filter(({ address, via, state }) => !via && state === 'alive' && addresses.has(address));
    const ids = [...dead, ...successors].map(({ id, state }) => `${id} ${state}`);
    const failing = (report?.calls ?? []).flatMap(({ request, failingAt }) => (failingAt.length > 0 ? request : []));
    return [...ids, ...failing].sort().join();
  }

  async function readDoctor() {
    atCheck = faults();
    return { faults: atCheck, diagnosis: await admin.doctor() };
  }

  async function readStatus() {
    // The start of the call, because one slow member delays the end but not the others' counters.
    const startedMs = now();
    const report = await admin.status({ calls: true });
    return { report, rates: meter(report.members, startedMs, Math.max(RATE_GAP_MS, 3 * interval('status')())) };
  }

  const members = createReader(readMembers, interval('members'), now);
  const status = createReader(readStatus, interval('status'), now);
  const events = createReader(() => admin.events(), interval('events'), now);
  const doctor = createReader(readDoctor, () => interval(faults() === atCheck ? 'doctor' : 'recheck')(), now);

  async function readView(): Promise<string> {
    const work = Promise.all([members, status, events, doctor].map((reader) => reader.refresh()));
    await sleep(PLATFORM_CLOCK, WAIT_MS, { work });
    const [list, reports] = [members.latest(), status.latest()];
    const all = withEarlierDeaths(list.value ?? [], reports.value?.report);
    const view: View = {
      overview: {
        value: list.value && toOverview(all, reports.value?.report),
        ageMs: Math.max(list.ageMs, reports.ageMs),
        intervalMs: reports.intervalMs,
        error: list.error ?? reports.error,
      },
      rates: convert(reports, ({ rates }) => rates),
      findings: convert(doctor.latest(), ({ diagnosis, faults: checked }) => {
        const outdated = checked !== faults();
        const current = outdated ? diagnosis : withUnexplained(diagnosis, all, reports.value?.report);
        return toFindings(current, namesOf(all), outdated);
      }),
      timeline: convert(events.latest(), (timeline) => toEvents(timeline, all)),
    };
    return JSON.stringify(view);
  }

  const view = createReader(readView, () => REUSE_MS, now);
  return () => view.refresh().then(view.latest);
}

function convert<T, R>(reading: Reading<T>, to: (value: T) => R | undefined): Reading<R> {
  return { ...reading, value: reading.value === undefined ? undefined : to(reading.value) };
}
