/**
 * SHA-256. Browsers provide `crypto.subtle` only in secure contexts, and a leaf on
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

export function sha256(input: Uint8Array): Uint8Array {
  const padded = new Uint8Array((input.length + 72) & ~63);
  const view = new DataView(padded.buffer);
  padded.set(input);
  padded[input.length] = 0x80;
  view.setUint32(padded.length - 4, input.length * 8);
  const hash = INITIAL.slice();
  const words = new Uint32Array(64);
  const word = (at: number) => words[at] as number;
  for (let block = 0; block < padded.length; block += 64) {
    let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
    for (let round = 0; round < 64; round++) {
      if (round < 16) words[round] = view.getUint32(block + round * 4);
      else {
        const x = word(round - 15);
        const y = word(round - 2);
        const mixed = (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
        words[round] = mixed + word(round - 7) + word(round - 16);
      }
      const added = (ROUND_CONSTANTS[round] as number) + word(round);
      const first = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + added;
      const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      [a, b, c, d, e, f, g, h] = [(first + second) | 0, a, b, c, (d + first) | 0, e, f, g];
    }
    hash.set([a, b, c, d, e, f, g, h].map((value, at) => value + (hash[at] as number)));
  }
  for (const [at, value] of hash.entries()) view.setUint32(at * 4, value);
  return padded.slice(0, 32);
}
