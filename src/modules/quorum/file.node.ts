/**
 * `isogossip/quorum/file`: saves a voter's state in a file on Node, Deno or Bun. Each save writes a
 * new file, flushes it and renames it, so a crash leaves either the old state or the new one.
 */
import { createHash } from 'node:crypto';
import { mkdir, open, readFile, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorMessage, GossipError } from '../../base/errors.js';
import { checkPath, readOptions } from '../../base/read-options.js';
import { msgpack } from '../../codec/msgpack.js';
import { followLinks, renameWithRetries, syncFolder } from '../files.node.js';
import { readSavedState } from './messages.js';
import type { QuorumStorage } from './options.js';

/** Options of {@link fileStorage}. */
export interface VoterFileOptions {
  /**
   * The path of the file. Missing directories are created. Each voter of each election, quorum or
   * set of locks needs its own file.
   */
  path: string;
}

/** The first bytes of the file, with the version of its format. A SHA-256 of the rest follows. */
const MAGIC = Buffer.from('isogossip voter 1\n');
const HEAD_BYTES = MAGIC.length + 32;

const codec = msgpack({ expansionBytesMax: Number.POSITIVE_INFINITY });

/**
 * Creates the `storage` of a voter in a fixed list. Only a missing file counts as an empty disk: a
 * file that is unreadable, empty or damaged causes `ERR_STORAGE`. A file that holds the state as
 * JSON is read too.
 * @throws GossipError `ERR_OPTION` if an option is invalid.
 * @example
 * ```ts
 * import { createLocks } from 'isogossip/lock';
 * import { fileStorage } from 'isogossip/quorum/file';
 *
 * const voters = ['10.0.0.1:8000', '10.0.0.2:8000', '10.0.0.3:8000'];
 * const locks = await createLocks(cluster, { voters, storage: fileStorage({ path: 'data/locks' }) });
 * ```
 */
export function fileStorage(options: VoterFileOptions): QuorumStorage {
  const { path } = readOptions(options, { path: 'text' });
  if (!path) throw new GossipError('ERR_OPTION', 'option path is missing or empty: pass the path of a file');
  checkPath('option path', path);
  const refuse = (what: string, cause: unknown) =>
    new GossipError('ERR_STORAGE', `the voter's state in ${path} cannot be ${what}: ${errorMessage(cause)}`, { cause });
  return {
    async load() {
      try {
        return decode(await readFile(path));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
        throw refuse('read', error);
      }
    },
    async save(state) {
      try {
        const payload = codec.encode(state);
        await replace(path, Buffer.concat([MAGIC, checksum(payload), payload]));
      } catch (error) {
        throw refuse('written', error);
      }
    },
  };
}

function decode(bytes: Buffer): unknown {
  const payload = bytes.subarray(HEAD_BYTES);
  const isWhole = bytes.subarray(0, HEAD_BYTES).equals(Buffer.concat([MAGIC, checksum(payload)]));
  const isJson = bytes.toString('latin1', 0, 1) === '{';
  const state = readSavedState(isWhole ? codec.decode(payload) : isJson ? JSON.parse(bytes.toString()) : undefined);
  if (state) return state;
  throw new Error('it is damaged or not a voter file. If a majority of the voters has its state, remove the file');
}

async function replace(path: string, bytes: Buffer): Promise<void> {
  const created = await mkdir(dirname(path), { recursive: true });
  const target = await followLinks(path);
  const beside = `${target}.new`;
  try {
    const file = await open(beside, 'w', 0o600);
    try {
      await file.writeFile(bytes);
      await file.sync();
    } finally {
      await file.close();
    }
    await renameWithRetries(beside, target);
  } catch (error) {
    await rm(beside, { force: true }).catch(() => {});
    throw error;
  }
  await syncFolder(target);
  // A new directory must itself survive a power failure.
  if (created === undefined) return;
  const top = dirname(await followLinks(created));
  for (let at = dirname(target); at !== top && at !== dirname(at); at = dirname(at)) await syncFolder(at);
}

function checksum(payload: Uint8Array): Buffer {
  return createHash('sha256').update(payload).digest();
}
