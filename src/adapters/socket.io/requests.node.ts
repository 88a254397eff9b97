/** The requests of one adapter that wait for other servers. `disconnect` handlers make them while it closes. */

import { setImmediate } from 'node:timers/promises';
import { sleep } from '../../base/deadline.js';
import { PLATFORM_CLOCK } from '../../base/io-clock.js';

/** How long closing waits for responses. Source: the default timeout of Socket.IO's requests. */
const WAIT_MS = 5000;

export class Requests {
  readonly #pending = new Set<Promise<unknown>>();

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /** @returns resolves when the request has ended, even if it has failed. */
  async add(request: Promise<unknown>): Promise<void> {
    const ended = request.catch(() => {});
    this.#pending.add(ended);
    await ended;
    this.#pending.delete(ended);
  }

  /** Resolves when no request waits, or after five seconds. */
  async drain(): Promise<void> {
    if (!this.isIdle) await sleep(PLATFORM_CLOCK, WAIT_MS, { work: this.#whenIdle() });
  }

  async #whenIdle(): Promise<void> {
    while (!this.isIdle) {
      await Promise.all(this.#pending);
      // A handler may go on with its next request.
      await setImmediate();
    }
  }
}

/** Called for each server with the number of its clients, and for each client with its response. */
export type AckCallbacks = [onServer: (clients: number) => void, onClient: (response: unknown) => void];

/** Sends a broadcast, and resolves when it has ended. Socket.IO does not report that, so this counts as it does. */
export function whenAcknowledged(
  send: (...callbacks: AckCallbacks) => void,
  [onServer, onClient]: AckCallbacks,
  serverCount: Promise<number>,
  timeoutMs = 0,
): Promise<unknown> {
  let [servers, clients] = [0, 0];
  let check = (): void => {};
  send(
    (count) => {
      servers++;
      clients += count;
      check();
      onServer(count);
    },
    (response) => {
      clients--;
      check();
      onClient(response);
    },
  );
  const work = new Promise<void>((resolve) => {
    void serverCount.then((expected) => {
      check = () => (servers >= expected && clients <= 0 ? resolve() : undefined);
      check();
    });
  });
  return sleep(PLATFORM_CLOCK, timeoutMs, { work });
}
