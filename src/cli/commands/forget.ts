/** `isogossip forget ID` removes a dead member everywhere. It exits with 1 if a live member was missed. */
import { forgetMember } from '../../modules/admin/repairs.js';
import { plural, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

export const forget: Command = {
  summary: 'remove a dead member everywhere, also from store majorities',
  argument: 'ID',
  async run({ connect, argument, show, note }) {
    const result = await forgetMember((await connect()).session, argument.trim().toLowerCase());
    const { id, forgottenBy, unanswered } = result;
    show(result, () => [`Removed ${id} at ${plural(forgottenBy.length, 'member')}.`, ...unansweredSection(unanswered)]);
    note(
      'Make sure that its process is really stopped. If it still runs behind a partition, both sides',
      'can reach a majority and accept conflicting writes.',
    );
    if (unanswered.length === 0) return 0;
    note(`${plural(unanswered.length, 'member')} may still count it; run the command again when they respond.`);
    return 1;
  },
};
