/** Responds to a request for newer entries with one page of them, and names the requester's entries that are missing here. */
import type { ReplicaContext } from './context.js';
import { compareEntries, type Entry, type EntryData, endOf, idOf } from './entry.js';
import type { Merge } from './merge.js';
import {
  check,
  encodeEntries,
  number,
  type PullResponse,
  partsOf,
  readNumbers,
  readVersions,
  record,
} from './messages.js';
import type { OwnWriters } from './own-writers.js';
import { Page } from './page.js';
import { pagesIn } from './pull-window.js';
import { isOnlyForHolders } from './replaced.js';

interface PulledReplica extends ReplicaContext {
  readonly isLeaf: boolean;
  readonly ownWriters: OwnWriters;
  readonly merge: Merge;
  aheadMs(time: number): number;
}

/** @throws GossipError */
export function respondToPull(replica: PulledReplica, message: unknown, isCongested?: boolean): PullResponse {
  const { table, options, seen, isLeaf, ownWriters } = replica;
  const of = partsOf(record(message).m);
  const parts = readNumbers(record(message).p, of);
  check(parts.length <= of);
  const floor = number(record(message).f);
  const horizon = isLeaf ? number(record(message).h ?? 0) : 0;
  const oldThrough = isLeaf ? 0 : Math.min(table.floor, seen.horizon);
  const theirs = new Map<string, EntryData>();
  const [gone, old]: [number[], number[]] = [[], []];
  for (const [place, one] of readVersions(message, options.limits).entries()) {
    if (!one) continue;
    const id = idOf(one);
    theirs.set(id, one);
    if (table.get(id)) continue;
    if (replica.merge.wasHere(one)) gone.push(place);
    else if (one.time <= oldThrough) old.push(place);
  }
  const encodedBytes = isCongested ? undefined : options.encodedBytes;
  const window = Math.max(1, number(record(message).l ?? 1));
  // Without an offer, the requests that are already in flight share one small page.
  const page = new Page(
    encodedBytes ? window : 1 / pagesIn(window),
    (entries) => encodedBytes?.(encodeEntries(options.name, entries)) ?? 0,
  );
  let done = 0;
  const rest = { x: gone, ...(old.length > 0 && { y: old }), ...(encodedBytes && ({ l: 1 } as const)) };
  const response = () => {
    const entries = [...page.entries];
    const hasFuture = entries.some(({ time }) => replica.aheadMs(time) > 0);
    return { ...replica.messageOf(entries), d: done, ...rest, ...(hasFuture && ({ a: 1 } as const)) };
  };
  for (const part of parts) {
    for (const entry of table.inPart(part, of)) {
      const held = theirs.get(entry.id);
      // The peer has forgotten removed entries below its GC watermark, and does not need them.
      const isOver = endOf(entry) <= floor || ownWriters.isStale(entry, floor, horizon);
      if (held ? compareEntries(entry, held) <= 0 : isOver || isOnlyForHolders(entry, replica)) continue;
      // The entry that replaced this one may be in a later part. Without it, the peer would see the field deleted.
      const replacement =
        entry.removed && held && !held.removed ? latestValue(table.field(entry.kind, entry.key, entry.field)) : [];
      if (!page.add([...replacement, entry])) return response();
    }
    done++;
  }
  return response();
}

/** The latest of these entries that has a value, if there is one. */
function latestValue(entries: readonly Entry[]): Entry[] {
  return entries
    .filter(({ value }) => value !== undefined)
    .sort(compareEntries)
    .slice(-1);
}
