/** The interface between `wire/envelope.ts` and the WebSocket transport, which do not import each other. */

/** The browser's side of compression on one connection. */
export interface FrameCompression {
  /** The address to send in the hello. */
  readonly offer: string;
  encode(frame: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer>;
  /** @returns `undefined` for a frame of the negotiation. @throws if a frame is lost; the connection must then end. */
  decode(frame: Uint8Array, frameBytesMax: number): Uint8Array | undefined;
}
