/** The ticket is just a user's name. */
import type { ConnectionRequest } from 'isogossip/gateway';
import { USERS } from './users.js';

export function logIn({ ticket, headers }: ConnectionRequest): string | undefined {
  // Another website could point its own hostname at loopback.
  const isLocal = /^(127\.0\.0\.1|localhost)(:\d+)?$/.test(headers.get('host') ?? '');
  return isLocal && USERS.includes(ticket) ? ticket : undefined;
}
