/** Formats the results of the operator's commands as columns of text. */
import { printable } from '../base/line-logger.js';
import type { MemberRef, Unanswered } from '../modules/admin/types.js';
import { cut } from './table.js';

/** Longer cells are cut, except those of the last column. */
const CELL_MAX = 60;

/** Aligns rows under a header. Empty cells show a dash. */
export function columns(header: readonly string[], rows: readonly (readonly unknown[])[]): string[] {
  const last = header.length - 1;
  const cell = (value: unknown, at: number) => {
    const text = printable(String(value ?? '')) || '-';
    return at === last ? text : cut(text, CELL_MAX);
  };
  const all = [header, ...rows].map((row) => row.map(cell));
  const widths = header.map((_, at) => all.reduce((width, row) => Math.max(width, row[at]?.length ?? 0), 0));
  return all.map((row) => row.map((text, at) => (at === last ? text : text.padEnd(widths[at] ?? 0))).join('  '));
}

/** A table after an empty line, or nothing if it has no rows. */
export function section(header: readonly string[], rows: readonly (readonly unknown[])[]): string[] {
  return rows.length > 0 ? ['', ...columns(header, rows)] : [];
}

export function unansweredSection(unanswered: readonly Unanswered[]): string[] {
  return section(
    ['NO ANSWER FROM', 'ID', 'REASON'],
    unanswered.map(({ address, id, message }) => [address, id, message]),
  );
}

/** Returns a function that gives the address of a member, or its id if the member is not listed. */
export function addressOf(members: readonly MemberRef[]): (id: string) => string {
  const addresses = new Map(members.map(({ id, address }) => [id, address]));
  return (id) => addresses.get(id) ?? id;
}

export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
