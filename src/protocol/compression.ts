/**
 * Knows which peers can decompress what this member compresses. All others get uncompressed frames,
 * so a compressor can be added, changed or removed one member at a time.
 */
import type { MemberId } from '../base/member-id.js';
import { isActive, type KnownMember } from './membership/row.js';

interface CompressionContext {
  readonly config: { readonly compressor?: { readonly name: string } | undefined };
  readonly members: { get(id: MemberId): KnownMember | undefined };
}

export class Compression {
  /**
   * Go peers and members before 0.2.0 do not announce their compressor. This map holds the incarnation in which a peer
   * last sent us a frame that our compressor could decompress.
   */
  readonly #observed = new WeakMap<KnownMember, bigint>();

  constructor(private readonly context: CompressionContext) {}

  /** Whether frames for a member may be compressed. */
  isAcceptedBy(row: KnownMember | undefined): boolean {
    const { compressor } = this.context.config;
    if (!compressor || !row || !isActive(row)) return false;
    return row.compressor === compressor.name || this.#observed.get(row) === row.incarnation;
  }

  /** Notes a received packet. A join may come from a restarted process with other options. */
  received(from: MemberId, isCompressed: boolean, isJoin: boolean): void {
    const row = this.context.members.get(from);
    if (row && isCompressed) this.#observed.set(row, row.incarnation);
    else if (row && isJoin) this.#observed.delete(row);
  }
}
