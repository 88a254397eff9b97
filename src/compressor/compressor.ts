/**
 * A compressor makes packets smaller. It runs before encryption. A packet is sent compressed only if
 * that makes it smaller and the receiver is known to have the same compressor.
 */

/** The interface of a compressor. Its methods are synchronous. You can write your own. */
export interface Compressor {
  /** The name of the format. Members compress for each other only if their compressors have the same name. */
  readonly name: string;
  /** Compresses one block of bytes. */
  compress(bytes: Uint8Array): Uint8Array;
  /**
   * Decompresses a block made by `compress`.
   * @param bytesMax - the maximum size of the output. Reject a larger declared or actual size before
   *   allocating it.
   * @throws GossipError `ERR_COMPRESSED` if the block is malformed or its output exceeds `bytesMax`.
   */
  decompress(bytes: Uint8Array, bytesMax: number): Uint8Array;
}
