/**
 * Reads cluster keys from a file, in the format of the CLI's `--key-file`: one hexadecimal key per
 * line. The first key encrypts, and all keys decrypt. Error messages never contain a key.
 */
import { readFileSync, statSync, unwatchFile, watchFile } from 'node:fs';
import process from 'node:process';
import { errorMessage, GossipError } from '../base/errors.js';
import { checkKind, checkPath, type Kinds, readOptions } from '../base/read-options.js';
import { unref } from '../base/unref.js';

/** Options of {@link parseKeys}, {@link readKeyFile} and {@link watchKeyFile}. */
export interface KeyFileOptions {
  /** The cipher that the keys are for, which decides the valid key lengths. Default: `aes-gcm`. */
  cipher?: 'aes-gcm' | 'secretbox';
  /** The name that error messages use for the origin of the keys, such as `CLUSTER_KEY`. */
  source?: string;
}

/** Options of {@link watchKeyFile}. */
export interface WatchKeyFileOptions extends KeyFileOptions {
  /**
   * Called when the changed file is unreadable or invalid, or when `onKeys` throws. The same error
   * is reported only once in a row. Default: prints the error with `console.error`.
   */
  onError?(error: Error): void;
}

const KINDS: Kinds<KeyFileOptions> = { cipher: 'text', source: 'text' };
/** Valid key lengths in hexadecimal digits. */
const DIGITS = { 'aes-gcm': [32, 48, 64], secretbox: [64] };
const POLL_MS = 1000;

/**
 * Parses hexadecimal keys, one per line. Blank lines and white space are ignored.
 * @throws GossipError `ERR_KEY` if there is no key, or a key has the wrong length or a character
 *   that is not a hexadecimal digit.
 * @example
 * ```ts
 * import { aesGcm } from 'isogossip/cipher/aes-gcm';
 * import { parseKeys } from 'isogossip/cipher/key-file';
 *
 * const cipherOf = (secret: string) => aesGcm(parseKeys(secret, { source: 'CLUSTER_KEY' }));
 * ```
 */
export function parseKeys(text: string, options: KeyFileOptions = {}): Uint8Array[] {
  const { cipher = 'aes-gcm', source = 'keys' } = readOptions(options, KINDS);
  if (!Object.hasOwn(DIGITS, cipher)) {
    throw new GossipError('ERR_OPTION', `option cipher is "${cipher}"; it must be aes-gcm or secretbox`);
  }
  if (typeof text !== 'string') throw invalid(source, 'expected a string of hexadecimal keys');
  const digits = DIGITS[cipher];
  const expected = `a key for ${cipher} has ${digits.join(' or ')} hexadecimal digits`;
  const lines = text.split(/\r\n?|\n/);
  const keys = lines.flatMap((line, index) => {
    // This also removes a byte-order mark.
    const key = line.replace(/\s/g, '');
    if (key === '') return [];
    const place = lines.length > 1 ? `${source}, line ${index + 1}` : source;
    const wrong = key.search(/[^\da-f]/i);
    if (wrong >= 0) throw invalid(place, `character ${wrong + 1} is not a hexadecimal digit; ${expected}`);
    if (!digits.includes(key.length)) throw invalid(place, `it has ${key.length} digits; ${expected}`);
    return [Uint8Array.from(key.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16))];
  });
  if (keys.length === 0) throw invalid(source, `there is no key; ${expected}; create one with "npx isogossip keygen"`);
  return keys;
}

/**
 * Reads a key file. The file may be UTF-8 or UTF-16, with any line ending.
 * @throws GossipError `ERR_KEY` if the file cannot be read, or as {@link parseKeys} does.
 * @example
 * ```ts
 * import { aesGcm } from 'isogossip/cipher/aes-gcm';
 * import { readKeyFile } from 'isogossip/cipher/key-file';
 *
 * const loadCipher = () => aesGcm(readKeyFile('/run/secrets/cluster-key'));
 * ```
 */
