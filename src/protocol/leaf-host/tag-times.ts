/**
 * Tracks since when the leaves of the cluster have had their tags, so that a replay has no broadcast from before. A
 * gateway knows that time exactly only for a tag that it has given itself.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';
import type { MemberRow } from '../membership/row.js';
import { isScopeTag } from '../user-tag.js';
import type { LeafRecord } from './leaf-host.js';

/** How late a gateway may learn of a tag that another has given. Source: guess; gossip is done by then. */
const GOSSIP_MS = 5000;

/** A leaf got a tag at some time between these two. */
interface Grant {
  readonly earliestMs: number;
  readonly latestMs: number;
}

const ALWAYS: Grant = { earliestMs: Number.NEGATIVE_INFINITY, latestMs: Number.NEGATIVE_INFINITY };

/** A broadcast, and when it arrived here. */
interface Tagged {
  readonly origin: MemberId;
  readonly tag: string;
  readonly atMs: number;
}

/** Whether a leaf had the tags that a broadcast needs when that arrived. */
export interface HadTags {
  /** Only these are replayed. */
  surely(broadcast: Tagged): boolean;
  /** A leaf that lacks one of these has a gap. */
  possibly(broadcast: Tagged): boolean;
}

export class TagTimes {
  readonly #grants = new WeakMap<MemberRow, ReadonlyMap<string, Grant>>();

  /** @param needsSharedTag - leaves hear each other only if they share a tag. */
  constructor(
    private readonly core: Pick<Context, 'members' | 'nowMs'>,
    rows: Iterable<MemberRow>,
    private readonly needsSharedTag: boolean,
  ) {
    for (const row of rows) this.update(row);
  }

  /** @param attachedMs - when the leaf attached, if it is at this gateway. */
  update(row: MemberRow | undefined, attachedMs?: number): void {
    if (!row?.via) return;
    const { nowMs } = this.core;
    const known = this.#grants.get(row);
    const added = known ? { earliestMs: attachedMs ?? nowMs - GOSSIP_MS, latestMs: attachedMs ?? nowMs } : ALWAYS;
    this.#grants.set(row, new Map(row.tags.map((tag) => [tag, known?.get(tag) ?? added])));
  }

  /** Call it for a leaf that attaches, before its row changes. */
  of({ id, tags, incarnation }: LeafRecord): HadTags {
    const { members, nowMs } = this.core;
    const row = members.get(id);
    const known = row && this.#grants.get(row);
    // Otherwise the leaf had a connection whose tags are unknown here.
    const isCurrent = row !== undefined && row.incarnation >= incarnation;
    const added = { earliestMs: isCurrent ? nowMs : Number.NEGATIVE_INFINITY, latestMs: nowMs };
    const own = new Map(tags.map((tag) => [tag, known?.get(tag) ?? added]));
    const check =
      (bound: keyof Grant) =>
      ({ origin, tag, atMs }: Tagged) => {
        const had = (grant: Grant | undefined) => grant !== undefined && grant[bound] <= atMs;
        if (tag !== '' && !had(own.get(tag))) return false;
        const sender = this.needsSharedTag ? members.get(origin) : undefined;
        const theirs = sender && this.#grants.get(sender);
        if (!theirs) return true;
        const shared = tags.filter((one) => theirs.has(one) && !isScopeTag(one));
        return shared.length === 0 || shared.some((one) => had(own.get(one)) && had(theirs.get(one)));
      };
    return { surely: check('latestMs'), possibly: check('earliestMs') };
  }
}
