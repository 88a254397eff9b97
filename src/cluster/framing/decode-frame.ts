/**
 * Decodes a full member's frames, whichever built-in compressor made them. Go peers compress
 * without knowing whether the receiver has the same compressor. The built-in compressors are
 * loaded when the first such frame arrives, so most members never load them.
 */

import { GossipError } from '../../base/errors.js';
import { andThen, type MaybePromise } from '../../base/now-or-later.js';
import type { Compressor } from '../../compressor/compressor.js';
import type { Packet } from '../../protocol/input.js';
import type { FrameMaker } from '../../wire/frame-maker.js';
import { COMPRESSED } from '../../wire/packet.js';

/** Has the parameters and errors of `FrameMaker.decode`. */
export type DecodeFrame = (frame: Uint8Array, plain: boolean, replyTo?: number) => MaybePromise<Packet>;

/** A frame may be in the format of a compressor that is not loaded yet. */
class NotLoaded extends GossipError {}

/** Tries the member's own compressor first, then the built-in ones. */
export function frameDecoder(wire: FrameMaker): DecodeFrame {
  let loaded: readonly Compressor[] | undefined;
  let loading: Promise<void> | undefined;
  const load = async (): Promise<void> => {
    const [{ snappy }, { deflate }] = await Promise.all([
      import('../../compressor/snappy.js'),
      import('../../compressor/deflate.js'),
    ]);
    loaded = [snappy(), deflate()];
  };

  const builtIn: Compressor = {
    name: 'built-in',
    compress: (bytes) => bytes,
    decompress(bytes, bytesMax) {
      const names = likelyFormats(bytes, bytesMax).filter((name) => name !== wire.env.compressor?.name);
      if (names.length > 0 && !loaded) throw new NotLoaded('ERR_COMPRESSED', 'no compressor is loaded');
      for (const compressor of loaded ?? []) {
        try {
          if (names.includes(compressor.name)) return compressor.decompress(bytes, bytesMax);
        } catch {
          // The next one may fit.
        }
      }
      throw new GossipError('ERR_COMPRESSED', 'no built-in compressor can decompress the frame');
    },
  };

  return (frame, plain, replyTo) => {
    const by = (compressor?: Compressor) => wire.decode(frame, plain, replyTo, compressor);
    if (!((frame[1] as number) & COMPRESSED)) return by();
    const byBuiltIn = (ownError: unknown) => {
      if (!isNotDecompressed(ownError)) throw ownError;
      const failed = (error: unknown): never => {
        throw isNotDecompressed(error) ? ownError : error;
      };
      return catching(
        () => by(builtIn),
        (error) => {
          if (!(error instanceof NotLoaded)) return failed(error);
          loading ??= load();
          return loading.then(() => by(builtIn)).catch(failed);
        },
      );
    };
    return catching(() => andThen(by(), (packet): Packet => ({ ...packet, wasCompressed: true })), byBuiltIn);
  };
}

/** Both formats start with the original length: snappy as a varint, deflate as a u32. */
function likelyFormats(bytes: Uint8Array, bytesMax: number): string[] {
  const lengths = { snappy: 0, deflate: 0 };
  for (let i = Math.min(4, bytes.length - 1); i >= 0; i--) {
    const byte = bytes[i] as number;
    lengths.snappy = byte < 128 ? byte : lengths.snappy * 128 + byte - 128;
    if (i < 4) lengths.deflate = lengths.deflate * 256 + byte;
  }
  return Object.entries(lengths).flatMap(([name, length]) => (length > 0 && length <= bytesMax ? name : []));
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
