/**
 * The whole list of losses that may stay silent. Each is decided from what the platform did and what the seed returned,
 * and never from the library's own account of a loss. docs/reference/exceptions.md sums them up. The losses that
 * are missing here need what no fleet does: a fixed `id`, a Go peer, channels that open late, a leaf that leaves, or
 * 1,024 senders.
 */
import { BLIND_SPOTS } from './blind-spots.js';
import type { Fleet, Replica } from './fleet.js';
import type { Sent, Subscriber } from './traffic.js';

/** A `gap` is due about a minute after the sender has returned, its address refuses, or the seed has dropped it. */
export const DUE_MS = 75_000;

/** The first probe of a silent server has failed by then. */
const NOTICED_MS = 3000;
/** A seed has dropped an address once it has omitted it for this long. */
const UNLISTED_MS = 4900;
/** A gateway takes what it learns this soon after its join for the cluster's past. */
const JOINING_MS = 1000;

/** An accepted message that a subscriber lacks, with no `gap` after it. */
export interface Loss {
  readonly fleet: Fleet;
  readonly sent: Sent;
  readonly subscriber: Subscriber;
  /** The server that took the message, and when. */
  readonly sender: Replica;
  readonly atMs: number;
  /** The servers whose handlers got it, and the sender. */
  readonly holders: readonly Replica[];
  /** It was sent during a fault, or before the gaps of one were due. */
  readonly isTroubled: boolean;
  /** When the message or its `gap` had to arrive. */
  readonly dueMs: number;
}

type Lookup = Replica['lookups'][number];
type Excuse = (loss: Loss) => boolean;

const survivorsOf = ({ fleet, sender }: Loss) => fleet.replicas.filter(({ endMs }) => endMs > sender.endMs + DUE_MS);

const cutAt = ({ cuts }: Replica, atMs: number) =>
  cuts.find(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);

/** Nobody but the sender could know of it. */
const endedWithIt = (loss: Loss) =>
  loss.isTroubled && !loss.sender.server.isRunning && !survivorsOf(loss).some((one) => loss.holders.includes(one));

/** No survivor met the sender, each had a blind spot for each of its addresses, and one had this one. */
function unseen(spot: (typeof BLIND_SPOTS)[keyof typeof BLIND_SPOTS]): Excuse {
  return (loss) => {
    const { fleet, sender } = loss;
    const survivors = survivorsOf(loss);
    if (!endedWithIt(loss) || survivors.some(({ met }) => met.has(sender))) return false;
    const views = survivors.flatMap((survivor) =>
      sender.addresses.map((address) => ({ fleet, survivor, sender, address })),
    );
    const spots = views.map((view) => Object.values(BLIND_SPOTS).find((applies) => applies(view)));
    // The rarest one names the excuse.
    const ranked = Object.values(BLIND_SPOTS).filter((one) => spots.includes(one));
    return !spots.includes(undefined) && ranked.at(-1) === spot;
  };
}

export const EXCUSES: Record<string, Excuse> = {
  ...Object.fromEntries(
    Object.entries(BLIND_SPOTS).map(([name, spot]) => [`nobody met the sender, ${name}`, unseen(spot)]),
  ),

  'the sender went on after the seed had dropped it': (loss) => {
    const { fleet, sender, atMs } = loss;
    const lists = ({ addresses }: Lookup) => addresses.includes(sender.address);
    const hasDropped = ({ lookups }: Replica) => {
      const before = lookups.filter((one) => one.atMs <= atMs);
      const listedAt = before.findIndex(lists);
      // An older cache may omit it briefly, or list it once more.
      const omitsForLong = (first: Lookup, at: number) => {
        const last = before.findIndex((one) => one.atMs >= first.atMs + UNLISTED_MS);
        return at > listedAt && last > at && !before.slice(at, last + 1).some(lists);
      };
      const isFinal = (one: Lookup) =>
        one.atMs >= sender.listed.untilMs || !before.some((later) => later.atMs > one.atMs && lists(later));
      return listedAt >= 0 && before.some((one, at) => omitsForLong(one, at) && isFinal(one));
    };
    const neverReturned = sender.cuts.some(({ fromMs, untilMs }) => fromMs <= atMs && untilMs >= sender.endMs);
    return endedWithIt(loss) && neverReturned && fleet.replicas.some((one) => one !== sender && hasDropped(one));
  },

  'no seed listed the sender, and its address never refuses': (loss) =>
    endedWithIt(loss) &&
    loss.fleet.setup.seed !== 'relay' &&
    loss.sender.server.isOff &&
    !survivorsOf(loss).some(({ lookups }) => lookups.some(({ addresses }) => addresses.includes(loss.sender.address))),

  'the sender was cut off for under 3 s, and replaced at once': (loss) => {
    const { fleet, sender, atMs } = loss;
    const noticedMs = (cutAt(sender, atMs)?.fromMs ?? Number.NEGATIVE_INFINITY) + NOTICED_MS;
    const isSuccessor = ({ address, server }: Replica) =>
      address === sender.address && server.startMs >= sender.endMs && server.startMs < noticedMs;
    // Channels still report the lost link.
    return loss.sent.kind === 'broadcast' && endedWithIt(loss) && fleet.replicas.some(isSuccessor);
  },

  "the sender returned within 1 s of the join of a leaf's new gateway": ({ fleet, sent, subscriber, sender, atMs }) =>
    sent.kind === 'broadcast' &&
    cutAt(sender, atMs) !== undefined &&
    fleet.replicas.some(
      ({ server, met, admitted }) =>
        admitted.has(subscriber.process) &&
        server.startMs > atMs &&
        (met.get(sender) ?? Number.POSITIVE_INFINITY) <= server.joinedMs + JOINING_MS,
    ),

  'the subscriber ended before its gap was due': ({ fleet, subscriber, dueMs }) =>
    (fleet.replicaOf(subscriber.process)?.stopMs ?? Number.POSITIVE_INFINITY) < dueMs,

  'a broadcast was only in a server that was killed before another found it silent': ({ sent, holders, atMs, dueMs }) =>
    sent.kind === 'broadcast' &&
    holders.every((one) => {
      const cut = cutAt(one, atMs);
      return one.server.hasCrashed && one.endMs < dueMs && (!cut || cut.untilMs < cut.fromMs + NOTICED_MS);
    }),

  'the user was offline': ({ sent, subscriber }) => sent.kind === 'sendToUser' && sent.calledMs <= subscriber.sinceMs,
};
