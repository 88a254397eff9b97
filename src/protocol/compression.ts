/**
 * Knows which peers can decompress what this member compresses. All others get uncompressed frames,
 * so a compressor can be added, changed or removed one member at a time.
 */
import type { GoRules } from './go-rules.js';
import { isActive, type KnownMember } from './membership/row.js';

interface CompressionContext {
  readonly config: { readonly compressor?: { readonly name: string } | undefined };
  readonly goRules: Pick<GoRules, 'hasOurCompressor'> | undefined;
}

export class Compression {
  constructor(private readonly context: CompressionContext) {}

  /** Whether frames for a member may be compressed. */
  isAcceptedBy(row: KnownMember | undefined): boolean {
    const { config, goRules } = this.context;
    if (!config.compressor || !row || !isActive(row)) return false;
    return row.compressor === config.compressor.name || goRules?.hasOurCompressor(row) === true;
  }
}
