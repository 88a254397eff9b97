/** Returns the credit of delivered messages and requests to the core, in one input for many. */

import { APPLICATION_LANE } from '../../protocol/delivery/lanes.js';
import type { Credit } from '../../protocol/input.js';
import type { Backlog } from './backlog.js';

export class Credits {
  #due: Credit[] = [];
  /** Set while a leaving member catches up: the application's credit, which returns when it closes. */
  #held: Credit[] | undefined;

  constructor(private readonly consumed: (credits: Credit[]) => void) {}

  add(credit: Credit): void {
    if (this.#held && credit.lane === APPLICATION_LANE) this.#held.push(credit);
    else if (this.#due.push(credit) === 1) void Promise.resolve().then(() => this.#return());
  }

  /**
   * Handles the backlog of a member that leaves. Senders that are faster than the handlers get no
   * more credit, so the backlog ends and their further calls are not accepted.
   * @returns `undefined` if the backlog is empty.
   */
  catchUp(backlog: Backlog): Promise<void> | undefined {
    const done = backlog.done();
    if (!done) return undefined;
    this.#held ??= [];
    const held = this.#held;
    const before = held.length;
    return done.then(() => (held.length > before ? this.catchUp(backlog) : undefined));
  }

  /** Returns all credit now. */
  close(): void {
    this.#due = this.#due.concat(this.#held?.splice(0) ?? []);
    this.#return();
  }

  #return(): void {
    const credits = this.#due;
    this.#due = [];
    if (credits.length > 0) this.consumed(credits);
  }
}
