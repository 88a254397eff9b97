/**
 * The message types of all modules. The numbers and the fields that name an instance are part of the
 * wire format (docs/protocol.md). A new module takes numbers from 120 to 127, because Go peers use 94 to 103.
 */
import type { Routed } from '../cluster/module-host.js';
import type { MessageType, RequestType } from '../index.js';

const TYPES = {
  quorumMessage: [96, 'q'],
  quorumRequest: [97, 'q'],
  lockGrant: [100, 'locks'],
  storeChange: [104, 'n'],
  storeCompare: [105, 'n'],
  storePull: [106, 'n'],
  storePut: [107, 'n'],
  channelFrame: [121, 'c'],
  channelControl: [122, 'c'],
} as const;

/** The requests between rings, which have a binary header in place of a name field. */
export const RING_TYPE = 124;

/** Defines one of these types as a message. */
export function moduleMessage<T>(name: keyof typeof TYPES): Routed<MessageType<T>> {
  const [type, nameField] = TYPES[name];
  return Object.freeze({ type, nameField, schema: undefined });
}

/** Defines one of these types as a request. */
export function moduleRequest<Q, A>(name: keyof typeof TYPES): Routed<RequestType<Q, A>> {
  return Object.freeze({ ...moduleMessage<Q>(name), answerSchema: undefined });
}
