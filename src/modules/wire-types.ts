/** Defines the messages and requests of modules from the table of types. */
import type { Routed } from '../cluster/module-host.js';
import type { MessageType, RequestType } from '../index.js';
import { TYPES } from '../messages/message-types.js';

type Name = Exclude<keyof typeof TYPES, 'cancel' | 'gateway' | 'ring' | 'channelBytes' | 'streamRead'>;

export function moduleMessage<T>(name: Name): Routed<MessageType<T>> {
  const { type, nameField } = TYPES[name];
  return Object.freeze({ type, nameField, schema: undefined });
}

export function moduleRequest<Q, A>(name: Name): Routed<RequestType<Q, A>> {
  return Object.freeze({ ...moduleMessage<Q>(name), answerSchema: undefined });
}