export function readKeyFile(path: string, options: KeyFileOptions = {}): Uint8Array[] {
  checkKind('path', path, 'text');
  const { source = 'key file', ...rest } = readOptions(options, KINDS);
  checkPath(source, path);
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    // The cause is left out too, because it repeats the path.
    if (/^[\s,"']*[\da-f]{32}[\da-f\s,"']*$/i.test(path))
      throw invalid(source, 'it looks like a key; it must be the path of a file that contains the key');
    const [why] = errorMessage(cause).split(', ');
    const isDenied = (cause as { code?: unknown }).code === 'EACCES';
    const fix = isDenied ? `; make it readable for the user of this process (uid ${process.getuid?.()})` : '';
    throw invalid(`${source} ${path}`, `it cannot be read (${why})${fix}`, cause);
  }
  // PowerShell writes redirected output as UTF-16.
  const [first, second] = bytes;
  const encoding = first === 0xff || second === 0 ? 'utf-16le' : first === 0xfe || first === 0 ? 'utf-16be' : 'utf-8';
  return parseKeys(new TextDecoder(encoding).decode(bytes), { ...rest, source: `${source} ${path}` });
}

/**
 * Calls `onKeys` each time a key file changes, so that keys can be rotated without a restart. It
 * polls once a second, which also detects a replaced Kubernetes secret, and retries a failed read
 * once a second. It does not keep the process alive.
 * @returns a function that stops watching.
 * @example
 * ```ts
 * import { aesGcm } from 'isogossip/cipher/aes-gcm';
 * import { readKeyFile, watchKeyFile } from 'isogossip/cipher/key-file';
 *
 * function rotatingCipher(path: string) {
 *   const cipher = aesGcm(readKeyFile(path));
 *   watchKeyFile(path, (keys) => cipher.keyring.replace(keys));
 *   return cipher;
 * }
 * ```
 */
export function watchKeyFile(
  path: string,
  onKeys: (keys: Uint8Array[]) => void,
  options: WatchKeyFileOptions = {},
): () => void {
  checkKind('path', path, 'text');
  checkKind('onKeys', onKeys, 'function');
  const { onError = print, ...rest } = readOptions(options, { ...KINDS, onError: 'function' });
  let retry: NodeJS.Timeout | undefined;
  let reported: string | undefined;
  let stopped = false;
  let hasLoaded = false;
  const load = async () => {
    clearTimeout(retry);
    if (stopped) return;
    hasLoaded = true;
    try {
      await onKeys(readKeyFile(path, rest));
      reported = undefined;
    } catch (error) {
      clearTimeout(retry);
      retry = unref(setTimeout(reload, POLL_MS));
      if (reported === errorMessage(error)) return;
      reported = errorMessage(error);
      await onError(error instanceof Error ? error : new Error(reported));
    }
  };
  const reload = () => void load().catch(print);
  // All members of a process share one watcher for a path, and Node.js warns above ten listeners.
  watchFile(path, { interval: POLL_MS, persistent: false }, reload).setMaxListeners?.(0);
  // `watchFile` takes its first sample asynchronously, and misses a change before that.
  const first = versionOf(path);
  const check = unref(setTimeout(() => !hasLoaded && versionOf(path) !== first && reload(), 2 * POLL_MS));
  return () => {
    stopped = true;
    clearTimeout(check);
    clearTimeout(retry);
    unwatchFile(path, reload);
  };
}

function versionOf(path: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(path);
    return `${ino} ${size} ${mtimeMs}`;
  } catch {
    return '';
  }
}

function print(error: unknown): void {
  console.error(`isogossip: the keys were not changed: ${errorMessage(error)}`);
}

function invalid(source: string, problem: string, cause?: unknown): GossipError {
  return new GossipError('ERR_KEY', `${source}: ${problem}`, { cause });
}
