/** A stand-in for a login: each browser is a user of its own, by a random cookie. */
import { createHash, randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';

/** Gives a new visitor the cookie. Over HTTPS, add `Secure`. */
export function welcome(request: IncomingMessage, response: ServerResponse): void {
  if (!/(^|; )assistant=[\w-]{36}(;|$)/.test(request.headers.cookie ?? ''))
    response.setHeader('set-cookie', `assistant=${randomUUID()}; Path=/; HttpOnly; SameSite=Lax`);
}

/** The cookie is a secret and users appear in logs, so the user is its hash. */
export function userOf(secret: string | undefined): string | undefined {
  return secret?.length === 36 ? createHash('sha256').update(secret).digest('hex') : undefined;
}
