/**
 * Carries messages in the payloads of `NOTIFY`, which are text below 8,000 bytes. A payload is
 * `MESSAGE PIECE PIECES BASE64`. The first two numbers make it unique, because Postgres drops equal payloads of one
 * transaction. It delivers a transaction's payloads together, so a listener assembles one message at a time.
 */
import { Buffer } from 'node:buffer';
import type { RelayMessage } from './backend.js';

const PIECE_LENGTH = 7960;

/** @internal The channel of a listener. It is a plain identifier, because `LISTEN` takes no parameters. */
export const channelOf = (name: string): string => `isogossip_${name.replace(/[^0-9a-f]/g, '').slice(0, 32)}`;

/** @internal Returns the arguments of `pg_notify` for one transaction. */
export function toPayloads(messages: readonly RelayMessage[]): [channels: string[], payloads: string[]] {
  const channels: string[] = [];
  const payloads: string[] = [];
  for (const [number, [name, bytes]] of messages.entries()) {
    const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
    const pieces = Math.ceil(text.length / PIECE_LENGTH) || 1;
    for (let piece = 0; piece < pieces; piece++) {
      channels.push(channelOf(name));
      payloads.push(`${number} ${piece} ${pieces} ${text.slice(piece * PIECE_LENGTH, (piece + 1) * PIECE_LENGTH)}`);
    }
  }
  return [channels, payloads];
}

/** @internal Returns the handler of payloads. Any role may notify, so it keeps at most one message of `bytesMax`. */
export function fromPayloads(bytesMax: number, receive: (bytes: Uint8Array) => void): (payload: string) => void {
  const lengthMax = Math.ceil(bytesMax / 3) * 4;
  let text = '';
  let next = 0;
  return (payload) => {
    const [header = '', piece, pieces] = /^\d{1,9} (\d{1,9}) (\d{1,9}) /.exec(payload) ?? [];
    if (piece === '0') [text, next] = ['', 0];
    text += payload.slice(header.length);
    const isValid = Number(piece) === next++ && text.length <= lengthMax;
    // Only the last piece may be short, which limits their number.
    if (isValid && next < Number(pieces) && text.length === next * PIECE_LENGTH) return;
    const bytes = isValid && next === Number(pieces) ? Buffer.from(text, 'base64') : undefined;
    [text, next] = ['', 0];
    if (bytes && bytes.length <= bytesMax) receive(new Uint8Array(bytes));
  };
}
