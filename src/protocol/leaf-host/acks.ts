/**
 * Matches a leaf's acks to the gateway's pings. A connection is ordered, so an ack proves that the leaf has everything
 * that was sent before its ping, however late it comes and whichever earlier acks were dropped.
 */

/** The most pings that wait for an ack. Source: at the default interval, the five minutes that a dead leaf is kept. */
const OPEN_MAX = 60;

interface SentPing {
  readonly seq: number;
  readonly atMs: number;
}

/** The pings of one connection. */
export class PingAcks {
  readonly #open: SentPing[] = [];

  /** @param ackedMs - the leaf has, or has been told that it lacks, all that reached this gateway before this time. */
  constructor(public ackedMs: number) {}

  sent(ping: SentPing): void {
    if (this.#open.push(ping) > OPEN_MAX) this.#open.shift();
  }

  /** @returns whether the ack belongs to an open ping, and has advanced `ackedMs`. */
  received(seq: number): boolean {
    const covered = this.#open.splice(0, this.#open.findIndex((ping) => ping.seq === seq) + 1);
    this.ackedMs = covered.at(-1)?.atMs ?? this.ackedMs;
    return covered.length > 0;
  }
}
