/** Lets code that runs again after a hot reload replace what its earlier version has registered under the same name. */
import type { Cluster, MessageType } from '../index.js';
import type { Channels } from '../modules/channel/index.js';
import type { Streams } from '../modules/streams/index.js';

interface Entry {
  readonly reloads: number;
  stop(): unknown;
}

export class Reloads {
  readonly #entries = new Map<string, Set<Entry>>();
  #reloads = 0;

  /** Everything that is registered now may be replaced. */
  next(): void {
    this.#reloads++;
  }

  /** Whether something has this name since the latest reload. */
  has(name: string): boolean {
    return this.#oldest(name)?.reloads === this.#reloads;
  }

  /** Stops what had this name before the latest reload. @returns the results of the `stop` functions. */
  replace(name: string): unknown[] {
    const entries = this.#entries.get(name);
    if (!entries || this.has(name)) return [];
    this.#entries.delete(name);
    return Array.from(entries, ({ stop }) => stop());
  }

  /** Call {@link replace} first. @returns a function to call when it has ended by itself. */
  add(name: string, stop: () => unknown): () => void {
    const entry = { reloads: this.#reloads, stop };
    const entries = this.#entries.get(name) ?? new Set();
    this.#entries.set(name, entries.add(entry));
    return () => {
      entries.delete(entry);
      if (entries.size === 0 && this.#entries.get(name) === entries) this.#entries.delete(name);
    };
  }

  /** Covers message handlers and subscriptions. Event handlers have no name, and modules add them too. */
  cover(cluster: Cluster, channels: Channels): void {
    const on = cluster.on.bind(cluster) as (what: unknown, handler: unknown) => () => void;
    cluster.on = (what: MessageType<unknown> | string, handler: unknown) => {
      const remove = on(what, handler);
      if (typeof what === 'string') return remove;
      const name = `message ${what.name ?? what.type}`;
      this.replace(name);
      const forget = this.add(name, remove);
      return () => {
        forget();
        remove();
      };
    };
    const subscribe = channels.subscribe.bind(channels) as Channels['subscribe'];
    channels.subscribe = (async (...values: Parameters<typeof subscribe>) => {
      const subscription = await subscribe(...values);
      const name = `channel ${values[0]}`;
      this.replace(name);
      subscription.on(
        'closed',
        this.add(name, () => subscription.unsubscribe()),
      );
      return subscription;
    }) as typeof subscribe;
  }

  coverStreams(streams: Streams): void {
    const { handle } = streams;
    streams.handle = (stream, handler) => {
      const name = `stream ${stream?.name ?? stream?.type}`;
      this.replace(name);
      const remove = handle(stream, handler);
      const forget = this.add(name, remove);
      return () => {
        forget();
        remove();
      };
    };
  }

  #oldest(name: string): Entry | undefined {
    return this.#entries.get(name)?.values().next().value;
  }
}
