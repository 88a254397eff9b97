/**
 * The last packet type between browsers and gateways: `[63][subtype u8][length varint][body]`. New packets become
 * subtypes. Those of compression wrap a leaf's and a client's frames alike, so the connection handles them.
 */

import type { FrameCompression } from '../base/frame-compression.js';
import type { Compressor } from '../compressor/compressor.js';
import { Reader, Writer } from './native/bytes.js';

/** The type byte, in both directions. */
export const ENVELOPE = 63;
/** From a gateway that has the browser's compressor: `[size u32]`, the largest frame that it decompresses. */
export const COMPRESSION_ACCEPTED = 0;
/** One frame: `[size u32][block]`, its original size and the compressor's output. */
export const COMPRESSED_FRAME = 1;
/** From a gateway, empty: the next response overtakes shared state. */
export const STATE_PENDING = 2;
/** From a gateway, empty: ends the oldest {@link STATE_PENDING}. */
export const STATE_SENT = 3;
/** From a gateway: why the selected subscription's state is not current, as a code and a message on two lines; then empty. */
export const STATE_STALE = 4;
const SIZE_BYTES = 4;

/** Encodes an envelope of compression. */
export function encodeEnvelope(subtype: number, size: number, block: Uint8Array): Uint8Array<ArrayBuffer> {
  const w = new Writer();
  w.u8(ENVELOPE);
  w.u8(subtype);
  w.varint(SIZE_BYTES + block.length);
  w.u32(size);
  w.raw(block);
  return w.finish() as Uint8Array<ArrayBuffer>;
}

/** Decodes an envelope of compression. The block is a copy. @throws GossipError `ERR_PACKET` */
export function decodeEnvelope(frame: Uint8Array): [size: number, block: Uint8Array] {
  const body = new Reader(new Reader(frame, undefined, 2).bytes(Infinity));
  return [body.u32(), body.rest()];
}

/** @returns the frame itself if its envelope would not be smaller. @throws what the compressor throws. */
export function compressFrame(frame: Uint8Array<ArrayBuffer>, compressor: Compressor): Uint8Array<ArrayBuffer> {
  const envelope = encodeEnvelope(COMPRESSED_FRAME, frame.length, compressor.compress(frame));
  return envelope.length < frame.length ? envelope : frame;
}

/** The address in the hello of a browser that has this compressor. */
export function compressionOffer({ name }: Compressor): string {
  return `-#${encodeURI(name)}`;
}

/**
 * The browser's side of one connection. A gateway accepts only after admission, so a ticket is never compressed.
 * @param failed - reports an exception of the compressor.
 */
export function browserCompression(
  compressor: Compressor,
  failed: (error: unknown) => void,
  bytesMin = 256,
): FrameCompression {
  let bytesMax = 0;
  return {
    offer: compressionOffer(compressor),
    encode(frame) {
      try {
        if (frame.length >= bytesMin && frame.length <= bytesMax) return compressFrame(frame, compressor);
      } catch (error) {
        failed(error);
      }
      return frame;
    },
    decode(frame, frameBytesMax) {
      if (frame[0] !== ENVELOPE || (frame[1] as number) > COMPRESSED_FRAME) return frame;
      try {
        const [size, block] = decodeEnvelope(frame);
        if (frame[1] === COMPRESSED_FRAME) return compressor.decompress(block, Math.min(size, frameBytesMax));
        bytesMax = size;
      } catch (error) {
        failed(error);
        throw error;
      }
      return undefined;
    },
  };
}
