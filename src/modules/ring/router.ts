/** Sends a request to the owner of a slot, and again to the current owner for as long as it certainly has not run. */
import { sleep } from '../../base/deadline.js';
import { abortError, GossipError } from '../../base/errors.js';
import { loginGuard, type ModuleHost, settingsOf } from '../../cluster/module-host.js';
import { RequestError } from '../../messages/request-error.js';
import { FirstConnection } from '../first-connection.js';
import type { CounterOf, GaugeOf } from '../metrics.js';
import type { RoutedCall } from '../routed-call.js';
import type { Owners } from './owners.js';
import type { RingPeers } from './peers.js';
import type { RingWire } from './wire.js';

/** The pause between attempts doubles within these bounds. A change of the owners ends it early. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;

export type RingHost = ModuleHost<CounterOf<'ring'>, GaugeOf<'ring'>>;

export class RingRouter {
  /** The number of requests that have not ended. */
  pending = 0;
  readonly #sleepers = new Set<() => void>();
  readonly #firstConnection: FirstConnection;
  #isClosed = false;

  constructor(
    private readonly host: RingHost,
    private readonly tag: string,
    private readonly owners: Owners,
    private readonly peers: RingPeers,
    private readonly wire: RingWire,
  ) {
    this.#firstConnection = new FirstConnection(host);
  }

  /** @returns the encoded response. */
  async request(slot: number, call: RoutedCall<unknown>, timeoutMs: number, signal?: AbortSignal): Promise<Uint8Array> {
    if (this.pending >= settingsOf(this.host.cluster).limits.pendingRequestsMax)
      throw new GossipError('ERR_OVERLOADED', 'too many ring requests are in flight (limits.pendingRequestsMax)');
    this.pending++;
    try {
      if (this.host.isNewLeaf) {
        const route = (_: null, restMs: number) => this.#route(slot, call, restMs, signal);
        return await this.#firstConnection.defer(null, route, timeoutMs, signal);
      }
      const { firstJoin } = this.host;
      if (!firstJoin?.isRunning) return await this.#route(slot, call, timeoutMs, signal);
      // The owners are not known yet.
      return await firstJoin.defer(null, (_, rest) => this.#route(slot, call, rest.timeoutMs ?? timeoutMs, signal), {
        timeoutMs,
        signal,
      });
    } finally {
      this.pending--;
      await this.host.turns.yield();
    }
  }

  /** Ends the pause of all waiting requests. */
  wake(): void {
    for (const wake of this.#sleepers) wake();
  }

  close(): void {
    this.#isClosed = true;
    this.wake();
  }

  async #route(slot: number, call: RoutedCall<unknown>, timeoutMs: number, signal?: AbortSignal): Promise<Uint8Array> {
    const { host, peers, wire } = this;
    const { cluster, clock } = host;
    const { tracer } = settingsOf(cluster);
    const deadlineMs = clock.now() + timeoutMs;
    const checkLogin = loginGuard(cluster);
    let missing: GossipError | undefined;
    for (let attempt = 0; ; attempt++) {
      let owner = this.owners.of(slot);
      // A gateway checks the types of a leaf's requests, so a leaf does not wrap them.
      const modeOf = (id: string) => (cluster.self.via ? 'plain' : id === cluster.id ? 'open' : peers.mode(id));
      if (owner && !modeOf(owner.id) && !this.#isClosed) {
        await this.#sleep(deadlineMs - clock.now(), signal, peers.greet(owner.id));
        owner = this.owners.of(slot);
      }
      call.member = owner;
      if (this.#isClosed) throw new GossipError('ERR_CLOSED', 'this ring is closed');
      if (signal?.aborted) throw abortError(signal);
      checkLogin();
      if (!owner && attempt === 0 && !host.arrivingServers(this.tag).length) throw this.#noOwner();
      const mode = owner && modeOf(owner.id);
      if (owner && mode && clock.now() < deadlineMs) {
        const payload = tracer.addContext?.(owner.id, call.payload, call.context) ?? call.payload;
        const request = { messageType: call.request.type, payload, isCancellable: call.request.cancellable };
        const wrapped = mode === 'open' ? wire.wrap('call', slot, request) : request;
        call.waitsAfter = undefined;
        try {
          const sent = wire.send(owner.id, wrapped, Math.ceil(deadlineMs - clock.now()), signal);
          const response = await peers.track(owner.id, sent);
          if (mode === 'plain') await host.waitForState(owner.id, deadlineMs, signal);
          return response;
        } catch (error) {
          if (!(error instanceof GossipError) || error instanceof RequestError) throw error;
          const { code } = error;
          const isFormerOwner = code === 'ERR_REFUSED' && mode === 'open';
          // After a crash, further requests wait for the next owner instead of failing as well.
          if (code === 'ERR_UNREACHABLE' || code === 'ERR_TIMEOUT' || code === 'ERR_NO_HANDLER') peers.doubt(owner.id);
          if (!isFormerOwner && code !== 'ERR_NO_HANDLER' && code !== 'ERR_UNKNOWN_MEMBER') throw error;
          missing = code === 'ERR_NO_HANDLER' ? new GossipError(code, error.message, { temporary: true }) : undefined;
          host.count('requestsRetried');
        }
      }
      const current = this.owners.of(slot);
      const pauseMs = current?.id === owner?.id ? Math.min(PAUSE_MS_MIN * 2 ** attempt, PAUSE_MS_MAX) : 0;
      if (clock.now() + pauseMs >= deadlineMs) {
        // `missing` is about the member that was asked.
        if (!current || !missing) call.member = current;
        if (!current) throw this.#noOwner();
        const why = `the owner ${current.id} is unreachable, or does not consider itself the owner`;
        throw missing ?? new GossipError('ERR_TIMEOUT', `the request did not run within ${timeoutMs} ms: ${why}`);
      }
      call.waitsAfter = missing;
      if (pauseMs > 0) await this.#sleep(pauseMs, signal);
    }
  }

  #noOwner(): GossipError {
    const message = `the key has no owner: no live member has the tag "${this.tag}"`;
    return new GossipError('ERR_UNKNOWN_MEMBER', message, { temporary: true });
  }

  /** Resolves after `ms`, or earlier when the signal aborts, `work` resolves or {@link wake} is called. */
  #sleep(ms: number, signal: AbortSignal | undefined, work?: Promise<void>): Promise<void> {
    return sleep(this.host.clock, ms, { work, signals: [signal], sleepers: this.#sleepers });
  }
}
