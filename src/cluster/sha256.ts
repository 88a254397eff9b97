/**
 * SHA-256 of a short input. Browsers provide `crypto.subtle` only in secure contexts, and a leaf on
 * a plain `http:` page needs the hash too.
 * @source FIPS 180-4, sections 4.2.2, 5.1.1, 5.3.3 and 6.2.2
 */

/** The first 32 bits of the fractional part of a root of each of the first `count` primes. */
function rootFractions(count: number, root: (prime: number) => number): Uint32Array {
  const primes: number[] = [];
  for (let n = 2; primes.length < count; n++) if (primes.every((prime) => n % prime)) primes.push(n);
  return Uint32Array.from(primes, (prime) => (root(prime) % 1) * 2 ** 32);
}

const INITIAL = rootFractions(8, Math.sqrt);
const ROUND_CONSTANTS = rootFractions(64, Math.cbrt);

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** Hashes at most 55 bytes, which fit into one block with their padding. */
export function sha256(input: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(64 * 4);
  bytes.set([...input, 0x80]);
  const schedule = new DataView(bytes.buffer);
  schedule.setUint32(60, input.length * 8);
  const word = (at: number) => schedule.getUint32(at * 4);
  let state = [...INITIAL];
  for (const [round, constant] of ROUND_CONSTANTS.entries()) {
    if (round >= 16) {
      const [x, y] = [word(round - 15), word(round - 2)];
      const mixed = (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
      schedule.setUint32(round * 4, mixed + word(round - 7) + word(round - 16));
    }
    const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
    const first = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + constant + word(round);
    const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    state = [(first + second) | 0, a, b, c, (d + first) | 0, e, f, g];
  }
  for (const [at, initial] of INITIAL.entries()) schedule.setUint32(at * 4, initial + (state[at] as number));
  return bytes.slice(0, 32);
}
