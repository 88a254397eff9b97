/** `isogossip events` prints the recent membership and leadership changes as one timeline. */
import { columns, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

export const events: Command = {
  summary: 'show recent membership and leadership changes',
  async run({ connect, show }) {
    const timeline = await (await connect()).events();
    const rows = timeline.events.map(({ atMs, seenBy, message }) => [new Date(atMs).toISOString(), seenBy, message]);
    show(timeline, () => [...columns(['TIME', 'SEEN BY', 'EVENT'], rows), ...unansweredSection(timeline.unanswered)]);
    return 0;
  },
};
