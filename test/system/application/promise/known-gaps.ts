/** The needless gaps of ordinary days. No others are allowed there, except one for each worker that vanishes. */
import { Server } from '../application.js';
import { hasElder } from './blind-spots.js';
import type { Fleet, Pod, Replica } from './fleet.js';
import type { Gap, Subscriber } from './traffic.js';

/** How far back a gateway must know the broadcasts to resume a leaf. */
const RECORD_MS = 60_000;
/** A join takes longer if stale DNS lists no replica that runs. */
const JOIN_MS = 1000;
/** The browsers of the replica that it replaces have moved within this time. */
const MOVED_MS = 15_000;
/** A leaf learns what it has missed this soon after its admission. */
const WELCOME_MS = 1000;

/** A dial that begins so shortly before a deletion may get no response. */
const DIAL_MS = 10;
/** A silent address is reported within this time after DNS has dropped it. */
const REPORTED_MS = 45_000;

/** How long a server remembers an address that DNS has dropped. */
const REMEMBERED_MS = 60_000;

type Lookup = Replica['lookups'][number];

/**
 * Whether a server saw an address of a pod only after the deletion, or had forgotten it by then, and had no older
 * server to leave it to.
 */
function sawOnlyDeleted(server: Replica, pod: Pod, address: string, staleMs: number): boolean {
  const { lookups } = server;
  const lists = (at: number) => lookups[at]?.addresses.includes(address);
  const isLate = (at: number) => at > 0 && (lookups[at] as Lookup).atMs > pod.endMs - DIAL_MS;
  const remembers = (atMs: number) =>
    lookups.some((next, at) => lists(at - 1) && !isLate(at - 1) && next.atMs > atMs - REMEMBERED_MS);
  const isStrange = lookups.some(({ atMs }, at) => lists(at) && isLate(at) && !remembers(atMs));
  const isMet = [...server.met.keys()].some((one) => one === pod && one.address === address);
  return isStrange && !isMet && !hasElder(server, pod.endMs + staleMs);
}

/** Stale DNS listed no other replica that runs. */
function beganAlone(replica: Replica, all: readonly Replica[]): boolean {
  const { startMs, joinedMs } = replica.server;
  const others = all.filter((one) => one !== replica && one.server.startMs < startMs && one.endMs > startMs);
  const isListed = ({ addresses }: Replica) => addresses.some((one) => replica.lookups[0]?.addresses.includes(one));
  return joinedMs > startMs + JOIN_MS || (others.length > 0 && !others.some(isListed));
}

export const KNOWN_GAPS = {
  'a server first saw a pod after its deletion': ({ atMs, of }, _, { pods, replicas, staleMs }) =>
    of === undefined &&
    pods.some(
      (pod) =>
        pod.host.isOff &&
        atMs > pod.endMs &&
        atMs < pod.endMs + staleMs + REPORTED_MS &&
        replicas.some((one) => pod.addresses.some((address) => sawOnlyDeleted(one, pod, address, staleMs))),
    ),

  'a leaf returned to a new gateway': ({ at, atMs }, { process, sinceMs, returnsMs }) =>
    !(process instanceof Server) &&
    at.server.startMs > Math.max(sinceMs, atMs - RECORD_MS) &&
    returnsMs.some((ms) => Math.abs(atMs - ms) < 1),

  // That gateway does not know the former one, so it cannot get the leaf's inbox.
  'a leaf moved to a replica that had not joined yet': ({ at, atMs }, { process }, { staleMs, replicas }) =>
    process.app.leaves.some((leaf) => leaf === process) &&
    Math.abs(atMs - (at.admitted.get(process) ?? Number.NaN)) < WELCOME_MS &&
    staleMs > 0 &&
    beganAlone(at, replicas) &&
    [...at.met].every(([other, metMs]) => other === undefined || metMs > atMs),

  'the channels of a replica began before it could join': ({ atMs }, { kind }, { staleMs, replicas }) =>
    kind !== 'broadcast' &&
    staleMs > 0 &&
    replicas.some(
      (one) => beganAlone(one, replicas) && atMs >= one.server.joinedMs && atMs < one.server.joinedMs + MOVED_MS,
    ),

  'an older cache omitted a booting pod that was still silent': ({ atMs, of }, _, { pods, replicas, setup }) => {
    const hadPod = (address: string) => pods.some((one) => one.addresses.includes(address) && one.host.startMs < atMs);
    const omits = (now: Lookup, at: number, all: Lookup[]) =>
      atMs > now.atMs &&
      atMs < now.atMs + REPORTED_MS &&
      all[at - 1]?.addresses.some((address) => !now.addresses.includes(address) && !hadPod(address));
    return setup.caches > 0 && of === undefined && replicas.some(({ lookups }) => lookups.some(omits));
  },
} satisfies Record<string, (gap: Gap, subscriber: Subscriber, fleet: Fleet) => boolean>;
