/** Splits a message that is too large for a channel into pieces, and joins them at the other server. */
import type { Clock } from '../../base/clock.js';
import { type Packed, packedBytes } from './pack.js';

/** A sender publishes the pieces of one message without others between them. The JSON codec delivers base64. */
export type Piece = [sender: string, index: number, count: number, bytes: Uint8Array | string];

/** Source: what a hub queues for one server. */
const MESSAGE_BYTES_MAX = 32 * 1024 * 1024;
/** How long an incomplete message waits for its next piece. Source: twice the time until a silent server is a gap. */
const PIECE_MS = 30_000;

type Head = [jsonBytes: number, ...parts: [path: (string | number)[], bytes: number][]];

/** An upper bound, within a factor of 1.5, for the size of a message in any codec. */
export function estimateBytes(packed: Packed): number {
  const [, ...parts] = packed;
  return parts.reduce((sum, [path]) => sum + 2 * JSON.stringify(path).length, packedBytes(packed));
}

/**
 * The pieces contain a line of JSON with the lengths, then the message's JSON, and then its binary parts.
 * @throws Error if the message exceeds the limit.
 */
export function split(sender: string, [json, ...parts]: Packed, pieceBytes: number): Piece[] {
  const text = Buffer.from(json);
  const head = JSON.stringify([text.length, ...parts.map(([path, bytes]) => [path, bytes.length])]);
  const all = Buffer.concat([Buffer.from(`${head}\n`), text, ...parts.map(([, bytes]) => bytes as Uint8Array)]);
  if (all.length > MESSAGE_BYTES_MAX)
    throw new Error(`a message of ${all.length} bytes exceeds the limit of ${MESSAGE_BYTES_MAX} bytes`);
  const count = Math.ceil(all.length / pieceBytes);
  const plain = new Uint8Array(all.buffer, all.byteOffset, all.length);
  return Array.from({ length: count }, (_, index) => {
    const start = index * pieceBytes;
    return [sender, index, count, plain.subarray(start, start + pieceBytes)];
  });
}

function join(pieces: readonly Uint8Array[]): Packed {
  const all = Buffer.concat(pieces);
  let at = all.indexOf('\n') + 1;
  const [jsonBytes, ...parts]: Head = JSON.parse(all.toString('utf8', 0, at));
  const take = (bytes: number) => {
    at += bytes;
    return all.subarray(at - bytes, at);
  };
  return [take(jsonBytes).toString(), ...parts.map(([path, bytes]): [typeof path, Uint8Array] => [path, take(bytes)])];
}

/** The incomplete messages of one channel, at most one for each sender. */
export class Joiner {
  readonly #open = new Map<string, { pieces: Uint8Array[]; bytes: number; cancel(): void }>();

  /** @param lost - called when a message cannot be completed. */
  constructor(
    private readonly clock: Pick<Clock, 'schedule'>,
    private readonly lost: () => void,
  ) {}

  /** @returns the message, if this piece completes it. */
  add([sender, index, count, data]: Piece): Packed | undefined {
    const piece = typeof data === 'string' ? Buffer.from(data, 'base64') : data;
    const open = this.#take(sender);
    const isNext = index === (open?.pieces.length ?? 0);
    const bytes = piece.length + (isNext ? (open?.bytes ?? 0) : 0);
    if (!isNext || bytes > MESSAGE_BYTES_MAX) this.lost();
    if ((!isNext && index > 0) || bytes > MESSAGE_BYTES_MAX) return undefined;
    const pieces = isNext && open ? open.pieces : [];
    if (pieces.push(piece) === count) return join(pieces);
    const cancel = this.clock.schedule(PIECE_MS, () => this.#take(sender) && this.lost());
    this.#open.set(sender, { pieces, bytes, cancel });
    return undefined;
  }

  /** Drops the incomplete messages. After a gap, the next piece may belong to another one. */
  clear(): void {
    for (const sender of this.#open.keys()) this.#take(sender);
  }

  #take(sender: string) {
    const open = this.#open.get(sender);
    open?.cancel();
    this.#open.delete(sender);
    return open;
  }
}
