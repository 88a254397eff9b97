/** A server with a store, and a visitor's computer with its own clock, disk and connection, in virtual time. */

import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import type { Clock } from '../../../src/index.js';
import { defineRequest } from '../../../src/index.js';
import {
  combined,
  type StoredChange,
  type StoreOwner,
  type StorePersistence,
} from '../../../src/modules/store/persistence.js';
import { createStore, type StoreOptions } from '../../../src/modules/store/store.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { EMPTY_COPY } from '../../support/saved-copy.js';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
/** Reads a key of the server's store. */
const READ = defineRequest<string, unknown>('read');
const URL = 'wss://a/';

export async function visitor(errorMs: number) {
  const h = new Harness();
  let sleptMs = 0;
  const clockAt = (offMs: number, now = () => h.clock.now()): Clock & { epochMs: number } => ({
    epochMs: h.clock.epochMs + offMs,
    now,
    schedule: (delayMs, run) => h.clock.schedule(delayMs, run),
  });
  const serverWall = clockAt(0);
  const wall = clockAt(errorMs, () => h.clock.now() - sleptMs);
  const member = await h.member({ preset: 'wan' });
  const server = await createStore(member, { clock: serverWall });
  const gateway = await createGateway(member, {
    authorize: () => true,
    url: URL,
    expose: [READ, { store: 'default', write: true }],
  });
  member.handle(READ, ({ data }) => server.get(data) ?? null);
  const saved: StoredChange[] = [EMPTY_COPY];
  const owners: (StoreOwner | undefined)[] = [];
  const storage: StorePersistence = {
    async open(_, owner) {
      owners.push(owner);
      return [...saved];
    },
    save: (change) => Promise.resolve().then(() => void saved.push(change)),
    close: async () => {},
  };
  const logger = recorder();

  /** Loads a page, offline. @param isEarlier - its store uses the wall clock, as up to 0.5.0. */
  async function load(isEarlier = false, options: StoreOptions = {}) {
    const gateways = new Map([[URL, undefined as unknown as Gateway]]);
    const leaf = await h.leaf(gateways, { clock: wall, logger });
    const store = await createStore(leaf, { storage, ...options, ...(isEarlier && { clock: { ...wall } }) });
    const owner = owners.at(-1);
    return {
      leaf,
      store,
      read: (key: string) => leaf.request(member.id, READ, key, { timeoutMs: 20_000 }),
      /** The page returns from the back-forward cache, and reads the disk again. */
      back: () => owner?.found(combined(saved), true),
      /** The same, with a disk that takes this long. */
      backSlowly(readMs: number) {
        const change = combined(saved);
        const done = new Promise<void>((resolve) => h.clock.schedule(readMs, resolve)).then(() =>
          owner?.found(change, true),
        );
        owner?.rereading?.(done);
      },
      /** The same, while another tab has the disk. */
      backLocked: () => owner?.rereading?.(Promise.reject(new Error('locked'))),
      async connect() {
        gateways.set(URL, gateway);
        await h.within(leaf.join(), 5000);
        await h.clock.advance(2000);
      },
      async close() {
        await h.within(leaf.leave(), 30_000);
        await store.close();
      },
    };
  }

  return {
    h,
    server,
    serverWall,
    wall,
    load,
    warnings: () => logger.lines.filter((line) => /^(warn|error).*store "/.test(line)),
    /** The visitor's monotonic clock stops. */
    sleep(ms: number) {
      h.clock.block(ms);
      sleptMs += ms;
      wall.epochMs += ms;
    },
  };
}
