/**
 * Keeps the cookies of a shared socket from `authorize`. A tab with a ticket uses a socket that another tab has opened,
 * perhaps before a logout, so its cookies may be a former user's.
 */
import type { ConnectionRequest } from './admission.js';

export const READ_SHARED_COOKIE =
  'authorize read a cookie, but a tab with sharedTabs() and a ticket has none, because its socket may be from an ' +
  'earlier login; put the login in the ticket, or remove sharedTabs()';

/** @param onRead - called when the application asks for a cookie, because its decision then rests on a wrong answer. */
export function withoutCookies(request: ConnectionRequest, onRead: () => void): ConnectionRequest {
  const headers = new Headers(request.headers);
  headers.delete('cookie');
  const get = headers.get.bind(headers);
  Object.defineProperty(headers, 'get', {
    value(name: string) {
      if (String(name).toLowerCase() === 'cookie') onRead();
      return get(name);
    },
  });
  const cookies = new Proxy<Record<string, string>>(
    {},
    {
      get(target, name) {
        // A logger that prints the request reads no cookie.
        if (typeof name === 'string' && name !== 'toJSON' && !(name in target)) onRead();
        return Reflect.get(target, name);
      },
    },
  );
  return { ...request, headers, cookies };
}
