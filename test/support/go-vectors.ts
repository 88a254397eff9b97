/** The Go library's own frames, and which of its messages each one carries; see test/support/vectors/README.md. */
import { readFileSync } from 'node:fs';
import * as messages from '../../tools/go-like/messages.js';

export interface Vector {
  name: string;
  codec: string;
  type: number;
  senderId: string;
  targetId?: string;
  tag?: string;
  messageId: string;
  ttl: number;
  replyExpected?: boolean;
  compressor?: string;
  keyHex?: string;
  payload: unknown;
  payloadHex: string;
  frameHex: string;
}

export const vectors: Vector[] = JSON.parse(readFileSync(new URL('./vectors/v1.json', import.meta.url), 'utf8'));

/** The Go library's messages under our names, and the request that each kind of reply belongs to. */
const MESSAGES = {
  join: { type: 1, struct: messages.join },
  'join-reply': { replyTo: 1, struct: messages.joinReply },
  'push-pull': { type: 3, replyTo: 3, struct: messages.pushPull },
  metadata: { type: 4, struct: messages.metadataUpdate },
  ping: { type: 5, struct: messages.ping },
  pong: { replyTo: 5, struct: messages.pong },
};

/** Returns the message in a vector, or nothing for application data and leave messages. */
export function messageOf({ name, type }: Vector) {
  for (const [kind, { struct, ...of }] of Object.entries(MESSAGES)) {
    const replyTo = type === 0 && name.startsWith(kind) && 'replyTo' in of ? { replyTo: of.replyTo } : undefined;
    if (replyTo || ('type' in of && of.type === type)) {
      return { kind, struct: struct as messages.Message<unknown>, options: replyTo ?? {} };
    }
  }
  return undefined;
}
