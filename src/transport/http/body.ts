/** The body of an HTTP request or response: its content types, and reading it within a limit. */

/** The body is one frame. */
export const ONE_FRAME = 'application/octet-stream';
/** The body is several frames, each preceded by its length. */
export const FRAMES = 'application/vnd.isogossip.frames';
/** A frame begins with two bytes of flags and length. */
export const FRAME_BYTES_MIN = 2;

/** Passes chunks to `take` until the body ends, or `take` returns `false`. */
type EachChunk = (take: (chunk: Uint8Array) => boolean) => Promise<void>;

/** What the transport reads of a request or response. The standard classes fit this type. */
export interface HttpMessage {
  /** Names are in lower case. */
  readonly headers: { get(name: string): string | null };
  readonly body: ReadableStream<Uint8Array> | { each: EachChunk; cancel(): Promise<void> } | null;
}

/** What the transport reads of a response. Cancel its body in the end, to free the connection. */
export interface HttpResponse extends HttpMessage {
  readonly status: number;
}

/** Reads a body. It holds at most twice what has arrived, and never more than the limit. */
export async function readBody(from: HttpMessage, bytesMax: number): Promise<Uint8Array | 'too large'> {
  if (Number(from.headers.get('content-length') ?? 0) > bytesMax) return 'too large';
  // One growing buffer: a list of tiny chunks would take a hundred times their size.
  let body = new Uint8Array(0);
  let size = 0;
  const take = (chunk: Uint8Array): boolean => {
    const at = size;
    size += chunk.length;
    if (size > bytesMax) return false;
    if (size > body.length) {
      const larger = new Uint8Array(Math.min(bytesMax, Math.max(size, 2 * body.length)));
      larger.set(body);
      body = larger;
    }
    body.set(chunk, at);
    return true;
  };
  const source = from.body;
  if (source) await ('each' in source ? source.each(take) : eachOfStream(source, take));
  if (size > bytesMax) return 'too large';
  return size === body.length ? body : body.slice(0, size);
}

async function eachOfStream(stream: ReadableStream<Uint8Array>, take: (chunk: Uint8Array) => boolean): Promise<void> {
  const reader = stream.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return reader.releaseLock();
    // Not awaited, so that a peer that keeps sending cannot block us.
    if (!take(value)) return void reader.cancel().catch(() => {});
  }
}
