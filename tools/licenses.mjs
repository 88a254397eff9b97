/** Puts the licences of bundled libraries into the built files, and checks an installed package for them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * With plain quotes, because the build would escape others.
 * @param {string} folder
 */
const licenseOf = (folder) =>
  readFileSync(join(root, folder, 'LICENSE'), 'utf8')
    .trim()
    .replace(/[“”]/g, '"');

/**
 * Runs esbuild, and starts each file with the licences of the libraries in it. It writes nothing.
 * @param {import('esbuild').BuildOptions} options
 * @returns {Promise<{ path: string, text: string, inputs: string[] }[]>}
 */
export async function bundleWithLicenses(options) {
  const { outputFiles, metafile } = await build({ ...options, absWorkingDir: root, write: false, metafile: true });
  return outputFiles.map(({ path, text }) => {
    const inputs = Object.entries(metafile.outputs[relative(root, path).replaceAll(sep, '/')].inputs)
      .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
      .map(([input]) => input);
    // A command's `#!` must stay first.
    return { path, text: text.replace(/^(#!.*\n)?/, (first) => first + notice(inputs, options.splitting)), inputs };
  });
}

/**
 * Returns a comment that minifiers keep. Identical texts appear once.
 * @param {string[]} inputs
 * @param {boolean} [isChunk] - users bundle it into pages, so minifiers keep only the names and copyright lines.
 */
function notice(inputs, isChunk) {
  const libraries = new Set(inputs.flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
  if (libraries.size === 0) return '';
  const names = new Map();
  for (const folder of [...libraries].sort()) {
    const text = licenseOf(folder);
    names.set(text, [...(names.get(text) ?? []), folder.split('node_modules/').at(-1)]);
  }
  const texts = [...names].map(([text, list]) => `${list.join(', ')}:\n${text}`);
  if (!isChunk) return `/*!\n${texts.join('\n\n')}\n*/\n`;
  const credits = texts.map((text) =>
    text
      .match(/^(.*:|.*\bLicense\b.*|Copyright .*)$/gm)
      ?.slice(0, 3)
      .join(' '),
  );
  return `/*! ${credits.join('; ')} */\n/* Licences:\n${texts.join('\n\n')}\n*/\n`;
}

/** Code that survives minifying, and the libraries that it reveals. So the check does not depend on the build. */
const SIGNATURES = {
  'Unrecognized type byte': ['@msgpack/msgpack'],
  // From its table of compression levels.
  2117632: ['fflate'],
  'digest() was already called': ['@noble/hashes'],
  'Invalid SemVer Range': ['semver'],
  'Argument must be a SharedArrayBuffer, ArrayBuffer or ArrayBufferView': ['@exodus/bytes'],
  // The dashboard's page. The other parts of d3 have one of these three texts.
  'node not found: ': ['d3-force', 'd3-path', 'd3-scale'],
};

/**
 * The dashboard's page is embedded as a string, with escaped line breaks and quotes.
 * @param {string} text
 */
const letters = (text) => text.replace(/\\+[nr]|\W/g, '');

/**
 * @param {string} dist - a folder with the built files.
 * @returns {string[]} a line for each missing licence, and for each signature that no longer matches.
 */
export function missingLicenses(dist) {
  const files = readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.js'))
    .map((path) => ({ path, text: readFileSync(join(dist, path), 'utf8') }));
  return Object.entries(SIGNATURES).flatMap(([signature, libraries]) => {
    const found = files.filter(({ text }) => text.includes(signature));
    if (found.length === 0) return `no file has the signature of ${libraries[0]}`;
    return found.flatMap(({ path, text }) =>
      libraries
        .filter((name) => !letters(text).includes(letters(licenseOf(`node_modules/${name}`))))
        .map((name) => `${path} lacks the licence of ${name}`),
    );
  });
}
