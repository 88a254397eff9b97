/**
 * Asks servers for their store's time, one after another, before a leaf distrusts its wall clock. The gateway's time may
 * be the wrong one: it follows a correction of the server's clock only slowly, and is outdated after a sleep.
 */
import type { ReplicaContext } from './context.js';

/** Source: guess; the first is the gateway, which usually keeps the store. */
const SERVERS_MAX = 3;

export class TimeQuery {
  readonly #unasked: string[];
  /** The request in flight. */
  #ref: number | undefined;

  constructor(
    private readonly replica: ReplicaContext,
    servers: readonly string[],
  ) {
    this.#unasked = servers.slice(0, SERVERS_MAX);
    this.#askNext();
  }

  get isDone(): boolean {
    return this.#ref === undefined;
  }

  /** @returns whether the response belongs to this query. */
  onResponse(ref: number, hasTime: boolean): boolean {
    if (ref !== this.#ref) return false;
    this.#ref = undefined;
    if (!hasTime) this.#askNext();
    return true;
  }

  #askNext(): void {
    const { replica } = this;
    const to = this.#unasked.shift();
    if (to === undefined) return;
    this.#ref = replica.nextRef();
    // A read-only comparison that claims to have nothing.
    const message = { n: replica.options.name, w: [replica.vectors.writer], k: [0], f: 0, r: [], s: [], u: 1, ro: 1 };
    replica.effects.push({ type: 'ask', to, what: 'compare', message, ref: this.#ref });
  }
}
