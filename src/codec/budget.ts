/**
 * Limits the memory that one decoded value takes. One byte of input can stand for an empty object of
 * 56 bytes, so a limit on input size alone does not bound memory. Decoders estimate each part before
 * they allocate it.
 */
import { OverBudget } from '../base/errors.js';

/** Estimated heap bytes of each kind of value. Source: measured in 64-bit V8. */
export const COST = { slot: 8, number: 16, string: 24, array: 48, map: 56, date: 96, bytes: 192 } as const;

/** A hidden class, which V8 makes for each new sequence of keys, and the key itself. */
const SHAPE_COST = 200;
/** V8 stores an object with more keys than this as a hash table, at this cost per key. */
const FAST_KEYS_MAX = 16;
const HASHED_KEY_COST = 64;
/** The separate table for the integer keys of an object. */
const INDEX_TABLE_COST = 160;
/** No byte of input is estimated above this. */
const COST_PER_BYTE_MAX = 256;

/** Returns the budget for one input, or `undefined` if the input is too short to exceed it. */
export function budgetFor(inputBytes: number, expansionBytesMax: number): Budget | undefined {
  return inputBytes * COST_PER_BYTE_MAX > expansionBytesMax ? new Budget(inputBytes, expansionBytesMax) : undefined;
}

/** Allows one slot per input byte, so that any array of numbers fits, plus `expansionBytesMax`. */
export class Budget {
  readonly #bytesMax: number;
  readonly #shapes = new Set<number>();
  /** Starts the hash of a key. Random, so that a sender cannot choose keys that collide. */
  readonly seed = (Math.random() * 2 ** 30) | 0;
  #bytes = 0;

  constructor(inputBytes: number, expansionBytesMax: number) {
    this.#bytesMax = inputBytes * COST.slot + expansionBytesMax;
  }

  /** @throws GossipError `ERR_CODEC` when the budget is used up. */
  spend(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes <= this.#bytesMax) return;
    throw new OverBudget(
      'ERR_CODEC',
      `the value has too many small objects: decoding it would take more than ${this.#bytesMax} bytes of memory; ` +
        "split it, or raise the codec's expansionBytesMax on all members",
    );
  }

  /**
   * Accounts for one key of a map.
   * @param shape - the result for the previous key of this map; 0 for its first key.
   * @param place - the number of keys before this one.
   * @param hash - of the key, made with {@link mix} from {@link seed}.
   * @returns a hash of all keys so far. Its lowest bit tells whether one of them was an integer.
   */
  key(shape: number, place: number, hash: number, isInteger: boolean): number {
    if (isInteger && !(shape & 1)) this.spend(INDEX_TABLE_COST);
    const next = (mix(shape, hash) & 0x3fff_fffe) | (shape & 1) | Number(isInteger);
    if (place >= FAST_KEYS_MAX) this.spend(HASHED_KEY_COST);
    else if (!this.#shapes.has(next)) {
      this.spend(SHAPE_COST);
      this.#shapes.add(next);
    }
    return next;
  }
}

/** Adds a number to a hash. */
export function mix(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x9e37_79b1);
  return product ^ (product >>> 15);
}
