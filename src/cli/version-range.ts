/** Matches application versions with a semver range or a plain word. */
import coerce from 'semver/functions/coerce.js';
import satisfies from 'semver/functions/satisfies.js';
import validRange from 'semver/ranges/valid.js';
import { GossipError } from '../index.js';

const WORD = /^(?!\d+,)[^\s<>=^~*|]+$/;
/** `coerce` alone would also find a version in `build-77`, and take `1.2.3-_rc` for a release. */
const VERSION = /^\d+(\.\d+){0,2}([-+][\dA-Za-z][\dA-Za-z.+-]*)?$/;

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
    const given = normalize(version);
    return isRange && VERSION.test(given) && satisfies(coerce(given, { includePrerelease: true }) ?? '', text);
  };
}
