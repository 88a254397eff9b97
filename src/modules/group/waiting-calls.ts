/** The calls of `requestAny` with `waitMs`. Each tries the members in rounds, with a pause between them. */
import { sleep } from '../../base/deadline.js';
import { abortError, GossipError, memberClosed } from '../../base/errors.js';
import { loginGuard, type ModuleHost, settingsOf } from '../../cluster/module-host.js';
import { isOf, type Search, UNAVAILABLE } from './requests.js';

/** The pause doubles within these bounds. A new member ends it early. Source: the same as for a ring. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;

export class WaitingCalls {
  readonly #sleepers = new Set<() => void>();
  /** The calls whose first round has failed, and the size of their data. */
  #count = 0;
  #bytes = 0;
  #isClosed = false;

  /** @param isFilling - whether the group's only other members are about to appear. Calls then outlast their `waitMs`. */
  constructor(
    private readonly host: ModuleHost,
    private readonly isFilling: () => boolean,
  ) {}

  /**
   * Runs rounds until one succeeds, fails for good, or ends after `waitMs`.
   * @param round - after the first, it gets a copy of `data`, which the caller may have changed.
   */
  async run<A>(
    data: unknown,
    round: (data: unknown, search: Search) => Promise<A>,
    waitMs: number,
    signal: AbortSignal | undefined,
  ): Promise<A> {
    const { host } = this;
    const { cluster, clock } = host;
    const untilMs = clock.now() + waitMs;
    const isOver = () => clock.now() >= untilMs && !this.isFilling();
    const search: Search = { refused: new Set(), isRepeated: false, isOver };
    const encoded = host.encode(data);
    const checkLogin = loginGuard(cluster);
    try {
      for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
        try {
          return await round(search.isRepeated ? host.decode(encoded) : data, search);
        } catch (error) {
          if (!isOf(error, ...UNAVAILABLE) || search.isOver()) throw error;
        }
        this.#check(signal);
        if (!search.isRepeated) this.#reserve(encoded.length);
        search.isRepeated = true;
        const signals = [signal, cluster.closed];
        const restMs = this.isFilling() ? pauseMs : untilMs - clock.now();
        await sleep(clock, Math.ceil(Math.min(pauseMs, restMs)), { signals, sleepers: this.#sleepers });
        this.#check(signal);
        checkLogin();
      }
    } finally {
      if (search.isRepeated) {
        this.#count--;
        this.#bytes -= encoded.length;
      }
    }
  }

  /** Ends the pause of all calls. */
  wake(): void {
    for (const wake of this.#sleepers) wake();
  }

  close(): void {
    this.#isClosed = true;
    this.wake();
  }

  #check(signal: AbortSignal | undefined): void {
    if (signal?.aborted) throw abortError(signal);
    if (this.#isClosed) throw new GossipError('ERR_CLOSED', 'this group is closed');
    if (this.host.cluster.closed.aborted) throw memberClosed();
  }

  #reserve(bytes: number): void {
    const { pendingRequestsMax, sendQueueBytesMax } = settingsOf(this.host.cluster).limits;
    const isFull = this.#count >= pendingRequestsMax;
    if (isFull || this.#bytes + bytes > sendQueueBytesMax) {
      const limit = isFull ? 'pendingRequestsMax' : 'sendQueueBytesMax';
      throw new GossipError('ERR_OVERLOADED', `too many requests wait for a member of the group (limits.${limit})`);
    }
    this.#count++;
    this.#bytes += bytes;
  }
}
