/**
 * The whole list of losses that may stay silent. Each is decided from what the platform did and what the seed returned,
 * and never from the library's own account of a loss.
 */
import type { Fleet, Replica } from './fleet.js';
import type { Sent, Subscriber } from './traffic.js';

/** A `gap` is due about a minute after the sender has returned, its address refuses, or the seed has dropped it. */
export const DUE_MS = 75_000;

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

const survivorsOf = ({ fleet, sender }: Loss) => fleet.replicas.filter(({ endMs }) => endMs > sender.endMs + DUE_MS);

/** Its address appeared in a lookup while it ran, and was not in the first. */
function couldDoubt({ lookups: [first, ...later] }: Replica, { address, server, endMs }: Replica): boolean {
  if (first?.addresses.includes(address)) return false;
  return later.some(({ atMs, addresses }) => atMs >= server.startMs && atMs <= endMs && addresses.includes(address));
}

const wasCutOff = ({ cuts }: Replica, atMs: number) =>
  cuts.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);

/** Nobody but the sender could know of it. */
const endedWithIt = (loss: Loss) =>
  loss.isTroubled && !loss.sender.server.isRunning && !survivorsOf(loss).some((one) => loss.holders.includes(one));

export const EXCUSES = {
  '1 no survivor met the sender or doubted its address': (loss) =>
    endedWithIt(loss) && !survivorsOf(loss).some((one) => one.met.has(loss.sender) || couldDoubt(one, loss.sender)),

  '2 the sender went on after the seed had dropped it': (loss) => {
    const { fleet, sender, atMs } = loss;
    const lists = ({ addresses }: Replica['lookups'][number]) => addresses.includes(sender.address);
    const hasDropped = ({ lookups }: Replica) => {
      const before = lookups.filter((one) => one.atMs <= atMs);
      return before.some(lists) && !before.slice(-1).some(lists);
    };
    const neverReturned = sender.cuts.some(({ fromMs, untilMs }) => fromMs <= atMs && untilMs >= sender.endMs);
    return endedWithIt(loss) && neverReturned && fleet.replicas.some(hasDropped);
  },

  '3 the subscriber ended before its gap was due': ({ fleet, subscriber, dueMs }) =>
    (fleet.replicaOf(subscriber.process)?.stopMs ?? Number.POSITIVE_INFINITY) < dueMs,

  '4 a broadcast was only in a killed server that was not cut off': ({ sent, holders, atMs, dueMs }) =>
    sent.kind === 'broadcast' &&
    holders.every((one) => one.server.hasCrashed && one.endMs < dueMs && !wasCutOff(one, atMs)),

  '5 the user was offline': ({ sent, subscriber }) => sent.kind === 'sendToUser' && sent.calledMs <= subscriber.sinceMs,
} satisfies Record<string, (loss: Loss) => boolean>;
