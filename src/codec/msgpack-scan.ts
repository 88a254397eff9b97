/**
 * Checks msgpack bytes before they are decoded. The decoders allocate what a header declares
 * and limit neither depth nor memory. This scan builds no values.
 */
import { isDigit } from '../base/integer-keys.js';
import { type Budget, COST, mix } from './budget.js';
import { malformed, tooDeep, truncated } from './value.js';

/** For the heads from 0xc0 to 0xdf: the bytes of the length field, and of the fixed body (`A`: 17). */
const LENGTH_BYTES = '00001241240000000000000001242424';
const BODY_BYTES = '000000011148124812482359A0000000';

/** The result of a scan. */
export interface Scanned {
  /** The number of key-value pairs in all maps. */
  readonly pairs: number;
  /** There is a 64-bit integer that is negative or above 2^53. */
  readonly hasBigInt: boolean;
  /** There is an extension in the form that timestamps before 1970 or after 2514 have. */
  readonly hasFarTime: boolean;
}

/**
 * Scans exactly one value.
 * @throws GossipError `ERR_CODEC`: truncated, followed by more bytes, too deep, or over the budget.
 */
export function scan(bytes: Uint8Array, depthMax: number, budget?: Budget): Scanned {
  const scanner = new Scanner(bytes, depthMax, budget);
  scanner.skip(depthMax);
  if (scanner.at > bytes.length) throw truncated();
  if (scanner.at < bytes.length) throw malformed('extra bytes after the msgpack value');
  return scanner;
}

class Scanner {
  pairs = 0;
  hasBigInt = false;
  hasFarTime = false;
  at = 0;

  constructor(
    private readonly bytes: Uint8Array,
    private readonly depthMax: number,
    private readonly budget: Budget | undefined,
  ) {}

  /** Skips the next value. @returns the length of its body, if it is no array or map. */
  skip(levels: number): number {
    if (this.at >= this.bytes.length) throw truncated();
    const head = this.bytes[this.at++] as number;
    // Small integers are their own head.
    if (head < 0x80 || head >= 0xe0) return 0;
    if (head >> 5 === 0b101) {
      this.at += head & 31;
      return head & 31;
    }
    if (head === 0xcf || head === 0xd3) {
      this.hasBigInt ||= this.bytes[this.at] !== 0 || (this.bytes[this.at + 1] as number) > 0x1f;
    }
    if (head === 0xc7) this.hasFarTime = true;
    const isMap = head < 0x90 || head >= 0xde;
    const isArray = !isMap && (head < 0xa0 || head >= 0xdc);
    const size = head < 0xa0 ? head & 15 : this.#uint(lookUp(LENGTH_BYTES, head)) + lookUp(BODY_BYTES, head);
    if (!isMap && !isArray) {
      this.at += size;
      return size;
    }
    if (levels === 0) throw tooDeep(this.depthMax);
    if (size > this.bytes.length - this.at) throw truncated();
    if (isMap) this.pairs += size;
    if (this.budget) this.#estimate(this.budget, size, isMap, levels - 1);
    else for (let left = isMap ? size * 2 : size; left > 0; left--) this.skip(levels - 1);
    return 0;
  }

  /** Skips the contents of an array or map, and charges them to the budget. */
  #estimate(budget: Budget, size: number, isMap: boolean, levels: number): void {
    const { bytes } = this;
    budget.spend((isMap ? COST.map : COST.array) + size * COST.slot);
    for (let place = 0, shape = 0; place < size; place++) {
      if (isMap) {
        const from = this.at;
        const length = this.skip(levels);
        if (this.at > bytes.length) throw truncated();
        let hash = budget.seed;
        for (let at = from; at < this.at; at++) hash = mix(hash, bytes[at] as number);
        const isInteger = !isString(bytes[from] as number) || isDigit(bytes[this.at - length] as number);
        shape = budget.key(shape, place, hash, isInteger);
      }
      const head = bytes[this.at] as number;
      budget.spend(costOf(head, this.skip(levels)));
    }
  }

  #uint(size: number): number {
    const end = this.at + size;
    if (end > this.bytes.length) throw truncated();
    let value = 0;
    while (this.at < end) value = value * 256 + (this.bytes[this.at++] as number);
    return value;
  }
}

function isString(head: number): boolean {
  return head >> 5 === 0b101 || (head >= 0xd9 && head <= 0xdb);
}

/** The memory that a value takes outside its slot. Arrays and maps are charged separately. */
function costOf(head: number, length: number): number {
  if (head >= 0xc4 && head <= 0xc6) return COST.bytes + length;
  if (isString(head)) return length > 1 ? COST.string + length : 0;
  // Most integers of up to 32 bits fit in their slot.
  if (head >= 0xca && head <= 0xd3) return length === 8 || head === 0xca ? COST.number : 0;
  return length > 0 ? COST.date : 0;
}

function lookUp(table: string, head: number): number {
  return table.charCodeAt(head - 0xc0) - 48;
}
