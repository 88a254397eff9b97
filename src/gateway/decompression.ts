/**
 * Decompresses the frames of one browser. One read of a socket can expand a thousandfold, so a compressed frame waits
 * until its user may read that much. Whatever arrives behind it waits too, and keeps its order.
 */
import { HEAD_BYTES } from '../base/call-window.js';
import type { Clock } from '../base/clock.js';
import type { CounterName } from '../base/core-metrics.js';
import { errorMessage } from '../base/errors.js';
import type { Limits } from '../base/limits.js';
import type { Compressor } from '../compressor/compressor.js';
import { COMPRESSED_FRAME, decodeEnvelope, ENVELOPE } from '../wire/envelope.js';
import type { UserLimits } from './admission.js';
import { type Account, EXCESS_BYTES_MAX, Intake } from './limits/accounts.js';

/** Waiting frames may expand to this many seconds of `bytesPerS`. Source: above all windows of a browser together. */
const WAITING_S = 8;

/** What decompression needs of its connection. */
interface DecompressionOwner {
  readonly isOpen: boolean;
  readonly limits: UserLimits;
  readonly session: { frame(frame: Uint8Array): void } | undefined;
  readonly host: { clock: Clock; env: { limits: Limits }; drop(name: CounterName, detail: string): void };
  end(why: 'abusive', reason: string): void;
}

export class Decompression {
  /** The largest original frame. The browser sends a larger one as it is, and gets the usual result. */
  readonly bytesMax: number;
  readonly #intake: Intake;
  /** The original size of the frames that wait. */
  #waitingBytes = 0;

  constructor(
    private readonly connection: DecompressionOwner,
    private readonly account: Account,
    private readonly compressor: Compressor,
  ) {
    const { frameBytesMax, decompressedBytesMax } = connection.host.env.limits;
    this.bytesMax = Math.min(frameBytesMax, decompressedBytesMax, connection.limits.payloadBytesMax + HEAD_BYTES);
    this.#intake = new Intake(account);
  }

  /** Passes a frame to the session, now or later. */
  receive(frame: Uint8Array): void {
    if (frame[0] === ENVELOPE && frame[1] === COMPRESSED_FRAME) {
      this.#guard(() => {
        const [size, block] = decodeEnvelope(frame);
        if (size > this.bytesMax) throw new Error(`it declares ${size} bytes, above the limit of ${this.bytesMax}`);
        if (size <= block.length) throw new Error('it is not smaller than the original');
        this.#add(block.length, size, () => this.#decompress(block, size));
      });
    } else if (this.#intake.jobs) {
      // A view would retain all that the socket has read.
      const copy = new Uint8Array(frame);
      this.#add(copy.length, copy.length, () => copy);
    } else this.connection.session?.frame(frame);
  }

  /** Runs a function once the session has all frames so far. */
  afterFrames(start: () => void): void {
    if (this.#intake.jobs) this.#intake.add({ bytes: 0, start });
    else start();
  }

  #add(bytes: number, size: number, read: () => Uint8Array): void {
    const { connection, account } = this;
    const waitingBytesMax = WAITING_S * connection.limits.bytesPerS + connection.host.env.limits.frameBytesMax;
    if (this.#waitingBytes > waitingBytesMax || (this.#intake.jobs && account.excessBytes >= EXCESS_BYTES_MAX)) {
      this.#expel('leafOverRate', 'too many frames wait to be decompressed; see limits.bytesPerS');
      return;
    }
    this.#waitingBytes += size;
    this.#intake.add({
      bytes,
      take: () => bytes === size || !connection.isOpen || account.mayRead,
      start: () => {
        this.#waitingBytes -= size;
        if (connection.isOpen) this.#guard(() => connection.session?.frame(read()));
      },
    });
  }

  #decompress(block: Uint8Array, size: number): Uint8Array {
    const { clock } = this.connection.host;
    const sinceMs = clock.now();
    try {
      const frame = this.compressor.decompress(block, size);
      if (frame.length !== size) throw new Error(`it declares ${size} bytes, but has ${frame.length}`);
      return frame;
    } finally {
      this.account.read(size, clock.now() - sinceMs);
    }
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#expel('framesNotDecompressed', `invalid compressed frame: ${errorMessage(error)}`);
    }
  }

  #expel(counter: CounterName, reason: string): void {
    this.connection.host.drop(counter, reason);
    this.connection.end('abusive', reason);
  }
}
