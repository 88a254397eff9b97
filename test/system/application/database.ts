/** The application's database, and browsers whose subscriptions depend on it. */
import { defineMessage } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import type { Subscription } from '../../../src/subscriptions/subscription.js';
import { type Application, type Browser, type Member, type Server, sleep, type Workload } from './application.js';

/** Serves queries in order, and keeps those that their callers have abandoned. */
export class Database {
  /** 0 responds at once. */
  queryMs = 0;
  queries = 0;
  #freeMs = 0;

  constructor(private readonly now: () => number) {}

  /** Call it inside a process. With a signal, it rejects when that aborts. */
  async query(signal?: AbortSignal): Promise<void> {
    if (this.queryMs === 0) return;
    this.queries++;
    this.#freeMs = Math.max(this.#freeMs, this.now()) + this.queryMs;
    await new Promise((resolve, reject) => {
      setTimeout(resolve, this.#freeMs - this.now());
      signal?.addEventListener('abort', () => reject(signal.reason));
    });
  }
}

const tick = defineMessage<number>('tick');

/** Each browser subscribes to some channels, in which the last of the first servers publishes the time. */
export function viewers(channels: number) {
  const names = Array.from({ length: channels }, (_, n) => `feed:${n}`);
  return class Viewers implements Workload {
    readonly expose = [tick];
    /** The latest time that each subscription has received. */
    readonly #latest = new Map<Subscription, number>();

    constructor(private readonly app: Application) {}

    /** Resolves when every subscription has received something that was published after `sinceMs`. */
    async live(sinceMs: number): Promise<void> {
      const { app } = this;
      const count = (app.browsers.length + app.leaves.length) * channels;
      while ([...this.#latest.values()].filter((ms) => ms > sinceMs).length < count) await app.sleep(250);
    }

    server(server: Server): void {
      if (server !== this.app.servers[(this.app.options.servers ?? 3) - 1]) return;
      server.guard(async () => {
        for (; server.isActive && !this.app.isStopping; await sleep(2000))
          for (const name of names) await server.channels.publish(name, tick, this.app.nowMs);
      });
    }

    member(member: Member): unknown {
      return this.app.leaves.includes(member) && this.#subscribe(createChannels(member.cluster));
    }

    client(browser: Browser): unknown {
      return this.#subscribe(browser.client);
    }

    #subscribe(from: { subscribe(name: string): Promise<Subscription> }): Promise<unknown> {
      const watch = async (name: string) => {
        const room = await from.subscribe(name);
        room.on(tick, ({ data }) => this.#latest.set(room, data));
        room.on('closed', (error) => this.app.fail(`a subscription has closed: ${error?.message}`));
      };
      return Promise.all(names.map(watch));
    }
  };
}
