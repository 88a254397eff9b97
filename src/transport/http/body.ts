/** The body of an HTTP request or response: its content types, and reading it within a limit. */

/** The body is one frame. */
export const ONE_FRAME = 'application/octet-stream';
/** The body is several frames, each preceded by its length. */
export const FRAMES = 'application/vnd.isogossip.frames';
/** A frame begins with two bytes of flags and length. */
export const FRAME_BYTES_MIN = 2;

/** Reads a body. It holds at most twice what has arrived, and never more than the limit. */
export async function readBody(from: Request | Response, bytesMax: number): Promise<Uint8Array | 'too large'> {
  if (Number(from.headers.get('content-length') ?? 0) > bytesMax) return 'too large';
  // One growing buffer: a list of tiny chunks would take a hundred times their size.
  let body = new Uint8Array(0);
  let size = 0;
  if (!from.body) return body;
  const reader = from.body.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    const needed = size + value.length;
    if (needed > bytesMax) {
      // Not awaited, so that a peer that keeps sending cannot block us.
      reader.cancel().catch(() => {});
      return 'too large';
    }
    if (needed > body.length) {
      const larger = new Uint8Array(Math.min(bytesMax, Math.max(needed, 2 * body.length)));
      larger.set(body);
      body = larger;
    }
    body.set(value, size);
    size = needed;
  }
  reader.releaseLock();
  return size === body.length ? body : body.slice(0, size);
}
