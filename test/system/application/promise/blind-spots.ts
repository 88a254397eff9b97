/** Why a server that never met a cut-off sender could not tell from its seed that one had run at an address. */
import type { Fleet, Pod, Replica } from './fleet.js';

const DIAL_MS = 30_000;
const MINUTE_MS = 60_000;
const STALE_MS = 300_000;
/** A dial counts as silent after this time. */
const SILENT_MS = 1000;
/** A crashed server is declared dead within this time. */
const DEAD_MS = 31_000;
/** So much older is a server to which a new one leaves an address. */
const OLDER_MS = 5000;

/** What a survivor could see of one address of the sender. */
interface View {
  readonly fleet: Fleet;
  readonly survivor: Replica;
  readonly sender: Replica;
  readonly address: string;
}

const lookupsOf = ({ survivor, address }: View) =>
  survivor.lookups.map(({ atMs, addresses }) => ({ atMs, lists: addresses.includes(address) }));

/** The first lookup that listed the sender while it ran. */
function sightingOf(view: View) {
  const { server, endMs } = view.sender;
  return lookupsOf(view).find(({ atMs, lists }) => lists && atMs >= server.startMs && atMs <= endMs);
}

/** The replicas that had the address before the sender. */
const predecessorsOf = ({ fleet, sender, address }: View) =>
  fleet.replicas.filter(({ addresses, endMs }) => addresses.includes(address) && endMs <= sender.server.startMs);

/** Whether the latest lookup before the sender's start had its address already. */
const wasListedBefore = (view: View) =>
  lookupsOf(view)
    .filter(({ atMs }) => atMs < view.sender.server.startMs)
    .at(-1)?.lists === true;

const livedUnder = ({ sender }: View, ms: number) => sender.endMs < sender.server.startMs + ms + SILENT_MS;

/** Whether a server is in its first minute, and has met an older one that still runs. */
export function hasElder({ server, met }: Replica, atMs: number): boolean {
  const isElder = (other: Replica | undefined) =>
    other !== undefined && other.server.startMs <= server.startMs - OLDER_MS && other.endMs > atMs;
  return atMs < server.startMs + MINUTE_MS && [...met.keys()].some(isElder);
}

export const BLIND_SPOTS = {
  'which no lookup listed while it ran': (view) => !sightingOf(view),

  'whose address was in the first lookup': (view) => lookupsOf(view)[0]?.lists === true,

  'which lived between two dials': (view) => wasListedBefore(view) && livedUnder(view, DIAL_MS),

  "which ended within five minutes of its predecessor's departure": (view) =>
    predecessorsOf(view).some(
      (one) =>
        one.address === view.address &&
        view.survivor.met.has(one) &&
        view.sender.endMs < one.endMs + DEAD_MS + STALE_MS,
    ),

  "whose address stayed listed since its predecessor's time": (view) =>
    predecessorsOf(view).some(({ endMs }) => {
      const lookups = lookupsOf(view).filter(({ atMs }) => atMs <= view.sender.endMs);
      const from = lookups.filter(({ atMs }) => atMs <= endMs).length - 1;
      return from >= 0 && lookups.slice(from).every(({ lists }) => lists);
    }),

  'whose address another member took within a minute': (view) => {
    const { fleet, sender, address } = view;
    const untilMs = (sightingOf(view)?.atMs ?? 0) + (wasListedBefore(view) ? DIAL_MS : 0) + MINUTE_MS;
    return fleet.replicas.some(
      ({ addresses, server }) =>
        addresses.includes(address) && server.startMs >= sender.endMs && server.startMs < untilMs,
    );
  },

  'whose address had refused, and left the seed within 90 s': (view) => {
    const { fleet, sender, address } = view;
    const { startMs } = sender.server;
    const hasRefused = ({ addresses, host, endMs }: Pod) =>
      addresses.includes(address) && !host.isOff && endMs <= startMs;
    const untilMs = startMs + MINUTE_MS + DIAL_MS + SILENT_MS;
    // A frozen survivor looks it up late.
    const isInTime = (atMs: number, beforeMs = atMs) =>
      atMs < untilMs || (beforeMs < untilMs && atMs > beforeMs + MINUTE_MS && sender.listed.untilMs < untilMs);
    const hasLeftSeed = lookupsOf(view).some(
      ({ atMs, lists }, at, all) => !lists && atMs > startMs && isInTime(atMs, all[at - 1]?.atMs),
    );
    return wasListedBefore(view) && fleet.pods.some(hasRefused) && hasLeftSeed;
  },

  'which lived only in the minute after the seed had dropped its address': (view) =>
    lookupsOf(view).some(
      ({ atMs, lists }, at, all) =>
        !lists &&
        all[at - 1]?.lists &&
        atMs <= (sightingOf(view)?.atMs ?? 0) &&
        view.sender.endMs < atMs + MINUTE_MS + SILENT_MS,
    ),

  'which only a new server saw, beside an older one': ({ survivor, sender }) =>
    hasElder(survivor, sender.endMs - DIAL_MS) && sender.endMs < survivor.server.startMs + MINUTE_MS + SILENT_MS,
} satisfies Record<string, (view: View) => boolean>;
