/**
 * What the short path needs to number the batches of a stream in place of its sending half. A loan never regains
 * credit, and its window never grows, so it sends nothing that the stream would hold back.
 */
import type { Batch, Segment, StreamAck } from '../../wire/packet.js';
import { HEAD_BYTES, ITEM_BYTES } from './lanes.js';

/** What stays the same during a loan. */
interface Terms {
  readonly stream: bigint;
  readonly round: number;
  readonly windowBytes: number;
  readonly batchBytes: number;
}

export class Loan {
  /** @param creditItems - and `creditBytes`: the credit that every lane has left. */
  constructor(
    private readonly terms: Terms,
    private seq: number,
    private flightBytes: number,
    private creditItems: number,
    private creditBytes: number,
  ) {}

  /** Whether an item may leave now, and whole. */
  fits(payloadBytes: number): boolean {
    const { windowBytes, batchBytes } = this.terms;
    const hasCredit = this.creditItems > 0 && ITEM_BYTES + payloadBytes <= this.creditBytes;
    return hasCredit && this.flightBytes < windowBytes && HEAD_BYTES + payloadBytes <= batchBytes;
  }

  /** The batch of an item that {@link fits}. */
  next(segment: Segment): Batch {
    const { stream, round, windowBytes } = this.terms;
    this.creditItems--;
    this.creditBytes -= ITEM_BYTES + segment.total;
    this.flightBytes += HEAD_BYTES + segment.total;
    const urgent = this.flightBytes >= windowBytes / 2;
    return { stream, seq: this.seq++, round, opening: undefined, urgent, segments: [segment] };
  }

  /** Only an ack for all batches frees the window. */
  acknowledged({ stream, next }: StreamAck): void {
    if (stream === this.terms.stream && next === this.seq) this.flightBytes = 0;
  }
}
