/**
 * Keeps a reaction behind the broadcast that caused it. In one tree that is so by itself, because both take the same
 * links. A broadcast that takes one hop uses other connections, so any recent message counts as a possible cause:
 *
 * | the cause took | the next message | so |
 * |---|---|---|
 * | the tree | could take one hop | it takes the tree too |
 * | one hop | takes one hop | its sender sends every server a copy of the cause first |
 * | one hop | takes the tree | each member that pushes it sends a copy of the cause first |
 *
 * A server that has joined since the cause gets no copy, because it may have missed newer messages of that origin.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';
import type { MemberRow } from '../membership/row.js';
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

  constructor(private readonly context: Pick<Context, 'members' | 'nowMs'>) {}

  /** Records a message that this member has delivered. */
  add(held: Held): void {
    if (held.way === 'tree') {
      if (held.origin !== this.#treeOrigin) this.#otherTreeMs = this.#treeMs;
      this.#treeOrigin = held.origin;
      this.#treeMs = held.atMs;
    } else if (held.from !== undefined && this.#hops.push(held) > HOPS_MAX) this.#hops.shift();
  }

  /**
   * Whether this origin's next message must take the tree: a cause may be there, or must not be copied to every server.
   * Its own messages keep their order anyway.
   */
  needsTree(origin: MemberId, causes: readonly Held[]): boolean {
    const { members, nowMs } = this.context;
    if (nowMs - (origin === this.#treeOrigin ? this.#otherTreeMs : this.#treeMs) <= RECENT_MS) return true;
    return causes.some((held) => members.natives().some((row) => row.state === 'alive' && isNewer(row, held)));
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
    return this.#recent().filter((held) => {
      if (held.serial >= message.serial || held.origin === id || has(held, id)) return false;
      const row = this.context.members.get(id);
      return row !== undefined && !isNewer(row, held);
    });
  }

  #recent(): readonly Held[] {
    const hops = this.#hops;
    while (hops[0] && this.context.nowMs - hops[0].atMs > RECENT_MS) hops.shift();
    return hops;
  }
}

/** Whether a server has joined, returned or restarted since a message. */
function isNewer(row: Readonly<MemberRow>, held: Held): boolean {
  return row.stateMs > Math.ceil(held.atMs) || row.incarnation > held.messageId;
}
