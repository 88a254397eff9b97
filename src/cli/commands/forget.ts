/** `isogossip forget ID...` removes dead members everywhere. It exits with 1 if any may still be listed. */
import type { GossipError } from '../../base/errors.js';
import { forgetMember } from '../../modules/admin/repairs.js';
import { plural, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

/** Errors about one id. Any other error would repeat for the remaining ids. */
const REFUSALS = ['ERR_REFUSED', 'ERR_UNKNOWN_MEMBER'];

export const forget: Command = {
  summary: 'remove dead members everywhere',
  argument: 'ID',
  isRepeatable: true,
  async run({ connect, args, show, note }) {
    const { session } = await connect();
    let status = 0;
    for (const id of new Set(args.map((one) => one.trim().toLowerCase()))) {
      const result = await forgetMember(session, id).catch((error: GossipError) => {
        if (!REFUSALS.includes(error.code)) throw error;
        note(`isogossip forget: ${error.message}`);
      });
      if (!result || result.unanswered.length > 0) status = 1;
      if (!result) continue;
      const { forgottenBy, unanswered } = result;
      show(result, () => [
        `Removed ${id} at ${plural(forgottenBy.length, 'member')}.`,
        ...unansweredSection(unanswered),
      ]);
      if (unanswered.length > 0) {
        note(`${plural(unanswered.length, 'member')} may still list it; run the command again when they respond.`);
      }
    }
    return status;
  },
};
