/** The dashboard's page. It polls the handler while the tab is visible, and flags stale data. */
import type { Reading, View } from '../view.js';
import { createClusterPicture } from './cluster.js';
import { at, write } from './dom.js';
import { duration } from './format.js';
import { createMemberTable } from './members.js';
import { showCalls, showFindings, showLeaders, showTimeline, showTotals } from './panels.js';
import { createPlots } from './plots.js';

const POLL_MS = 2000;
const TIMEOUT_MS = 10_000;
/** A reading is stale when its refresh is this late. */
const LATE_MS = 10_000;

function start(): void {
  const showMembers = createMemberTable();
  const showPicture = createClusterPicture();
  const plot = createPlots(at('plots'));
  let view: View | undefined;
  // The wall clock, because it keeps running while the computer sleeps.
  let receivedMs = 0;
  let failure: string | undefined;
  let paused = false;
  let loading = false;

  const ageOf = ({ ageMs }: Reading<unknown>) => ageMs + Math.max(0, Date.now() - receivedMs);

  function show({ overview, rates, findings, timeline }: View): void {
    if (rates.value) plot({ atMs: receivedMs - rates.ageMs, rates: rates.value }, rates.intervalMs);
    if (findings.value) showFindings(findings.value);
    if (timeline.value) showTimeline(timeline.value);
    if (!overview.value) return;
    showTotals(overview.value, findings.value?.total);
    showLeaders(overview.value);
    showCalls(overview.value);
    showMembers(overview.value.members);
    showPicture(overview.value.members.rows);
  }

  function showFreshness(): void {
    const overview = view?.overview;
    const age = overview?.value && duration(ageOf(overview));
    const late = overview?.value && ageOf(overview) > overview.intervalMs + LATE_MS;
    const cause = paused ? undefined : (failure ?? overview?.error ?? (late ? 'Waiting for newer data.' : undefined));
    const status = paused ? 'Paused' : cause ? (age ? 'Stale' : 'No data') : age ? 'Live' : 'Loading …';
    write(at('status'), status);
    at('status').dataset.state = status === 'Live' ? 'connected' : 'waiting';
    write(at('me'), age ? `Updated ${age} ago` : '');
    at('stale').hidden = !cause;
    write(at('stale'), cause ? `${age ? `This data is ${age} old.` : 'There is no data yet.'} ${cause}` : '');
    document.body.classList.toggle('stale', Boolean(cause));
    showAge(at('doctor-note'), view?.findings);
    showAge(at('timeline-note'), view?.timeline);
  }

  function showAge(note: HTMLElement, reading: Reading<unknown> | undefined): void {
    const age = reading?.value ? `Checked ${duration(ageOf(reading))} ago` : '';
    write(note, reading?.error ? `${reading.error} ${age}` : age || 'Checking …');
    note.classList.toggle('failed', Boolean(reading?.error));
  }

  async function poll(): Promise<void> {
    if (loading || paused || document.hidden) return;
    loading = true;
    try {
      const next = await load();
      if (paused) return;
      [view, receivedMs, failure] = [next, Date.now(), undefined];
      show(next);
    } catch (error) {
      failure = (error as Error).message;
    } finally {
      loading = false;
      showFreshness();
    }
  }

  at('pause').addEventListener('click', () => {
    paused = !paused;
    write(at('pause'), paused ? 'Resume' : 'Pause');
    showFreshness();
    void poll();
  });
  document.addEventListener('visibilitychange', poll);
  setInterval(poll, POLL_MS);
  setInterval(showFreshness, 1000);
  void poll();
}

async function load(): Promise<View> {
  const unreachable = () => Promise.reject(new Error('The server does not respond.'));
  const options: RequestInit = { redirect: 'manual', signal: AbortSignal.timeout(TIMEOUT_MS) };
  const response = await fetch('?file=data.json', options).catch(unreachable);
  if (response.status >= 500) throw new Error(`The server responded with HTTP ${response.status}.`);
  if (!response.ok || !response.headers.get('content-type')?.includes('json')) {
    throw new Error('The server refused the request. Reload the page to log in again.');
  }
  return response.json().catch(unreachable);
}

start();
