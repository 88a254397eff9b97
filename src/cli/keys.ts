/** Reads the CLI's keys from options, a file or the environment, and follows the file. */
import { type KeyFileOptions, parseKeys, readKeyFile, watchKeyFile } from '../cipher/key-file.node.js';
import type { Keyring, Logger } from '../index.js';
import { type Environment, type Keys, readKeyVariables } from '../server/environment.node.js';

type CipherName = KeyFileOptions['cipher'];

/** The places where keys may be. */
interface KeySources {
  key?: readonly string[] | undefined;
  'key-file'?: string | undefined;
}

/**
 * Reads the keys of `--key`, then those of `--key-file`. The environment is used only when there is neither option.
 * @returns all keys. The first one encrypts.
 * @throws GossipError `ERR_KEY`
 */
export function readKeys(
  cipher: CipherName,
  { key = [], 'key-file': file }: KeySources,
  environment: Environment,
): Keys {
  const keys = key.flatMap((text) => parseKeys(text, { cipher, source: '--key' }));
  if (file !== undefined) return { keys: [...keys, ...readKeyFile(file, { cipher, source: '--key-file' })], file };
  return keys.length > 0 ? { keys } : readKeyVariables(environment, cipher);
}

/**
 * Replaces the keys of a running member each time the key file changes.
 * @param read - reads all keys again. When it fails, the present keys stay, and the failure is logged.
 */
export function followKeys(
  file: string,
  cipher: CipherName,
  read: () => Uint8Array[],
  keyring: Keyring,
  logger: Logger,
): void {
  watchKeyFile(file, () => keyring.replace?.(read()), {
    cipher,
    source: '--key-file',
    onError: ({ message }) => logger.error(`the keys were not changed: ${message}`),
  });
}
