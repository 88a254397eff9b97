/**
 * Knows the *plain* members: those that have said that they have no channels. Their end loses no channel message.
 *
 * | a member | is plain |
 * |---|---|
 * | has responded to our probe that it has no channels | yes |
 * | has not responded to us, but has said so to another hub | yes |
 * | has ever responded as a hub, or linked to us or to a peer | no |
 */
import type { MemberId } from '../../../index.js';

export class PlainMembers {
  /** What we know of each member that we have probed. The member table bounds it. */
  readonly #known = new Map<MemberId, 'nothing' | 'plain' | 'hub'>();

  has(id: MemberId | undefined): boolean {
    return id !== undefined && this.#known.get(id) === 'plain';
  }

  asked(id: MemberId): void {
    if (!this.#known.has(id)) this.#known.set(id, 'nothing');
  }

  /** A hub stays one. News that it is plain may be older, or be about a new process with its id. */
  learned(id: MemberId, kind: 'plain' | 'hub'): void {
    if (this.#known.has(id) && this.#known.get(id) !== 'hub') this.#known.set(id, kind);
  }

  removed(id: MemberId): void {
    this.#known.delete(id);
  }
}
