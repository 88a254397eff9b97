/** Opens a stream to an address. A host name is looked up again while nothing answers behind it. */
import type { Duplex } from 'node:stream';
import { GossipError, isRefused } from '../../base/errors.js';
import { type Address, formatHostPort } from '../address.js';
import { createDeadline, type Deadline } from '../deadline.js';
import type { Lookup } from '../resolver.js';
import { type DialFunction, dialFirst } from './dial.node.js';

// A name that has not answered after this long is looked up again, then after twice as long, up to the maximum.
// Source: guess, above most round trips.
const FIRST_TRY_MS = 250;
const TRY_MS_MAX = 2_500;
// Whatever fails this soon was refused. Source: guess, above a lookup and a round trip in a LAN.
const AT_ONCE_MS = 25;

export class Dialer {
  constructor(
    private readonly dial: DialFunction,
    private readonly lookup: Lookup,
  ) {}

  /** @throws GossipError as `dialFirst`, and `ERR_RESOLVE`. */
  async open(address: string, parsed: Address, deadline: Deadline): Promise<Duplex> {
    if (parsed.kind === 'ip') return this.#try(this.dial, address, parsed, deadline, Number.POSITIVE_INFINITY);
    const handshakes = new Handshakes(this.dial);
    let failures = 0;
    try {
      for (let tryMs = FIRST_TRY_MS; ; tryMs = Math.min(tryMs * 2, TRY_MS_MAX)) {
        const startedMs = performance.now();
        try {
          return await this.#try(handshakes.dial, address, parsed, deadline, tryMs);
        } catch (error) {
          const isUnknown = error instanceof GossipError && error.code === 'ERR_RESOLVE';
          if (isUnknown || isRefused(error) || performance.now() - startedMs < AT_ONCE_MS) failures++;
          // After the second failure, a third lookup would find the same.
          if (failures === 2 || deadline.signal.aborted) throw error;
        }
      }
    } finally {
      handshakes.end();
    }
  }

  /** Looks an address up, and dials what is there, for `tryMs` at most. */
  async #try(dial: DialFunction, address: string, parsed: Address, deadline: Deadline, tryMs: number): Promise<Duplex> {
    const { lookup } = this;
    let short: Deadline | undefined;
    try {
      const endpoints = await deadline.race(lookup.endpoints(address, parsed));
      if (tryMs < deadline.leftMs()) short = createDeadline(tryMs, 'no connection', deadline.signal);
      const { stream, endpoint } = await dialFirst(dial, address, endpoints, short ?? deadline);
      lookup.worked(address, endpoint);
      return stream;
    } catch (error) {
      lookup.failed(address);
      throw error;
    } finally {
      short?.done();
    }
  }
}

/** The dials for one name. Each continues from one try to the next, so a slow handshake gets the whole timeout. */
class Handshakes {
  readonly #running = new Map<string, { stream: Promise<Duplex>; stop: AbortController }>();

  constructor(private readonly begin: DialFunction) {}

  readonly dial: DialFunction = (endpoint, signal) => {
    const key = formatHostPort(endpoint.host, endpoint.port);
    let handshake = this.#running.get(key);
    if (!handshake) {
      const stop = new AbortController();
      const stream = (async () => (await this.begin(endpoint, stop.signal)).on('error', () => {}))();
      handshake = { stream, stop };
      this.#running.set(key, handshake);
      stream.catch(() => this.#running.delete(key));
    }
    const { stream } = handshake;
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      stream.then((open) => {
        if (signal.aborted) return;
        this.#running.delete(key);
        resolve(open);
      }, reject);
    });
  };

  /** Aborts the dials that were not used. */
  end(): void {
    for (const { stream, stop } of this.#running.values()) {
      stop.abort(new GossipError('ERR_ABORTED', 'the connection is no longer needed'));
      stream.then((open) => open.destroy()).catch(() => {});
    }
  }
}
