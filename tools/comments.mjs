/** Removes comments from built files. esbuild does that only together with line breaks and annotations for bundlers. */
import { transform } from 'esbuild';

/** A comment on lines of its own. Licences and annotations stay. */
const COMMENT = /^ *(?:\/\/(?!!).*|\/\*(?!!| Licences:| *(?:[@#]__|@vite-|webpack[A-Z]))(?:(?!\*\/)[\s\S])*\*\/)\n/gm;
/** The only other place where esbuild prints one. */
const AFTER_OPERATOR = /(?<=\|\||&&|\?\?| [?:])(?: \/\/ .*|(?: \/\* (?!@)[^*\n]*\*\/)+)/g;

/** @param {string} code */
const minified = async (code) => (await transform(code, { minifyWhitespace: true })).code;

/**
 * @param {string} code - the output of esbuild.
 * @param {string} path - for the error.
 */
export async function stripComments(code, path) {
  const stripped = code.replace(COMMENT, '').replace(AFTER_OPERATOR, '');
  if (stripped !== code && (await minified(stripped)) !== (await minified(code)))
    throw new Error(`${path} has a string with text that looks like a comment`);
  return stripped;
}
