/** Holds the calls of a leaf's group or ring until the leaf has its first member list. Later calls never wait. */
import { sleep } from '../base/deadline.js';
import { abortError, GossipError } from '../base/errors.js';
import { loginGuard, type ModuleHost } from '../cluster/module-host.js';

/** As many as a leaf's outbox holds. */
const WAITING_MAX = 256;

export class FirstConnection {
  readonly #sleepers = new Set<() => void>();
  readonly #detached = new AbortController();
  /** The latest refusal that has failed the leaf's queued calls. */
  #denial: GossipError | undefined;

  constructor(private readonly host: ModuleHost) {
    if (!host.isNewLeaf) return;
    host.onDetach(() => this.#detached.abort());
    host.duringLogin({
      perform: (effect) => {
        if (effect.type === 'refused' && effect.failsCalls && !effect.error.temporary) this.#denial = effect.error;
        else if (effect.type !== 'first-join-ended') return;
        for (const wake of this.#sleepers) wake();
      },
    });
  }

  /**
   * Runs a call when the leaf knows the members. Call it only while `host.isNewLeaf`.
   * @param run - gets a copy of `data`, which the caller may change meanwhile, and what is left of `timeoutMs`.
   */
  async defer<Data, T>(
    data: Data,
    run: (data: Data, timeoutMs: number) => Promise<T>,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<T> {
    const { host } = this;
    const { cluster, clock } = host;
    if (this.#sleepers.size >= WAITING_MAX)
      throw new GossipError('ERR_OVERLOADED', 'too many calls wait for the first connection; await each call');
    const encoded = host.encode(data);
    const checkLogin = loginGuard(cluster);
    const untilMs = clock.now() + timeoutMs;
    const earlierDenial = this.#denial;
    const closing = [cluster.closed, this.#detached.signal];
    await sleep(clock, timeoutMs, { signals: [signal, ...closing], sleepers: this.#sleepers });
    if (closing.some(({ aborted }) => aborted))
      throw new GossipError('ERR_CLOSED', 'closed before the first connection');
    if (signal?.aborted) throw abortError(signal);
    checkLogin();
    if (this.#denial !== earlierDenial) throw this.#denial;
    if (host.isNewLeaf) {
      const late = `this leaf did not connect within ${timeoutMs} ms`;
      throw new GossipError('ERR_TIMEOUT', [late, ...cluster.health().reasons].join('; '));
    }
    return run(host.decode(encoded) as Data, Math.max(1, Math.ceil(untilMs - clock.now())));
  }
}
