/**
 * Saves the addresses of members in a small file. A new file is written beside the old one and renamed, so that a crash
 * leaves one of the two whole.
 */
import { mkdir, open, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorMessage, GossipError } from '../../base/errors.js';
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
        text = decode(await readFile(path));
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
        await rm(beside, { force: true });
        const old = await stat(path).catch(() => undefined);
        // With `wx`, no link can lead to another file.
        const file = await open(beside, 'wx', (old?.mode ?? 0o600) & 0o666);
        try {
          // A damaged file is recognized as ours by its first key.
          await file.writeFile(`{"${KEY}":${VERSION},"addresses":${JSON.stringify(addresses, undefined, 1)}}\n`);
          // The file keeps its owner, if this process may set it.
          try {
            if (old) await file.chown(old.uid, old.gid);
          } catch {
            // It may not, or the runtime has no `chown`.
          }
        } finally {
          await file.close();
        }
        await rename(beside, path);
      } catch (error) {
        // This fails as well when a part of the path is a file.
        await rm(beside, { force: true }).catch(() => {});
        throw refuse(`cannot be written: ${errorMessage(error)}`);
      }
    },
  };
}

/** Decodes UTF-8, or the UTF-16 that Notepad and PowerShell write. Drops a byte-order mark. */
function decode(bytes: Buffer): string {
  const mark = bytes.toString('hex', 0, 2);
  if (mark === 'feff' && bytes.length % 2 === 0) return decode(bytes.swap16());
  return bytes.toString(mark === 'fffe' ? 'utf16le' : 'utf8').replace(/^\ufeff/, '');
}
