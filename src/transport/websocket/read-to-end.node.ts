/**
 * A peer that goes writes its last frame and closes. Where it had not read all that was sent to it, its kernel resets the connection, and the
 * next write to the peer fails while that frame still waits to be read. Node ends a socket at its first failed write, and the frame is lost:
 * a page that said goodbye looked like one that crashed.
 */
import type { Duplex } from 'node:stream';

type Done = (error?: Error | null) => void;

/** A failed write is told no later than this. Source: guess, above the longest turn of a busy event loop. */
const READ_MS = 1000;

/** Lets a socket tell of a failed write only once it has been read to its end. */
export function readToEnd(stream: Duplex): void {
  const { _write: write, _writev: writev } = stream;
  const later = (done: Done): Done => {
    const fail = (error: Error) => {
      const timer = setTimeout(tell, READ_MS);
      function tell() {
        clearTimeout(timer);
        stream.off('end', tell).off('close', tell);
        done(error);
      }
      stream.on('end', tell).on('close', tell);
    };
    return (error) => (error ? fail(error) : done());
  };
  stream._write = (chunk, encoding, done) => write.call(stream, chunk, encoding, later(done));
  if (writev) stream._writev = (chunks, done) => writev.call(stream, chunks, later(done));
}
