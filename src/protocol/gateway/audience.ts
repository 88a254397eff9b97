/** Decides which leaves of a gateway get a message: by its sender, its type and its tag, and by what the application allows. */

import type { MemberId } from '../../base/member-id.js';
import type { BroadcastMessage } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { APPLICATION_TYPE_MIN, isNativeOnly } from '../message-types.js';
import type { Leaf } from './gateway-context.js';

type AudienceContext = Pick<Context, 'count' | 'members'>;
/** What decides which messages a leaf gets. */
export type Listener = Pick<Leaf, 'id' | 'record' | 'sees' | 'receives'>;

/** Whether leaves get a type of message from a member. Each message that is withheld is counted. */
export function receives(core: AudienceContext, from: MemberId, messageType: number): (leaf: Listener) => boolean {
  const ofGo = messageType < APPLICATION_TYPE_MIN && core.members.get(from)?.dialect === 'v1';
  return ({ receives: types }) => {
    const does = types ? types.has(messageType) && !(ofGo && isNativeOnly(messageType)) : !ofGo;
    if (!does) core.count('leafMessagesWithheld');
    return does;
  };
}

/** Whether leaves get a message. */
export function isFor(
  core: AudienceContext,
  { origin, tag, messageType }: Pick<BroadcastMessage, 'origin' | 'tag' | 'messageType'>,
): (leaf: Listener) => boolean {
  const gets = receives(core, origin, messageType);
  return (leaf) =>
    leaf.id !== origin && (leaf.sees?.(origin) ?? true) && (tag === '' || leaf.record.tags.includes(tag)) && gets(leaf);
}
