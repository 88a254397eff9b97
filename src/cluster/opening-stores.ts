/**
 * An application often registers its handlers after `await createStore()`, which can take minutes. Meanwhile the member
 * keeps the direct messages that have no handler, and notes the types of such broadcasts. Those are not kept, because
 * most may be for other members.
 */

import type { GossipError } from '../base/errors.js';
import type { TypeKey } from '../messages/message-types.js';
import type { Cluster } from './cluster.js';
import type { Shell } from './shell.js';

/** Source: guess, more than an application defines. */
const TYPES_MAX = 1000;

/** A set that stops growing at its limit. Any type may then be missing from it. */
class MissedTypes extends Set<TypeKey> {
  override add(type: TypeKey): this {
    return this.size < TYPES_MAX ? super.add(type) : this;
  }
}

/**
 * Counts a store as opening until its promise settles.
 * @returns the promise for the application. It stays pending if the shutdown of the process closes the member, because
 *   a rejected top-level `await` would end the process in the middle of that.
 */
export async function whileStoreOpens(cluster: Cluster, opening: Promise<void>): Promise<void> {
  const { shell } = cluster;
  shell.notes.openingStores = (shell.notes.openingStores ?? 0) + 1;
  shell.inbox.early.missed ??= new MissedTypes();
  try {
    return await opening;
  } catch (error) {
    if (!shell.isExiting || (error as GossipError).code !== 'ERR_CLOSED') throw error;
  } finally {
    shell.notes.openingStores--;
    // The timer lets the application register its handlers, or open its next store.
    if (shell.inbox.early.missed?.size && !shell.closed.aborted) shell.options.clock.schedule(0, () => opened(shell));
    else opened(shell);
  }
  await new Promise(() => {});
}

/** Emits `gap` if a type that was missed has a handler now. */
function opened({ backlog, closed, inbox, notes, subscribers }: Shell): void {
  const { missed } = inbox.early;
  if (notes.openingStores || !missed || closed.aborted) return;
  inbox.early.missed = undefined;
  inbox.early.restart();
  if (missed.size === TYPES_MAX || [...missed].some((type) => inbox.hasHandler(type)))
    backlog.add(0, () => subscribers.call('gap', { member: undefined }));
}
