/** Implements `cluster.waitFor`: waits until enough members are alive. */
import { sleep } from '../base/deadline.js';
import { GossipError } from '../base/errors.js';
import { checkSelector, readOptions } from '../base/read-options.js';
import type { Member } from './events.js';
import type { Shell } from './shell.js';

/** The options of `cluster.waitFor`. */
export interface WaitForOptions {
  /** The minimum number of alive members, including this one and leaves. */
  members: number;
  /** Counts only members with this tag. */
  tag?: string;
  /** Default: 30,000. `Infinity` waits without a limit. */
  timeoutMs?: number;
  /** Stops waiting when it aborts. */
  signal?: AbortSignal;
}

export async function waitFor(shell: Shell, options: WaitForOptions): Promise<Member[]> {
  const kinds = { members: 'positive', tag: 'text', timeoutMs: 'positive', signal: 'signal' } as const;
  const { members, tag, timeoutMs = 30_000, signal } = readOptions(options, kinds);
  checkSelector(options, 'tag');
  if (!Number.isInteger(members)) throw new GossipError('ERR_OPTION', 'option members must be a whole number');
  const { closing, subscribers } = shell;
  const { clock } = shell.options;
  const untilMs = clock.now() + timeoutMs;
  for (;;) {
    if (closing.aborted) throw closing.reason;
    if (signal?.aborted) throw new GossipError('ERR_ABORTED', 'waitFor was aborted', { cause: signal.reason });
    const alive = shell.members('alive').filter(({ tags }) => tag === undefined || tags.includes(tag));
    if (alive.length >= members) return alive;
    if (clock.now() >= untilMs) {
      const count = `only ${alive.length} of ${members} members are alive after ${timeoutMs} ms`;
      throw new GossipError('ERR_TIMEOUT', [count, ...shell.health().reasons].join('; '));
    }
    let remove = () => {};
    const work = new Promise((resolve) => {
      remove = subscribers.add('change', resolve);
    });
    await sleep(clock, untilMs - clock.now(), { work, signals: [closing, signal] });
    remove();
  }
}
