/**
 * Applies the schemas in `expose` to a leaf's broadcasts and messages, and to its requests to other leaves. A page may
 * define its types without a schema, or be changed by its visitor. A server validates requests itself.
 */
import { GossipError, toGossipError } from '../../base/errors.js';
import { readNamed, withName } from '../../messages/message-types.js';
import { prune } from '../../messages/outgoing/prune.js';
import { decodeValue } from '../../wire/env.js';
import { boundsFor, type DataOrigin, encodePruned } from '../browser-data.js';
import type { Clients } from '../clients/clients.js';
import type { TypedPacket } from './access.js';

/** Counts and logs a refusal. @returns the packet to pass on, or why it is refused. */
export function applyExposedSchema<Packet extends TypedPacket>(
  { shell, options, mistakes }: Clients,
  origin: DataOrigin,
  packet: Packet,
): Packet | GossipError {
  const { exposure } = options;
  const isRequest = packet.type === 'request';
  const receiver = isRequest ? shell.member(packet.to) : undefined;
  const named = !receiver || receiver.via ? readNamed(packet.messageType, packet.payload) : undefined;
  const schema = named && (isRequest ? exposure.request(named.key) : exposure.message(named.key))?.definition.schema;
  if (!schema) return packet;
  const { key } = named;
  try {
    const decoded = decodeValue(named.data, shell.options);
    const pruned = prune(schema, decoded, boundsFor(named.data));
    if (pruned) {
      const data = encodePruned(shell, origin, key, decoded, pruned);
      if (!data) return packet;
      return { ...packet, payload: withName(typeof key === 'string' ? key : undefined, data, shell.payloads) };
    }
    // Waiting would reorder the leaf's packets.
    const problem = `a leaf's ${packet.type} of type ${JSON.stringify(key)} is refused, because its schema in expose returned a promise`;
    mistakes.denied(`${problem}; the schema must be synchronous, and its transforms must not throw`);
    shell.count('leafNotAllowed');
    return new GossipError('ERR_REFUSED', problem);
  } catch (error) {
    const counter = isRequest ? 'requestsInvalid' : 'messagesInvalid';
    shell.invalid(counter, key, error, `type ${key} from leaf ${packet.from}`);
    return toGossipError(error, 'ERR_INVALID_DATA');
  }
}
