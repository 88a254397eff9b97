/** The dashboard's panels without state: totals, leaders and locks, calls, findings and the timeline. */
import type { EventRow, Findings, Overview, Rows } from '../view.js';
import { at, element, fill, sign, write } from './dom.js';
import { count } from './format.js';

type Cell = string | (Node | string)[];

/** Shows the row of large numbers. */
export function showTotals(overview: Overview, findings: number | undefined): void {
  const { states, connections, locks, backend } = overview;
  const { alive = 0, suspect = 0, dead = 0 } = states;
  const total = (name: string, value: number | string | undefined, look = '') =>
    element(
      'div',
      '',
      element('dt', '', name),
      element('dd', value ? look : '', typeof value === 'number' ? count(value) : (value ?? '–')),
    );
  const ifUsed = (...args: Parameters<typeof total>) => (args[1] === undefined ? [] : [total(...args)]);
  fill(at('totals'), [
    total('Alive servers', alive, 'alive'),
    total('Suspect servers', suspect, 'suspect'),
    total('Dead servers', dead, 'dead'),
    total('Findings', findings, 'suspect'),
    ...ifUsed('Failing requests', overview.calls?.total ? overview.calls.failing : undefined, 'dead'),
    total('Locks held', locks?.total),
    total('Connections', connections),
    ...ifUsed('State followers', overview.stateFollowers),
    ...ifUsed('Overdue jobs', overview.overdueSchedules, 'suspect'),
    ...ifUsed('Unsaved writes', overview.unsavedWrites),
    ...(backend?.down
      ? [total('Backend', 'down', 'dead')]
      : ifUsed('Backend', backend && `${count(backend.latencyMs)} ms`)),
    ...ifUsed('Backend errors', backend?.errors),
  ]);
  write(
    at('cluster-text'),
    `Servers: ${alive} alive, ${suspect} suspect and ${dead} dead. The member table has the details.`,
  );
}

/** Shows who leads each election, and who holds each lock. */
export function showLeaders({ leaders, locks }: Overview): void {
  if (!leaders || !locks) return;
  const leaderRows = leaders.rows.map(({ kind, name, leader, token, voters }): Cell[] => [
    [name, element('small', '', kind)],
    leader === null ? [sign('dead'), 'no leader'] : [sign('leader'), leader],
    String(token ?? '–'),
    [Object.assign(element('span', '', String(voters.length)), { title: voters.join(', ') })],
  ]);
  const lockRows = locks.rows.map(({ name, holder, token, waiting }) => [name, holder, `${token}`, count(waiting)]);
  fill(at('leases'), [
    table(['Name', 'Leader', 'Token', 'Voters'], leaderRows, 'No member runs an election.'),
    ...more(leaders, 'p'),
    table(['Lock', 'Holder', 'Token', 'Waiting'], lockRows, 'No lock is held.'),
    ...more(locks, 'p'),
  ]);
}

/** Shows the servers' outgoing calls by request. */
export function showCalls({ calls, leaders }: Overview): void {
  // The members have not reported yet.
  if (!leaders) return;
  const rows = (calls?.rows ?? []).map(({ request, calls, failures, failingAt }): Cell[] => [
    [element('strong', '', request)],
    failingAt ? [element('span', 'failing', sign('dead'), 'failing'), element('small', '', `at ${failingAt}`)] : '–',
    count(calls),
    failures.length > 0
      ? failures.map(([code, times]) => element('span', 'pair', element('code', '', code), ` ${count(times)}`))
      : '0',
  ]);
  const empty = calls ? 'No server has made a call.' : 'No server reports its calls.';
  fill(at('call-table'), [
    table(['Request', 'Now', 'Calls', 'Failures'], rows, empty),
    ...(calls ? more(calls, 'p') : []),
  ]);
}

function table(titles: readonly string[], rows: readonly Cell[][], empty: string): HTMLElement {
  if (rows.length === 0) return element('p', 'soft', empty);
  const head = element('tr', '', ...titles.map((title) => element('th', '', title)));
  const body = rows.map((cells) => element('tr', '', ...cells.map((cell) => element('td', '', ...[cell].flat()))));
  return element('table', '', element('thead', '', head), element('tbody', '', ...body));
}

function more({ rows, total }: Rows<unknown>, name: 'p' | 'li'): HTMLElement[] {
  return total > rows.length ? [element(name, 'soft', `${count(total - rows.length)} more are not shown.`)] : [];
}

/** Shows the doctor's findings, and then its notes. */
export function showFindings(findings: Findings): void {
  const items = findings.rows.map(({ code, members, cause, details, fix }) =>
    element(
      'li',
      '',
      sign('suspect'),
      element(
        'div',
        '',
        element('p', '', element('strong', '', members), ' ', element('code', 'pair', code)),
        cause,
        ...details.map((detail) => element('small', '', detail)),
        element('small', '', `Fix: ${fix}`),
      ),
    ),
  );
  const notes = findings.notes.rows.map((note) => element('li', '', element('strong', 'word', 'Note'), note));
  const all = [...items, ...more(findings, 'li'), ...notes, ...more(findings.notes, 'li')];
  if (findings.outdated) all.unshift(element('li', 'soft', 'The cluster has changed. Checking again …'));
  fill(at('findings'), all.length > 0 ? all : [element('li', '', sign('alive'), 'No problems found.')]);
}

/** Shows the timeline, in the reader's time zone. */
export function showTimeline(events: readonly EventRow[]): void {
  const today = new Date().toDateString();
  const items = events.map((event) => {
    const date = new Date(event.atMs);
    const day = date.toDateString() === today ? '' : `${date.toLocaleDateString()} `;
    const time = element('time', 'soft', day + date.toLocaleTimeString([], { hourCycle: 'h23' }));
    const heading = element('p', '', time, ' ', element('strong', '', event.member));
    return element('li', '', sign(event.sign), element('div', '', heading, event.text));
  });
  fill(at('events'), items.length > 0 ? items : [element('li', 'soft', 'No events yet.')]);
}
