/** The member table. It filters all members, and puts only one page of them into the document. */
import type { MemberRow, Rows } from '../view.js';
import { at, element, fill, sign, write } from './dom.js';
import { count } from './format.js';

const PAGE_ROWS = 50;

/** Sets up the table and its controls. Returns the function that shows new data. */
export function createMemberTable(): (members: Rows<MemberRow>) => void {
  const filter = at<HTMLInputElement>('filter');
  const state = at<HTMLSelectElement>('state');
  let members: Rows<MemberRow> = { rows: [], total: 0 };
  let page = 0;

  function draw(): void {
    const words = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
    const found = members.rows.filter((row) => (!state.value || row.state === state.value) && matches(row, words));
    const lastPage = Math.max(0, Math.ceil(found.length / PAGE_ROWS) - 1);
    page = Math.max(0, Math.min(page, lastPage));
    const start = page * PAGE_ROWS;
    const shown = found.slice(start, start + PAGE_ROWS);
    fill(at('rows'), shown.map(tableRow));
    const range = `${count(start + 1)}–${count(start + shown.length)} of ${count(found.length)}`;
    const omitted = members.total - members.rows.length;
    const rest = omitted > 0 ? ` (${count(omitted)} more are not loaded)` : '';
    write(at('range'), (found.length > 0 ? range : 'No member matches') + rest);
    // A button with `disabled` would lose the keyboard focus.
    at('previous').setAttribute('aria-disabled', String(page === 0));
    at('next').setAttribute('aria-disabled', String(page === lastPage));
  }

  function turnTo(next: number): void {
    page = next;
    draw();
    at('table').scrollTop = 0;
  }

  for (const control of [filter, state]) control.addEventListener('input', () => turnTo(0));
  at('previous').addEventListener('click', () => turnTo(page - 1));
  at('next').addEventListener('click', () => turnTo(page + 1));
  return (next) => {
    members = next;
    draw();
  };
}

function matches(row: MemberRow, words: readonly string[]): boolean {
  if (words.length === 0) return true;
  const pairs = row.metadata.map(([key, value]) => `${key}=${value}`);
  const fields = [row.id, row.name, row.address, row.state, roleOf(row), row.version, row.note, ...row.tags, ...pairs];
  const text = fields.join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Tabs close all the time, so those that are gone must not look like a crashed server. */
export const isGoneLeaf = ({ role, state }: MemberRow): boolean =>
  role === 'leaf' && (state === 'dead' || state === 'left');

const roleOf = ({ role, leader }: MemberRow): string => (leader ? `${role}, leader` : role);

function tableRow(row: MemberRow): HTMLElement {
  const name = element('th', '', row.name, element('small', '', roleOf(row)));
  name.scope = 'row';
  const look = isGoneLeaf(row) ? 'left' : row.state;
  const pairs = row.metadata.map(([key, value]) => element('span', 'pair', element('span', 'soft', `${key}=`), value));
  return element(
    'tr',
    '',
    name,
    element('td', look, sign(look), row.state, element('small', '', row.note ?? '')),
    element('td', '', row.address, Object.assign(element('small', '', element('bdi', '', row.id)), { title: row.id })),
    element('td', '', row.version),
    element('td', '', ...row.tags.map((tag) => element('span', 'tag', tag))),
    element('td', '', ...pairs),
  );
}
