/** Encodes and decodes the frames of a simulation, which cannot wait for promises. */
import { GossipError } from '../base/errors.js';
import type { Packet } from '../protocol/input.js';
import type { Wire } from '../wire/wire.js';

/** A frame. One for many receivers is decoded once and shared, so nobody may change its packet. */
interface Frame extends Uint8Array {
  opened?: Packet | null;
}

const ASYNCHRONOUS = 'a simulation needs a wire format that encodes and decodes synchronously';

export function encodeFrame(wire: Wire, packet: Packet, isShared: boolean): Uint8Array {
  const frame: Frame | Promise<Uint8Array> = wire.encode(packet, false);
  if (frame instanceof Promise) throw new GossipError('ERR_OPTION', ASYNCHRONOUS);
  if (isShared) frame.opened = null;
  return frame;
}

export function decodeFrame(wire: Wire, frame: Frame, replyTo?: number): Packet {
  if (frame.opened) return frame.opened;
  const packet = wire.decode(frame, false, replyTo);
  if (packet instanceof Promise) throw new Error(ASYNCHRONOUS);
  if (frame.opened === null) frame.opened = packet;
  return packet;
}
