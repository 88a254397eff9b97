/**
 * Keeps a starting member unready while it may still be the only one by mistake. A seed with another key
 * cannot reject a join, because it cannot read it. It does respond to an admin request that it cannot read.
 */
import type { GossipError } from '../base/errors.js';
import type { Core } from '../protocol/member.js';
import type { Extension, Shell } from './shell.js';

/** The part of `joinTimeoutMs` after which a silent seed is checked. The rest is left for the check. */
const SILENT_SHARE = 0.3;
/** How long another key keeps a member unready. The wait ends, so that a rollout can replace the key. Source: guess. */
const OTHER_KEY_MS = 60_000;

/** @param hello - sends an admin request. It rejects with `ERR_KEY` if the keys differ. */
export function checkSeeds(shell: Shell, hello: (address: string, timeoutMs: number) => Promise<unknown>): Extension {
  const { seeds, contacts } = shell.core as Core;
  const { clock, timing } = shell.options;
  let cancel: (() => void) | undefined;
  let otherKey: { readonly reason: string; readonly untilMs: number } | undefined;
  // A member is ready at once if no seed listens yet. It then stays ready, but still reports another key for a while.
  const lastCheckMs = clock.now() + OTHER_KEY_MS;
  const isChecking = () => !otherKey && (seeds.isStarting || (!seeds.hasMet && clock.now() < lastCheckMs));

  const check = async (address: string): Promise<void> => {
    const error = await hello(address, timing.joinTimeoutMs).then(
      () => undefined,
      (failure: GossipError) => failure,
    );
    if (error?.code !== 'ERR_KEY' || !isChecking() || shell.closed.aborted) return;
    const reason = `the seed ${address} has another key than this member; give all members the same key and cipher`;
    otherKey = { reason, untilMs: seeds.isStarting ? clock.now() + OTHER_KEY_MS : 0 };
    const wait = `; unless it meets another member, this one is not ready for ${OTHER_KEY_MS / 1000} s`;
    shell.logger.error(seeds.isStarting ? reason + wait : reason);
  };
  shell.closed.addEventListener('abort', () => cancel?.());

  return {
    perform({ type }) {
      if (type !== 'lookup' || !isChecking()) return;
      cancel ??= clock.schedule(timing.joinTimeoutMs * SILENT_SHARE, () => {
        cancel = undefined;
        if (isChecking()) for (const address of seeds.joining) void check(address);
      });
    },
    notReady() {
      if (otherKey && !seeds.hasMet && clock.now() < otherKey.untilMs) return [{ kind: 'key', text: otherKey.reason }];
      // Its own address has responded, but another seed may still turn out to reject it.
      const isWaiting = seeds.isFirstJoin && !seeds.hasMet && contacts.alone && shell.status.connection === 'connected';
      return isWaiting ? [{ kind: 'seed', text: 'waiting for the other seeds to respond' }] : [];
    },
  };
}
