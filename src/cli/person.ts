/**
 * The interface for people: one line for each event. On a terminal, a table of the members is shown below the lines and
 * redrawn in place.
 */

import type { Writable } from 'node:stream';
import type { WriteStream } from 'node:tty';
import { createLineLogger, printable } from '../base/line-logger.js';
import type { Cluster } from '../index.js';
import { errorOutput, type Front, onMemberChange } from './front.js';
import { BACKLOG_BYTES_MAX, Output } from './output.js';
import { aboutText, renderTable, stateText } from './table.js';
import { toJson } from './values.js';

/** Many changes often come together. Source: guess, too short to notice. */
const REDRAW_MS = 50;

/** Creates the interface on standard output. If that is not a terminal, log lines go to `errorStream`. */
export function createPersonFront(stream: WriteStream, errorStream: Writable): Front {
  const output = new Output(stream, (count) => render(`dropped   ${count} lines, because output was read too slowly`));
  const errors = errorOutput(errorStream);
  const live = stream.isTTY === true;
  const colour = live && stream.hasColors();
  let cluster: Cluster | undefined;
  let drawn = 0;
  let timer: NodeJS.Timeout | undefined;

  const erase = () => (drawn > 0 ? `\u001b[${drawn}A\r\u001b[J` : '');
  const table = () => {
    drawn = 0;
    if (!cluster) return '';
    // A terminal of unknown size reports 0.
    const space = { columns: stream.columns || 80, rows: Math.max(4, (stream.rows || 24) - 3), colour };
    const lines = [...renderTable(cluster.members(), cluster.id, space), 'Press Ctrl-C to leave'];
    drawn = lines.length + 1;
    return `\n${lines.join('\n')}\n`;
  };
  const redraw = () => {
    timer = undefined;
    // The notice of dropped lines, or the next line, draws the table again.
    if (output.backlog >= BACKLOG_BYTES_MAX) return;
    output.write(() => erase() + table());
  };
  const changed = () => {
    if (live) timer ??= setTimeout(redraw, REDRAW_MS);
  };
  const render = (text: string): string => {
    const line = `${new Date().toTimeString().slice(0, 8)}  ${text}\n`;
    return live ? erase() + line + table() : line;
  };
  const print = (text: string) => output.write(() => render(text));

  return {
    logger: createLineLogger((line) => {
      if (live) print(line);
      else errors.write(() => `${line}\n`);
    }),
    attach(running, stop, gateway) {
      cluster = running;
      print(`started   ${running.id} at ${running.address}`);
      if (gateway !== undefined) print(`gateway   listening at ${gateway}`);
      onMemberChange(running, (member, previous) => {
        const about = aboutText(member);
        const was = previous === 'unknown' ? 'new' : `was ${previous}`;
        print(
          `${stateText(member.state, colour)} ${member.id} at ${printable(member.address)} (${was})${about && ` ${about}`}`,
        );
      });
      running.on('metadata', ({ member }) => {
        if (member.id !== running.id) print(`metadata  ${member.id} ${aboutText(member)}`);
        changed();
      });
      if (live) stream.on('resize', redraw);
      void output.broken.then(stop);
    },
    message({ type, name, from, data, tag }) {
      const text = JSON.stringify(toJson(data ?? null));
      const short = text.length > 200 ? `${text.slice(0, 200)}… (${text.length} characters)` : text;
      print(printable(`message   ${from.id} type ${name ?? type}${tag && ` #${tag}`}: ${short}`));
    },
    joinFailed({ code, message }) {
      const next = code === 'ERR_JOIN_REJECTED' ? '' : '; retrying in the background';
      print(printable(`not joined: ${message}${next}`));
    },
    async stopped() {
      clearTimeout(timer);
      cluster = undefined;
      output.write(() => render('stopped'), Number.POSITIVE_INFINITY);
      await output.flushed();
    },
  };
}
