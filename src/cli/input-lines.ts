/**
 * Reads lines of text from a stream. It takes UTF-8, and UTF-16 with a byte order mark.
 * Only CR and LF end a line, because JSON strings may contain Unicode's other line separators.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/** The longest line, in UTF-8 bytes. The largest message fits, also as base64 or with escapes. */
export const LINE_BYTES_MAX = 16 * 1024 * 1024;
/** This much of each end of a longer line is kept. */
const EDGE_BYTES = 1024;

/** One line without its end. */
export interface InputLine {
  /** Only the start and the end if the line is too long. */
  readonly text: string;
  /** The line was UTF-8 or UTF-16. Text in a Windows code page has lost some of its letters. */
  readonly isUnicode: boolean;
  readonly isTooLong: boolean;
}

/** Yields the lines that are not empty. The stream is read only as fast as they are consumed. */
export async function* readLines(input: AsyncIterable<Buffer>): AsyncGenerator<InputLine> {
  let line = new PartialLine();
  for await (const chunk of toUtf8(input)) {
    let start = 0;
    // Latin-1 has one character for each byte.
    for (const { index } of chunk.toString('latin1').matchAll(/[\r\n]/g)) {
      line.add(chunk.subarray(start, index));
      start = index + 1;
      if (line.length === 0) continue;
      const complete = line.complete();
      line = new PartialLine();
      yield complete;
    }
    line.add(chunk.subarray(start));
  }
  if (line.length > 0) yield line.complete();
}

/** Collects a line in one buffer, so that input that arrives byte by byte has no overhead. */
class PartialLine {
  length = 0;
  #bytes = Buffer.alloc(0);
  #isTooLong = false;

  add(part: Buffer): void {
    const length = this.length + part.length;
    this.#isTooLong ||= length > LINE_BYTES_MAX;
    if (this.#isTooLong) {
      const kept = this.#bytes.subarray(0, this.length);
      const end = Buffer.concat([kept.subarray(-EDGE_BYTES), part.subarray(-EDGE_BYTES)]).subarray(-EDGE_BYTES);
      this.#bytes = Buffer.concat([Buffer.concat([kept, part], EDGE_BYTES), end]);
      this.length = this.#bytes.length;
      return;
    }
    if (length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.min(LINE_BYTES_MAX, Math.max(length, 2 * this.length)));
      this.#bytes.copy(larger, 0, 0, this.length);
      this.#bytes = larger;
    }
    part.copy(this.#bytes, this.length);
    this.length = length;
  }

  complete(): InputLine {
    const bytes = this.#bytes.subarray(0, this.length);
    return { text: bytes.toString().replace(/^\uFEFF/, ''), isUnicode: isUtf8(bytes), isTooLong: this.#isTooLong };
  }
}

/** Turns UTF-16 into UTF-8. Other input stays as it is, so that invalid UTF-8 can be reported. */
async function* toUtf8(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let decoder: TextDecoder | undefined;
  /** The input so far, until it has the two bytes that show the encoding. */
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (let chunk of input) {
    if (head) {
      chunk = Buffer.concat([head, chunk]);
      head = chunk.length < 2 ? chunk : undefined;
      if (head) continue;
      const encoding = getBOMEncoding(chunk);
      if (encoding && encoding !== 'utf-8') decoder = new TextDecoder(encoding);
    }
    yield decoder ? Buffer.from(decoder.decode(chunk, { stream: true })) : chunk;
  }
  if (head) yield head;
}
