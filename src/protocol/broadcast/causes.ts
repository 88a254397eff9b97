/**
 * Keeps a reaction behind the broadcast that caused it. In one tree that is so by itself, because both take the same
 * links. A broadcast that takes one hop uses other connections, so any recent message counts as a possible cause:
 *
 * | the cause took | the next message | so |
 * |---|---|---|
 * | the tree | could take one hop | it takes the tree too |
 * | one hop | takes one hop | its sender sends every server a copy of the cause first |
 * | one hop | takes the tree | each member that pushes it sends a copy of the cause first |
 */
import type { MemberId } from '../../base/member-id.js';
import { type Held, has } from './message-cache.js';

/**
 * A message is a possible cause for this long. By then the other servers have read it too, even if their event loop was
 * blocked. Source: guess, above the longest task of a healthy server.
 */
const RECENT_MS = 500;
/** Source: twice the broadcasts of a second that make a cluster busy. Then none takes one hop. */
const HOPS_MAX = 256;

export class Causes {
  /** The latest messages that took one hop from another server, oldest first. */
  readonly #hops: Held[] = [];
  /** We have sent every server a copy of the messages up to this serial. */
  #copiedSerial = -1;
  /** The latest message in the tree, and when the latest one of any other origin came. */
  #treeOrigin: MemberId | undefined;
  #treeMs = Number.NEGATIVE_INFINITY;
  #otherTreeMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly context: { readonly nowMs: number }) {}

  /** Records a message that this member has delivered. */
  add(held: Held): void {
    if (held.way === 'tree') {
      if (held.origin !== this.#treeOrigin) this.#otherTreeMs = this.#treeMs;
      this.#treeOrigin = held.origin;
      this.#treeMs = held.atMs;
    } else if (held.from !== undefined && this.#hops.push(held) > HOPS_MAX) this.#hops.shift();
  }

  /** Whether a cause of this origin's next message may be in the tree. Its own messages keep their order anyway. */
  isInTree(origin: MemberId): boolean {
    return this.context.nowMs - (origin === this.#treeOrigin ? this.#otherTreeMs : this.#treeMs) <= RECENT_MS;
  }

  /** The copies that must precede a message in one hop. If it takes one, the caller calls {@link copied}. */
  forAll(): Held[] {
    return this.#recent().filter(({ serial }) => serial > this.#copiedSerial);
  }

  copied(causes: readonly Held[]): void {
    this.#copiedSerial = causes.at(-1)?.serial ?? this.#copiedSerial;
  }

  /** The copies that must precede a message on the link to a neighbor. */
  forLink(id: MemberId, message: Held): Held[] {
    return this.#recent().filter((held) => held.serial < message.serial && held.origin !== id && !has(held, id));
  }

  #recent(): readonly Held[] {
    const hops = this.#hops;
    while (hops[0] && this.context.nowMs - hops[0].atMs > RECENT_MS) hops.shift();
    return hops;
  }
}
