/**
 * The owner of a transport in tests. It records what arrives, so that tests can wait for events instead of sleeping.
 */
import { DEFAULT_LIMITS, type Limits } from '../../../src/base/limits.js';
import { resolveLogger } from '../../../src/base/logger.js';
import type { FrameSource, TransportHost } from '../../../src/transport/transport.js';

/** A frame that arrived. */
interface Received {
  frame: Uint8Array;
  source: FrameSource;
}

/** A `TransportHost` that records its calls. */
export interface FakeHost extends TransportHost {
  readonly received: Received[];
  readonly disconnections: string[];
  readonly counts: Map<string, number>;
  /** Trusts peers and the addresses that they claim. Default: `false`. */
  believes: boolean;
  /** Responds to frames. By default there is no response. */
  answer: (frame: Uint8Array) => undefined | Promise<Uint8Array | undefined>;
  /** Resolves when `condition` is true, checking after every event. Rejects after `deadlineMs`. */
  until(condition: () => boolean, what: string, deadlineMs?: number): Promise<void>;
  /** Resolves to the received frames once there are `count` of them. */
  frames(count: number): Promise<Uint8Array[]>;
}

/** Creates a host. `limits` overrides the default limits. */
export function createFakeHost(limits: Partial<Limits> = {}): FakeHost {
  const watchers = new Set<() => void>();
  const changed = () => {
    for (const watch of [...watchers]) watch();
  };
  const host: FakeHost = {
    received: [],
    disconnections: [],
    counts: new Map(),
    believes: false,
    answer: () => undefined,
    logger: resolveLogger(),
    limits: { ...DEFAULT_LIMITS, ...limits },
    receive(frame, { claim, opened, refused: _, ...source }) {
      if (host.believes) {
        opened?.();
        claim?.confirm();
      }
      host.received.push({ frame, source });
      const answer = host.answer(frame);
      changed();
      return answer;
    },
    disconnected(address) {
      host.disconnections.push(address);
      changed();
    },
    count(name) {
      host.counts.set(name, (host.counts.get(name) ?? 0) + 1);
      changed();
    },
    until: (condition, what, deadlineMs = 5_000) =>
      new Promise((resolve, reject) => {
        const finish = (settle: () => void) => {
          clearTimeout(timer);
          watchers.delete(watch);
          settle();
        };
        const state = () => `${host.received.length} frames, counts ${JSON.stringify([...host.counts])}`;
        const timer = setTimeout(
          () => finish(() => reject(new Error(`${what}: not within ${deadlineMs} ms (${state()})`))),
          deadlineMs,
        );
        const watch = () => {
          if (condition()) finish(resolve);
        };
        watchers.add(watch);
        watch();
      }),
    async frames(count) {
      await host.until(() => host.received.length >= count, `${count} frames`);
      return host.received.map(({ frame }) => frame);
    },
  };
  return host;
}
