/** A seeded mutator of decoded values. It replaces fields with unexpected ones. */
import type { Random } from '../../../src/protocol/random.js';

const ODD: readonly unknown[] = [
  ...[null, undefined, true, false, 0, -1, 1, 255, 65_536, 2 ** 31, 2 ** 32, 2 ** 50, Number.MAX_SAFE_INTEGER],
  ...[2 ** 53, -(2 ** 53), 0.5, Number.NaN, Number.POSITIVE_INFINITY, 1e308],
  ...[0n, 1n, 2n ** 63n - 1n, 2n ** 64n - 1n],
  ...['', 'x', '__proto__', 'constructor', 'toString', '\ud800', 'x'.repeat(2000)],
  ...[[], {}, [[]], [null], new Uint8Array(), new Uint8Array(300), new Date(0)],
];

export class Bender {
  /** @param words - ids, addresses and names that exist in the cluster under test. */
  constructor(
    readonly random: Random,
    private readonly words: () => readonly unknown[],
  ) {}

  pick<T>(list: readonly T[]): T {
    return list[this.random.below(list.length)] as T;
  }

  /** Returns a replacement value, usually of the same type, so that it passes the first checks. */
  private odd(value: unknown): unknown {
    const { random } = this;
    if (typeof value === 'bigint' && random.below(3) > 0)
      return value + BigInt(this.pick([-1, 1, 1 << 20, 2 ** 40, -(2 ** 40)]));
    if (typeof value === 'number' && random.below(3) > 0) return value + this.pick([-1, 1, 2, 1000, -1000]);
    if (typeof value === 'boolean' && random.below(3) > 0) return !value;
    const words = this.words();
    const alike = words.filter((word) => typeof word === typeof value);
    return this.pick(alike.length > 0 && random.below(6) > 0 ? alike : ODD);
  }

  /** Returns a copy with some fields changed. Sometimes it also raises all numbers, such as terms and versions. */
  bend(value: unknown, changes = this.random.below(4)): unknown {
    const isMore = changes > 0 && this.random.below(3) === 0;
    let bent = isMore ? this.#more(value, this.pick([1, 5, 2 ** 20, 2 ** 50])) : value;
    for (let i = isMore ? changes - 1 : 0; i < changes; i++) bent = this.#once(bent);
    return bent;
  }

  #more(value: unknown, by: number): unknown {
    if (typeof value === 'number') return value + by;
    if (typeof value === 'bigint') return value + BigInt(by);
    if (typeof value === 'boolean') return this.random.below(2) === 0;
    if (Array.isArray(value)) return value.map((one) => this.#more(one, by));
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date)
      return value;
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, this.#more(one, by)]));
  }

  #once(value: unknown): unknown {
    const { random } = this;
    if (value instanceof Uint8Array) {
      const bytes = value.slice();
      if (bytes.length > 0) bytes[random.below(bytes.length)] = random.below(256);
      return bytes;
    }
    if (value === null || typeof value !== 'object' || value instanceof Date || random.below(12) === 0)
      return this.odd(value);
    if (Array.isArray(value)) {
      const list = [...value];
      const at = random.below(list.length + 1);
      const how = random.below(6);
      if (how === 0 || at === list.length) list.splice(at, 0, list.length > 0 ? this.pick(list) : this.odd(0));
      else if (how === 1) list.splice(at, 1);
      else list[at] = this.#once(list[at]);
      return list;
    }
    const keys = Object.keys(value);
    if (keys.length === 0) return this.odd(value);
    const key = this.pick(keys);
    const { [key]: old, ...others } = value as Record<string, unknown>;
    return random.below(20) === 0 ? others : { ...others, [key]: this.#once(old) };
  }
}
