/**
 * Warns a server that sends while it is cut off. The others may never learn that it existed, and then nobody else can
 * report the loss.
 */
import type { Logger } from '../base/logger.js';
import type { Core } from '../protocol/member.js';

export class CutOffWarning {
  #sentMs = Number.NEGATIVE_INFINITY;
  #hasWarned = false;

  constructor(
    private readonly core: Pick<Core, 'contacts' | 'members' | 'nowMs' | 'seeds'>,
    private readonly logger: Logger,
  ) {}

  /** The application has published or broadcast. */
  sent(): void {
    this.#sentMs = this.core.nowMs;
  }

  /** Warns once in each outage. */
  check(): void {
    const { contacts, members, seeds } = this.core;
    if (!contacts.alone) this.#hasWarned = false;
    if (!contacts.alone || this.#hasWarned || !Number.isFinite(this.#sentMs)) return;
    if (members.gone().some((row) => !row.via && row.lastReceivedMs > Math.ceil(this.#sentMs))) return;
    const addresses = seeds.unreached;
    if (addresses.length === 0) return;
    this.#hasWarned = true;
    this.logger.warn(
      'the seed lists other servers, but none responds; what this server publishes or broadcasts may be lost without a gap',
      { addresses: addresses.slice(0, 10) },
    );
  }
}
