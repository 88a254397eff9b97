/** `isogossip keys` prints by fingerprint which members have each key, and which encrypt with it. */
import { listKeys } from '../../modules/admin/repairs.js';
import { columns, section, unansweredSection } from '../columns.js';
import type { Command } from '../command.js';

export const keys: Command = {
  summary: 'show which members have and use which key',
  async run({ connect, show }) {
    const result = await listKeys((await connect()).session);
    const { keys: all, members, unanswered } = result;
    const share = (ids: readonly string[]) => `${ids.length} of ${members.length}`;
    const tables = () => [
      ...columns(
        ['KEY', 'HELD BY', 'ENCRYPTS AT'],
        all.map(({ fingerprint, heldBy, usedBy }) => [fingerprint, share(heldBy), share(usedBy)]),
      ),
      ...section(
        ['MEMBER', 'ID', 'ENCRYPTS WITH', 'ALSO HAS'],
        members.map(({ id, address }) => {
          const used = all.find(({ usedBy }) => usedBy.includes(id));
          const others = all.filter((key) => key !== used && key.heldBy.includes(id));
          return [address, id, used?.fingerprint, others.map(({ fingerprint }) => fingerprint).join(', ')];
        }),
      ),
    ];
    show(result, () => [
      ...(all.length > 0 ? tables() : ['No member reports a key.']),
      ...unansweredSection(unanswered),
    ]);
    return 0;
  },
};
