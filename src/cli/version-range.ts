/** Matches application versions with a semver range or a plain word. */
import coerce from 'semver/functions/coerce.js';
import satisfies from 'semver/functions/satisfies.js';
import validRange from 'semver/ranges/valid.js';
import { GossipError } from '../index.js';

const WORD = /^(?!\d+,)[^\s<>=^~*|]+$/;
/** Only these get their missing zeros. In a whole version, `coerce` would take `build-77` or `1.2.3-_rc` for a release. */
const NUMBERS = /^\d+(\.\d+){0,2}/;

/** Rewrites what people type and semver refuses: `≥1.2`, `V1.2` and `2027.01`. */
function normalize(text: string): string {
  return text
    .trim()
    .replaceAll('≥', '>=')
    .replaceAll('≤', '<=')
    .replace(/(?<![\w.+-])v(?=\d)/gi, '')
    .replace(/\b0+(?=\d+\b)/g, '');
}

/**
 * Creates a predicate from a range as in npm, such as `^1.2.0` or `>=1.0 <2`. Unlike there, `*` accepts everything, even
 * a missing version, and a word that is not a version accepts only itself.
 *
 * @throws GossipError `ERR_OPTION` if the range is invalid.
 */
export function versionRange(range: string): (version: string) => boolean {
  const text = normalize(range);
  if (/^[xX*]$/.test(text)) return () => true;
  // To semver, an empty alternative accepts every version.
  const isRange = validRange(text) !== null && text.split('||').every((part) => part.trim());
  if (!isRange && !WORD.test(text)) {
    throw new GossipError(
      'ERR_OPTION',
      `"${range}" is not a version range such as 1.2.3, ^1.2.0, ~1.2, 1.x, ">=1.0 <2" or *`,
    );
  }
  return (version) => {
    if (version === range.trim()) return true;
    const given = normalize(version).replace(NUMBERS, (numbers) => coerce(numbers)?.version ?? '');
    return isRange && satisfies(given, text);
  };
}
