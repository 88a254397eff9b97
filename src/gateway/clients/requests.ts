/** Runs the request of a client with the handler that `cluster.handle` has added at this gateway. */
import { GossipError } from '../../base/errors.js';
import { NO_METADATA } from '../../base/metadata.js';
import type { CallPacket } from '../../channel/packets.js';
import type { Member } from '../../cluster/events.js';
import { readFailure } from '../../cluster/messaging/request-error.js';
import { NAMED, withName } from '../../protocol/message-types.js';
import { FAILURES } from '../../protocol/requests/requests.js';
import type { Clients } from './clients.js';
import type { ChannelUser } from './options.js';

/** @returns the encoded response, or an error that the client may see. Never rejects. */
export async function runRequest(
  { shell }: Clients,
  { type, payload }: Extract<CallPacket, { kind: 'request' }>,
  { id, user, tags }: ChannelUser,
): Promise<Uint8Array | GossipError> {
  const from: Member = Object.freeze({
    id,
    address: '',
    via: shell.core.self.id,
    user,
    state: 'alive',
    tags,
    metadata: NO_METADATA,
    applicationVersion: '',
    protocol: 'native',
  });
  const response = await (typeof type === 'number'
    ? shell.answers.call(type, payload, from)
    : shell.answers.call(NAMED, withName(type, payload), from));
  if (response.status === 'ok') return response.payload;
  const [code, why] = FAILURES[response.status];
  return readFailure(response.payload, shell.options) ?? new GossipError(code, `the gateway ${why}`);
}
