/**
 * Saves the addresses of members in a small file. A new file is written beside the old one and renamed, so that a crash
 * leaves one of the two whole.
 */
import { mkdir, readFile, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import { openReplacement, PRIVATE, renameWithRetries } from '../../base/files.node.js';
import { readAddresses } from '../../base/read-options.js';
import type { PeerMemory } from './peer-memory.js';

/** The key that identifies our files. A file without it is never replaced. */
const KEY = 'isogossip peers';
const VERSION = 1;

/** Saves addresses in a file. */
export function peerFile(path: string): PeerMemory {
  let isOurs = true;
  const refuse = (why: string) => new GossipError('ERR_STORAGE', `${path} ${why}`);
  return {
    async load() {
      let text: string;
      try {
        const bytes = await readFile(path);
        text = new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8').decode(bytes);
      } catch (cause) {
        if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return [];
        throw refuse(`cannot be read: ${errorMessage(cause)}`);
      }
      if (text.trim() === '') throw refuse('is empty; it will be replaced');
      let content: { [KEY]?: unknown; addresses?: unknown } | null = null;
      try {
        content = JSON.parse(text);
      } catch (cause) {
        if (text.includes(`"${KEY}"`)) {
          isOurs = /^\s*\{\s*"(isogossip peers|addresses)"/.test(text);
          throw refuse(`is damaged (${errorMessage(cause)}); it will ${isOurs ? 'be replaced' : 'not be changed'}`);
        }
      }
      const { [KEY]: version, addresses } = content ?? {};
      isOurs = version === VERSION;
      if (version === undefined) throw refuse('is not a file of remembered peers; it will not be changed');
      if (!isOurs) {
        throw refuse(`has an unsupported version (${JSON.stringify(version)}, not ${VERSION}); it will not be changed`);
      }
      return readAddresses(addresses);
    },
    async save(addresses) {
      if (!isOurs) return;
      const beside = `${path}.${process.pid}.new`;
      try {
        await mkdir(dirname(path), { recursive: true });
        const old = await stat(path).catch(() => undefined);
        const file = await openReplacement(path, (old?.mode ?? PRIVATE) & 0o666, beside);
        try {
          // A damaged file is recognized as ours by its first key.
          await file.writeFile(`{"${KEY}":${VERSION},"addresses":${JSON.stringify(addresses, undefined, 1)}}\n`);
        } finally {
          await file.close();
        }
        await renameWithRetries(beside, path);
      } catch (error) {
        // This fails as well when a part of the path is a file.
        await rm(beside, { force: true }).catch(() => {});
        throw refuse(`cannot be written: ${errorMessage(error)}`);
      }
    },
  };
}
