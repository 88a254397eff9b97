/**
 * Keeps the encoded pieces of store maps and loaded channels for the next browser. Each browser's entries are still
 * listed for its own user, and a piece is used only in place of the very same keys and values. So a write needs no invalidation, and
 * nobody gets an entry that is not in their own list.
 */
import { BUFFER_BYTES } from '../../base/memory-costs.js';
import type { Frame } from '../limits/shared-frames.js';

/** The memory of all pieces. Further ones are not kept. Source: guess; a map of 50,000 entries of 100 bytes. */
const BYTES_MAX = 16 * 1024 * 1024;
/** All pieces are dropped after this time, with the old values that they retain. Source: guess; a wave of reconnects. */
const KEEP_MS = 10_000;
/** The memory of a piece beside its frame, and of each of its entries. Source: estimate. */
const PIECE_BYTES = 512;
const ENTRY_BYTES = 100;

type Entries = readonly (readonly [key: string, value: unknown])[];

/** The entries of one round of shared state. */
export interface Round {
  readonly entries: Entries;
  /** Whether they replace all others. */
  readonly isWhole: boolean;
  /** The name of the store's map or the loaded channel, if they are all of one. Other values may change in place. */
  readonly sharedAs?: string | undefined;
  /** One bit for each part of the state that the browser keeps. `entries` has only the changes to those. */
  readonly kept?: number;
}

/** Consecutive entries of a round, and their packet. */
export interface Piece {
  readonly entries: Entries;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly frame: Frame;
}

export class StatePieces {
  /** By the name of the map, and then by the first key. */
  readonly #maps = new Map<string | undefined, Map<string, Piece>>();
  readonly #values = new Map<unknown, Uint8Array>();
  #bytes = 0;
  #clearAtMs: number | undefined;

  /** @returns a piece that has the round's entries from this index on. */
  find({ entries, sharedAs }: Round, start: number): Piece | undefined {
    const piece = this.#maps.get(sharedAs)?.get(entries[start]?.[0] as string);
    if (piece?.isFirst !== (start === 0) || piece.isLast !== (start + piece.entries.length === entries.length)) return;
    const isSame = piece.entries.every((kept, at) => {
      const entry = entries[start + at];
      return entry === kept || (entry?.[0] === kept[0] && Object.is(entry[1], kept[1]));
    });
    return isSame ? piece : undefined;
  }

  keep({ sharedAs }: Round, piece: Piece): void {
    const [first] = piece.entries;
    if (sharedAs === undefined || !first) return;
    const pieces = this.#maps.get(sharedAs) ?? new Map<string, Piece>();
    const replaced = pieces.get(first[0]);
    const bytes = this.#bytes + bytesOf(piece) - (replaced ? bytesOf(replaced) : 0);
    if (bytes > BYTES_MAX) return;
    this.#bytes = bytes;
    this.#maps.set(sharedAs, pieces.set(first[0], piece));
  }

  /** The bytes of a store's value. Each browser's digest has its own seeds, so only the encoding can be shared. */
  encodingOf(value: unknown, encode: () => Uint8Array | undefined): Uint8Array | undefined {
    const known = this.#values.get(value);
    if (known) return known;
    const encoded = encode();
    const bytes = this.#bytes + BUFFER_BYTES + (encoded?.length ?? 0);
    // Half of the memory stays for pieces.
    if (!encoded || bytes > BYTES_MAX / 2) return encoded;
    this.#bytes = bytes;
    // The codec's result may be a view of a larger buffer.
    this.#values.set(value, new Uint8Array(encoded));
    return encoded;
  }

  tick(nowMs: number): void {
    if (this.#bytes === 0) return;
    this.#clearAtMs ??= nowMs + KEEP_MS;
    if (nowMs >= this.#clearAtMs) this.clear();
  }

  clear(): void {
    this.#maps.clear();
    this.#values.clear();
    this.#bytes = 0;
    this.#clearAtMs = undefined;
  }
}

function bytesOf({ frame, entries }: Piece): number {
  return PIECE_BYTES + frame.buffer.byteLength + entries.length * ENTRY_BYTES;
}
