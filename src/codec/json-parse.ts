/**
 * A JSON parser that keeps integers beyond 2^53 exact and detects duplicate keys, which `JSON.parse` cannot. It limits
 * the depth while parsing, so that no input can exhaust the stack.
 */
import { isDigit, makeSparse } from '../base/integer-keys.js';
import { type Budget, COST, mix } from './budget.js';
import { exactInteger, malformed, tooDeep } from './value.js';

const NUMBER = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/y;
const INTEGER = /^-?[0-9]+$/;
/** An integer with up to this many digits always fits a number exactly. */
const SAFE_DIGITS = 15;
/** Digits of the largest 64-bit integer; beyond it a Go peer can only mean a float. */
const INTEGER_DIGITS_MAX = 20;

/**
 * Parses exactly one JSON value (RFC 8259).
 *
 * Integers from −2^63 to 2^64 − 1 are exact: `number` when that holds them, else `bigint`; what is written with a
 * fraction or an exponent, or is larger, is a float as it is in Go.
 *
 * @throws GossipError `ERR_CODEC`: malformed, too deep, over the budget, a duplicate key or the key `__proto__`.
 */
export function parseJson(text: string, depthMax: number, budget?: Budget): unknown {
  const parser = new Parser(text, depthMax, budget);
  const value = parser.value(0);
  parser.end();
  return value;
}

class Parser {
  #pos = 0;

  constructor(
    readonly text: string,
    readonly depthMax: number,
    readonly budget: Budget | undefined,
  ) {}

  end(): void {
    this.#space();
    if (this.#pos !== this.text.length) throw malformed('extra bytes after the JSON value');
  }

  value(depth: number): unknown {
    this.budget?.spend(COST.slot);
    this.#space();
    switch (this.text[this.#pos]) {
      case '{':
        return this.#map(depth);
      case '[':
        return this.#list(depth);
      case '"': {
        const text = this.#string();
        if (text.length > 1) this.budget?.spend(COST.string + text.length);
        return text;
      }
      case 't':
        return this.#word('true', true);
      case 'f':
        return this.#word('false', false);
      case 'n':
        return this.#word('null', null);
      default:
        return this.#number();
    }
  }

  #map(depth: number): Record<string, unknown> {
    if (depth === this.depthMax) throw tooDeep(this.depthMax);
    const { budget } = this;
    budget?.spend(COST.map);
    const map: Record<string, unknown> = {};
    this.#pos++;
    if (this.#take('}')) return map;
    let isSparse = false;
    let shape = 0;
    let place = 0;
    do {
      this.#space();
      if (this.text[this.#pos] !== '"') throw this.#malformed();
      const key = this.#string();
      if (key === '__proto__') throw malformed('a map has the key __proto__');
      if (Object.hasOwn(map, key)) throw malformed('a map has a duplicate key');
      const isInteger = isDigit(key.charCodeAt(0));
      if (isInteger && !isSparse) makeSparse(map);
      isSparse ||= isInteger;
      if (budget) {
        let hash = budget.seed;
        for (let i = 0; i < key.length; i++) hash = mix(hash, key.charCodeAt(i));
        shape = budget.key(shape, place++, hash, isInteger);
      }
      this.#expect(':');
      map[key] = this.value(depth + 1);
    } while (this.#take(','));
    this.#expect('}');
    return map;
  }

  #list(depth: number): unknown[] {
    if (depth === this.depthMax) throw tooDeep(this.depthMax);
    this.budget?.spend(COST.array);
    const list: unknown[] = [];
    this.#pos++;
    if (this.#take(']')) return list;
    do list.push(this.value(depth + 1));
    while (this.#take(','));
    this.#expect(']');
    // An array that has grown has capacity for at least 17 items. Its copy has none to spare.
    return list.slice();
  }

  /** Lets `JSON.parse` read the literal even without escapes: a mere slice would keep the whole text in memory. */
  #string(): string {
    const start = this.#pos;
    for (let at = start + 1; at < this.text.length; at++) {
      const code = this.text.charCodeAt(at);
      if (code === 0x22) {
        this.#pos = at + 1;
        return JSON.parse(this.text.slice(start, at + 1));
      }
      if (code === 0x5c) at++;
    }
    throw this.#malformed();
  }

  #number(): number | bigint {
    NUMBER.lastIndex = this.#pos;
    const literal = NUMBER.exec(this.text)?.[0];
    if (literal === undefined) throw this.#malformed();
    this.#pos += literal.length;
    if (literal.length > SAFE_DIGITS && literal.length <= INTEGER_DIGITS_MAX && INTEGER.test(literal)) {
      const integer = BigInt(literal);
      if (integer === BigInt.asUintN(64, integer) || integer === BigInt.asIntN(64, integer))
        return exactInteger(integer);
    }
    const float = Number(literal);
    if (!Number.isFinite(float)) throw malformed('a number is outside the range of a float');
    if ((float | 0) !== float) this.budget?.spend(COST.number);
    return float;
  }

  #word<T>(word: string, value: T): T {
    if (!this.text.startsWith(word, this.#pos)) throw this.#malformed();
    this.#pos += word.length;
    return value;
  }

  #take(char: string): boolean {
    this.#space();
    if (this.text[this.#pos] !== char) return false;
    this.#pos++;
    return true;
  }

  #expect(char: string): void {
    if (!this.#take(char)) throw this.#malformed();
  }

  #space(): void {
    for (;;) {
      const code = this.text.charCodeAt(this.#pos);
      if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return;
      this.#pos++;
    }
  }

  #malformed(): Error {
    return malformed(`invalid JSON at position ${this.#pos}`);
  }
}
