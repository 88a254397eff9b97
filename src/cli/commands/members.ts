/** `isogossip members` prints the member table of one member, once or whenever it changes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../base/errors.js';
import { byAddress } from '../../modules/admin/session.js';
import type { MemberInfo } from '../../modules/admin/types.js';
import { listOf, oneOf } from '../args.js';
import { columns } from '../columns.js';
import type { Command } from '../command.js';
import { cut } from '../table.js';

const STATES = ['alive', 'suspect', 'left', 'dead'] as const;
const LIBRARIES = { current: '', go: '(Go)' };
const WATCH_MS = 1000;
/** The table shows this many characters of metadata. */
const METADATA_MAX = 200;

export const members: Command = {
  summary: 'list the members',
  options: {
    tag: {
      type: 'string',
      multiple: true,
      value: 'T',
      help: 'only members with this tag; repeatable: with all of them',
    },
    state: { type: 'string', multiple: true, value: 'STATE', help: `only ${STATES.join(', ')} members; repeatable` },
    watch: { type: 'boolean', help: 'print the list again whenever it changes' },
  },
  async run({ connect, values, show, print, note, stopped }) {
    const { tag: tags = [], state = [] } = values as { tag?: string[]; state?: string[] };
    const states = listOf(state).map((one) => oneOf('state', one.toLowerCase(), STATES));
    const admin = await connect();
    const read = async () =>
      (await admin.members())
        .filter((one) => tags.every((tag) => hasTag(one, tag)))
        .filter((one) => states.length === 0 || states.includes(one.state))
        .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || byAddress(a, b));
    let shown = await read();
    show(shown, () => table(shown));
    if (!values.watch) return 0;

    const ended = stopped().then(() => 'ended' as const);
    let failure = '';
    while ((await Promise.race([ended, sleep(WATCH_MS)])) !== 'ended') {
      try {
        const now = await read();
        failure = '';
        if (JSON.stringify(now) === JSON.stringify(shown)) continue;
        shown = now;
        if (!values.json) print('', new Date().toTimeString().slice(0, 8));
        show(now, () => table(now));
      } catch (error) {
        if (!failure) note(`${errorMessage(error)}; still trying`);
        failure = errorMessage(error);
      }
    }
    return failure ? 1 : 0;
  },
};

/** A tag from `authorize` may itself contain commas and spaces. */
function hasTag({ tags }: MemberInfo, typed: string): boolean {
  return tags.includes(typed) || listOf([typed]).every((tag) => tags.includes(tag));
}

function table(all: readonly MemberInfo[]): string[] {
  const pairs = ({ metadata }: MemberInfo) =>
    Object.entries(metadata).map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  return columns(
    ['ID', 'ADDRESS', 'STATE', 'VERSION', 'TAGS', 'METADATA'],
    all.map((one) => [
      one.id,
      one.address,
      one.state,
      `${one.version} ${LIBRARIES[one.library]}`.trim(),
      one.tags.join(','),
      cut(pairs(one).join(' '), METADATA_MAX),
    ]),
  );
}
