/** Keeps a call that is addressed to one user's leaf from reaching the next user of that page. */
import { GossipError } from '../../base/errors.js';
import type { Member } from '../events.js';

/**
 * @param current - the member with the id of `to`, as it is known now.
 * @throws GossipError `ERR_UNREACHABLE`, as if that user had closed the page.
 */
export function checkUser(to: Member, current: Member | undefined): void {
  // A server that opens a stream for a user is a sender with a `user` too.
  if (current?.via && ((to.user && current.user !== to.user) || (to.via && current.scope !== to.scope)))
    throw new GossipError('ERR_UNREACHABLE', `the user of leaf ${current.id} has changed`);
}
