/** `isogossip doctor` prints each fault with its fix. It exits with 1 if it has found any. */
import { plural, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

export const doctor: Command = {
  summary: 'find faults and print their fixes',
  async run({ connect, show }) {
    const diagnosis = await (await connect()).doctor();
    const { findings, checked, unanswered } = diagnosis;
    const found = findings.length > 0 ? plural(findings.length, 'problem') : 'no problems';
    show(diagnosis, () => [
      ...findings.flatMap(({ code, message, fix }) => [`${code}: ${message}`, `  fix: ${fix}`, '']),
      `Checked ${plural(checked, 'member')} and found ${found}.`,
      ...unansweredSection(unanswered),
    ]);
    return findings.length > 0 ? 1 : 0;
  },
};
