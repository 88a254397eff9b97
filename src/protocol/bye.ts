/**
 * The `bye` packet of a gateway, with a numeric reason. Leaves reject a longer packet and ignore its sender,
 * so the reason takes the sender's place: as the last byte of an id whose other bits are all set.
 */
import { OTHER, type Reason } from '../base/reasons.js';
import type { ByeWhy, NativePacket } from '../wire/packet.js';

type Bye = Extract<NativePacket, { type: 'bye' }>;

const PREFIX = 'ffffffff-ffff-ffff-ffff-ffffffffff';

const idOf = (reason: Reason) => PREFIX + reason.toString(16).padStart(2, '0');

/** The reason in the place of a packet's sender, if there is one. */
export function reasonIn(from: string): Reason | undefined {
  return from.startsWith(PREFIX) ? Number.parseInt(from.slice(-2), 16) : undefined;
}

/** A further reason after a `bye`. It is an `ack`, because leaves disconnect at a second `bye`. */
export function createNotice(reason: Reason): NativePacket {
  return { type: 'ack', seq: 0, from: idOf(reason), news: [] };
}

export function createBye(why: ByeWhy, text: string, reason: Reason = OTHER): Bye {
  return { type: 'bye', from: idOf(reason), why, reason: text };
}

export function readBye({ from, reason: text }: Bye): [text: string, reason: Reason] {
  return [text, reasonIn(from) ?? OTHER];
}
