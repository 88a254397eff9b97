/** The options of a store: types, defaults and checks. */
import { type Clock, GossipError, type Member } from '../index.js';
import { checkKind, type Kinds, readOptions } from '../read-options.js';
import type { StoreLimits } from './machine.js';
import type { StorePersistence } from './persistence.js';

/** Options of {@link createStore}. */
export interface StoreOptions {
  /** Members with a store of the same name share its data. Default `default`. */
  name?: string;
  /** Only members with this tag keep the store. This member needs it too. */
  tag?: string;
  /**
   * Selects the members that keep the store. It is not called for this member. Default: all members of this library, or
   * those with the tag.
   */
  members?: (member: Member) => boolean;
  /** Saves the store on this machine. Without it, a restarted member gets all data from the others. */
  persistence?: StorePersistence;
  /** Upper bounds; see {@link StoreLimits}. */
  limits?: Partial<StoreLimits>;
  /** How often the table is compared with that of another member, on average. Default 10,000. Source: guess. */
  syncIntervalMs?: number;
  /** How long a tombstone is kept after all members have it. Default: one day. Source: guess, as Riak. */
  tombstoneMs?: number;
  /**
   * Writes that are dated further into the future are refused. Default 60,000. Source: guess, far above the error of
   * NTP.
   */
  clockDriftMaxMs?: number;
  /** Time, for tests. Default: the clock of the cluster. `epochMs` is read anew each time, because the wall clock may be set. */
  clock?: Clock;
  /** Returns random numbers in [0, 1), for tests. */
  random?: () => number;
}

/** The default limits of a store. {@link StoreLimits} says where each number comes from. */
export const DEFAULT_STORE_LIMITS: StoreLimits = Object.freeze({
  cellsMax: 100_000,
  keyBytesMax: 1024,
  valueBytesMax: 64 * 1024,
  bytesMax: 64 * 1024 * 1024,
  writesPerSecond: 1000,
  toldPerSecond: 10_000,
});

/** The options with all defaults filled in. */
export type ResolvedStoreOptions = ReturnType<typeof resolveStoreOptions>;

const KINDS: Kinds<StoreOptions> = {
  name: 'text',
  tag: 'text',
  members: 'function',
  persistence: 'object',
  limits: 'object',
  syncIntervalMs: 'positive',
  tombstoneMs: 'positive',
  clockDriftMaxMs: 'positive',
  clock: 'object',
  random: 'function',
};

const LIMIT_KINDS: Kinds<StoreLimits> = {
  cellsMax: 'positive',
  keyBytesMax: 'positive',
  valueBytesMax: 'positive',
  bytesMax: 'positive',
  writesPerSecond: 'positive',
  toldPerSecond: 'positive',
};

/** Checks the options and fills in the defaults. @throws GossipError `ERR_OPTION` */
export function resolveStoreOptions(given: StoreOptions) {
  const options = readOptions(given, KINDS);
  const { name = 'default', tag } = options;
  const limits = readOptions<Partial<StoreLimits>>(options.limits, LIMIT_KINDS, 'limits.');
  if (name === '' || name.length > 255) {
    throw new GossipError('ERR_OPTION', 'name must be a string of 1 to 255 characters');
  }
  for (const method of options.persistence ? (['open', 'save'] as const) : []) {
    checkKind(`persistence.${method}`, options.persistence?.[method], 'function');
  }
  const { tombstoneMs = 86_400_000, clockDriftMaxMs = 60_000 } = options;
  // After a restart, a member's clock may be behind by this much.
  if (!(tombstoneMs > clockDriftMaxMs)) {
    throw new GossipError(
      'ERR_OPTION',
      `tombstoneMs (${tombstoneMs}) must be above clockDriftMaxMs (${clockDriftMaxMs})`,
    );
  }
  if (tag === '') throw new GossipError('ERR_OPTION', 'tag of a store is empty; leave it out for members of any tag');
  if (tag && options.members) throw new GossipError('ERR_OPTION', 'give tag or members, not both');
  return {
    name,
    tag,
    members:
      options.members ?? ((one: Member) => one.protocol === 'native' && (tag === undefined || one.tags.includes(tag))),
    /** Whether a broadcast reaches only members that keep the store. */
    broadcasts: options.members === undefined,
    persistence: options.persistence,
    limits: { ...DEFAULT_STORE_LIMITS, ...limits },
    syncIntervalMs: options.syncIntervalMs ?? 10_000,
    tombstoneMs,
    clockDriftMaxMs,
    clock: options.clock,
    random: options.random ?? secureRandom,
  };
}

function secureRandom(): number {
  return (crypto.getRandomValues(new Uint32Array(1))[0] as number) / 0x1_0000_0000;
}
