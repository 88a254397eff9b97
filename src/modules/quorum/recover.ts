/** Recovery by an operator, when a majority of the voters has lost its saved state. */
import { GossipError } from '../../base/errors.js';
import { readSavedState } from './messages.js';
import type { QuorumStorage } from './options.js';

/**
 * Recovers a quorum from one voter's saved state after so many voters have lost theirs that no
 * majority is left. It also works for elections and locks, which are built on quorums.
 *
 * Stop the voter, call this function once with its storage, and restart it. It becomes leader as
 * soon as **all** voters in the `voters` option follow it, which requires that none has newer
 * state. Commands stored only on the lost voters are gone. If several voters still have their
 * state, call this for each of them; the one with the newest state becomes leader. If a voter is
 * permanently gone, first replace it in `voters` on every member.
 *
 * If a majority still has its state, the call has no effect and the voter follows the others.
 * @throws GossipError `ERR_STORAGE` if the storage holds no valid state, and any error from `load`
 *   or `save`.
 * @example
 * ```ts
 * import { recoverQuorum } from 'isogossip/quorum';
 *
 * await recoverQuorum(storage); // the same as in createQuorum({ storage })
 * ```
 */
export async function recoverQuorum(storage: QuorumStorage): Promise<void> {
  const saved = readSavedState((await storage.load()) ?? undefined);
  if (!saved) throw new GossipError('ERR_STORAGE', 'the storage contains no saved voter state');
  await storage.save({ ...saved, recovers: true });
}
