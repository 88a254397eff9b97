/** The calls of `requestAny` that wait: between the rounds of `waitMs`, or for a server that is about to appear. */
import { sleep } from '../../base/deadline.js';
import { abortError, GossipError, memberClosed } from '../../base/errors.js';
import { loginGuard, type ModuleHost, settingsOf } from '../../cluster/module-host.js';
import type { RoutedCall } from '../routed-call.js';
import { type Arrivals, type AskOptions, isOf, type Search, UNAVAILABLE } from './requests.js';

/** The pause doubles within these bounds. A new member ends it early. Source: the same as for a ring. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;

export class WaitingCalls implements Arrivals {
  readonly #sleepers = new Set<() => void>();
  /** The calls whose first round has failed, and the size of their data. */
  #count = 0;
  #bytes = 0;
  #isClosed = false;

  constructor(
    private readonly host: ModuleHost,
    private readonly tag: string | undefined,
  ) {}

  get isExpected(): boolean {
    return this.tag !== undefined && this.host.arrivingServers(this.tag).length > 0;
  }

  async wait(
    bytes: number,
    hasMember: () => boolean,
    { signal, timeoutMs }: AskOptions,
    search?: Search,
  ): Promise<void> {
    const { cluster, clock } = this.host;
    const untilMs = clock.now() + (timeoutMs ?? settingsOf(cluster).requestTimeoutMs);
    this.#check(signal);
    const isCounted = search?.isRepeated;
    if (!isCounted) this.#reserve(bytes);
    try {
      while (this.isExpected && !hasMember() && clock.now() < untilMs)
        await this.#pause(Math.min(PAUSE_MS_MAX, untilMs - clock.now()), signal);
    } finally {
      if (!isCounted) this.#release(bytes);
    }
  }

  /** Runs rounds until one succeeds, fails for good, or ends after `waitMs`. */
  async run<A>(
    call: RoutedCall<A>,
    round: (search: Search) => Promise<A>,
    waitMs: number,
    signal: AbortSignal | undefined,
  ): Promise<A> {
    const { cluster, clock } = this.host;
    const untilMs = clock.now() + waitMs;
    const search: Search = { refused: new Set(), isRepeated: false, isOver: () => clock.now() >= untilMs };
    const checkLogin = loginGuard(cluster);
    try {
      for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
        try {
          call.waitsAfter = undefined;
          return await round(search);
        } catch (error) {
          if (!isOf(error, ...UNAVAILABLE) || (call.runsOnce && call.mayHaveRun) || search.isOver()) throw error;
          call.waitsAfter = error;
        }
        call.member = undefined;
        this.#check(signal);
        if (!search.isRepeated) this.#reserve(call.payload.length);
        search.isRepeated = true;
        await this.#pause(Math.min(pauseMs, untilMs - clock.now()), signal);
        checkLogin();
      }
    } finally {
      if (search.isRepeated) this.#release(call.payload.length);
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

  async #pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    const { cluster, clock } = this.host;
    await sleep(clock, Math.ceil(ms), { signals: [signal, cluster.closed], sleepers: this.#sleepers });
    this.#check(signal);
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

  #release(bytes: number): void {
    this.#count--;
    this.#bytes -= bytes;
  }
}
