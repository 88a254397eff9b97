/**
 * The `bye` packet of a gateway, with a numeric reason. Released leaves reject a longer packet and ignore its sender,
 * so the reason takes the sender's place: as the last byte of an id whose other bits are all set.
 */
import { OTHER, type Reason } from '../base/reasons.js';
import { plainText, reasonOfOldGateway, wordForOldPeers } from '../base/released-texts.js';
import type { ByeWhy, NativePacket } from '../wire/packet.js';

type Bye = Extract<NativePacket, { type: 'bye' }>;

const PREFIX = 'ffffffff-ffff-ffff-ffff-ffffffffff';

export function createBye(why: ByeWhy, text: string, reason: Reason = OTHER): Bye {
  const from = PREFIX + reason.toString(16).padStart(2, '0');
  return { type: 'bye', from, why, reason: wordForOldPeers(text, reason) };
}

export function readBye({ from, reason: text }: Bye): [text: string, reason: Reason] {
  return [plainText(text), from.startsWith(PREFIX) ? Number.parseInt(from.slice(-2), 16) : reasonOfOldGateway(text)];
}
