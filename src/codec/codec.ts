/**
 * A codec converts values to bytes and back. All members of a cluster must use the same format. The
 * codec encodes application data, metadata, and the protocol messages exchanged with Go peers.
 */

/**
 * The interface of a codec. You can write your own.
 *
 * Supported values are the JSON types plus `bigint`, `Uint8Array` and `Date`. An integer within
 * ±(2^53 − 1) decodes as a `number`, a larger one as a `bigint`. Object properties that are
 * `undefined` are omitted. Any other object with a `toJSON()` method must be encoded as its result, as
 * by `JSON.stringify`, because models hide their secrets that way.
 */
export interface Codec {
  /**
   * The name of the format, shown in errors. A joining member is rejected when its codec has
   * another name and also encodes values differently.
   */
  readonly name: string;
  /**
   * Encodes one value.
   * @throws GossipError `ERR_CODEC` if the value cannot be encoded: a function, a symbol, a cycle,
   *   or a value that `decode` would reject for its depth or its memory use.
   */
  encode(value: unknown): Uint8Array;
  /**
   * Decodes exactly one value from `bytes`.
   * @param bytes - not retained: the result shares no memory with it.
   * @throws GossipError `ERR_CODEC` for malformed input, trailing bytes, a duplicate key, or a value
   *   above `depthMax` or `expansionBytesMax`.
   */
  decode(bytes: Uint8Array): unknown;
}

/** Gets the least size of a result before the encoder's buffer grows, and throws to end the work. */
export type SizeCheck = (bytesMin: number) => void;

/** An `encode` that calls a {@link SizeCheck}. */
export type CheckedEncode = (value: unknown, checkSize?: SizeCheck) => Uint8Array;

/** By the `encode` of each built-in codec. Any other function is called as it is, and gets no second argument. */
export const CHECKED_ENCODES = /* @__PURE__ */ new WeakMap<Codec['encode'], CheckedEncode>();

/** The default limit on nested arrays and objects, equal to the default of `limits.depthMax`. */
export const DEPTH_MAX = 64;
