/** Formats the members as a table of text. It needs no terminal, so tests can check it. */
import { styleText } from 'node:util';
import { printable } from '../base/line-logger.js';
import type { Member } from '../index.js';
import { toJson } from './values.js';

/** By state: a sign that needs no colour, and one of the sixteen basic colours. */
const LOOKS: Record<Member['state'], { sign: string; colour: Parameters<typeof styleText>[0] }> = {
  alive: { sign: '●', colour: 'green' },
  suspect: { sign: '?', colour: 'yellow' },
  dead: { sign: '✗', colour: 'red' },
  leaving: { sign: '↓', colour: 'cyan' },
  removed: { sign: '-', colour: 'gray' },
};

/** The space for a table. */
export interface TableSpace {
  columns: number;
  /** The largest number of lines, with the header. */
  rows: number;
  colour: boolean;
}

/** The name of a state with its sign. All are equally wide. */
export function stateText(state: Member['state'], colour: boolean): string {
  const look = LOOKS[state];
  const text = `${look.sign} ${state}`.padEnd(9);
  return colour ? styleText(look.colour, text, { validateStream: false }) : text;
}

/** One line for each member: this one first, then the others by state and address. Lines are cut to the width. */
export function renderTable(members: readonly Member[], selfId: string, space: TableSpace): string[] {
  const order = ['alive', 'suspect', 'leaving', 'dead', 'removed'];
  const sorted = [...members].sort(
    (a, b) =>
      Number(b.id === selfId) - Number(a.id === selfId) ||
      order.indexOf(a.state) - order.indexOf(b.state) ||
      (a.address < b.address ? -1 : 1),
  );
  const shown = sorted.slice(0, Math.max(1, sorted.length > space.rows - 2 ? space.rows - 3 : space.rows - 2));
  const addressWidth = Math.min(40, Math.max(7, ...shown.map(({ address }) => address.length)));
  const alive = members.filter(({ state }) => state === 'alive').length;
  const lines = [
    `${members.length} ${members.length === 1 ? 'member' : 'members'}, ${alive} alive`,
    `  ${'STATE'.padEnd(9)}  ${'ADDRESS'.padEnd(addressWidth)}  ${'ID'.padEnd(36)}  WIRE    TAGS, METADATA`,
  ].map((line) => cut(line, space.columns));
  for (const member of shown) {
    const address = cut(printable(member.address), addressWidth).padEnd(addressWidth);
    const rest = `  ${address}  ${member.id}  ${member.protocol.padEnd(6)}  ${aboutText(member)}`;
    const us = member.id === selfId ? '▸' : ' ';
    lines.push(`${us} ${stateText(member.state, space.colour)}${cut(rest, Math.max(0, space.columns - 11))}`);
  }
  if (shown.length < sorted.length) lines.push(`  … and ${sorted.length - shown.length} more`);
  return lines;
}

/** Tags and metadata in a short form. */
export function aboutText({ tags, metadata }: Pick<Member, 'tags' | 'metadata'>): string {
  const values = Object.entries(metadata).map(([key, value]) => `${key}=${JSON.stringify(toJson(value))}`);
  return printable([...tags.map((tag) => `#${tag}`), ...values].join(' '));
}

/** Cuts a text to a width, and marks the cut. The text has no colours. */
export function cut(text: string, width: number): string {
  const characters = Array.from(text);
  if (characters.length <= width) return text;
  return width < 1 ? '' : `${characters.slice(0, width - 1).join('')}…`;
}
