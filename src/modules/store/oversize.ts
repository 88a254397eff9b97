/**
 * Reports that a leaf's store cannot sync, because one of its messages is too large to send. The entries stay as they
 * are: a replica that skipped one could get it deleted.
 */
import { raiseText, STORE_PAYLOAD_BYTES } from '../../base/payload-limit.js';
import { payloadLimitOf, settingsOf } from '../../cluster/module-host.js';
import type { ShellContext } from './shell-context.js';

export class Oversize {
  /** The largest message that could not be sent since the store last synced. */
  #bytes = 0;
  /** How many could not be sent, ever. */
  #count = 0;
  /** For `health()`. */
  problem: string | undefined;

  constructor(private readonly store: Pick<ShellContext, 'cluster' | 'host'>) {}

  /** Reports a message if it is too large. */
  check(message: object): void {
    const { cluster, host } = this.store;
    const { length } = settingsOf(cluster).codec.encode(message);
    const { bytesMax, option } = payloadLimitOf(cluster);
    if (length <= bytesMax) return;
    this.#bytes = Math.max(this.#bytes, length);
    const fix = raiseText(option, Math.max(this.#bytes, STORE_PAYLOAD_BYTES));
    this.problem = `it cannot sync, because a message of ${this.#bytes} bytes exceeds the limit of ${bytesMax}; ${fix}`;
    if (this.#count++ === 0) host.log('warn', this.problem);
  }

  /** Call it when a comparison starts. @returns a function that takes whether the tables were equal. */
  comparing(): (isEqual: boolean) => void {
    const count = this.#count;
    return (isEqual) => {
      // A busy store is seldom equal, but syncs once its messages fit.
      if (!(isEqual && count === this.#count) && this.#bytes > payloadLimitOf(this.store.cluster).bytesMax) return;
      this.#bytes = 0;
      this.problem = undefined;
    };
  }
}
