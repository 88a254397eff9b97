/**
 * Decodes a full member's frames, whichever built-in compressor made them. Go peers and released
 * members compress without knowing whether the receiver has the same compressor.
 */
import type { Compressor } from '../compressor/compressor.js';
import { snappy } from '../compressor/snappy.js';
import { GossipError } from '../errors.js';
import type { Packet } from '../protocol/input.js';
import type { FrameMaker } from '../wire/frame-maker.js';
import { andThen, type MaybePromise } from '../wire/maybe-promise.js';
import { COMPRESSED } from '../wire/packet.js';

/** Has the parameters and errors of `FrameMaker.decode`. */
export type DecodeFrame = (frame: Uint8Array, plain: boolean, replyTo?: number) => MaybePromise<Packet>;

/** Tries the member's own compressor, then snappy, then deflate, whose library is loaded on first use. */
export function frameDecoder(wire: FrameMaker): DecodeFrame {
  let deflate: Compressor | undefined;
  let loading: Promise<void> | undefined;
  const builtIn: Compressor = {
    ...snappy(),
    decompress(bytes, bytesMax) {
      try {
        return snappy().decompress(bytes, bytesMax);
      } catch (error) {
        if (!mayBeDeflate(bytes, bytesMax)) throw error;
        if (deflate) return deflate.decompress(bytes, bytesMax);
        throw new DeflateNotLoaded('ERR_COMPRESSED', 'the deflate compressor could not be loaded');
      }
    },
  };

  return (frame, plain, replyTo) => {
    const by = (compressor?: Compressor) => wire.decode(frame, plain, replyTo, compressor);
    if (!((frame[1] as number) & COMPRESSED)) return by();
    return catching(
      () => andThen(by(), (packet): Packet => ({ ...packet, wasCompressed: true })),
      (ownError) => {
        if (!isNotDecompressed(ownError)) throw ownError;
        return catching(
          () => by(builtIn),
          (error) => {
            if (!(error instanceof DeflateNotLoaded)) throw isNotDecompressed(error) ? ownError : error;
            loading ??= import('../compressor/deflate.js').then(
              (module) => {
                deflate = module.deflate();
              },
              // The next attempt then fails with an error that says so.
              () => {},
            );
            return loading.then(() => by(builtIn));
          },
        );
      },
    );
  };
}

class DeflateNotLoaded extends GossipError {}

/** A deflate block starts with its original length, which is larger than the block. */
function mayBeDeflate(bytes: Uint8Array, bytesMax: number): boolean {
  const declared = bytes.length > 4 ? new DataView(bytes.buffer, bytes.byteOffset).getUint32(0, true) : 0;
  return declared > bytes.length && declared <= bytesMax;
}

function catching<T>(call: () => MaybePromise<T>, failed: (error: unknown) => MaybePromise<T>): MaybePromise<T> {
  try {
    const result = call();
    return result instanceof Promise ? result.catch(failed) : result;
  } catch (error) {
    return failed(error);
  }
}

function isNotDecompressed(error: unknown): boolean {
  return error instanceof GossipError && error.code === 'ERR_COMPRESSED';
}
