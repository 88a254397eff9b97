/**
 * Shows a browser's request to the application's own `upgrade` listeners, which may check its login or set headers for
 * `authorize`. Each gets its own stand-in for the socket, so that a router's 404 cannot hide a later listener's 401.
 */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { setImmediate } from 'node:timers';
import { errorMessage } from '../../base/errors.js';
import type { UpgradeListener } from '../http/server.node.js';
import { createStandIn, reserveWrites, withoutNativeHandle } from './stand-in-socket.node.js';
import type { Owner } from './upgrade-hooks.node.js';
import type { Upgrader } from './upgrader.node.js';

const FAILED = Buffer.from('HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
/** A page still refuses the visitor, because it may be a login form. */
const CATCH_ALL = ' (probably from a catch-all route that serves or proxies a page for every path)';
const TOO_LATE = ', after it had connected; only option authorize can safely wait for a lookup';

/**
 * Returns a listener that accepts a request unless one of `listeners()` refuses it, by an exception or by any status
 * but 101, 400 and 404. A refusal in a later turn of the event loop ends the connection.
 */
export function acceptAfterListeners(
  server: Server,
  listeners: () => UpgradeListener[],
  upgrader: Upgrader,
  warn: (message: string) => void,
): Owner {
  const { path } = upgrader;
  const logged = new Set<string>();
  const warnOnce = (kind: string, message: string) => {
    if (!logged.has(kind)) warn(message);
    logged.add(kind);
  };

  // `false` is as ambiguous as a 404: the callback may only select the application's own paths.
  const checkCallback = (shouldUpgrade: () => boolean) => {
    let what = 'returned false';
    try {
      const result: unknown = shouldUpgrade();
      if (result instanceof Promise) {
        result.catch(() => {});
        what = 'returned a promise';
      } else if (result) return;
    } catch (error) {
      what = `threw (${errorMessage(error)})`;
    }
    warnOnce(
      'callback',
      `the HTTP server's shouldUpgradeCallback ${what} at ${path}, but this does not refuse the visitor; ` +
        'if it checks logins, use option authorize',
    );
  };

  const accept: UpgradeListener = (request, socket, head) => {
    const checks = listeners();
    if (checks.length === 0) return upgrader.accept(request, socket, head);
    const { bytesWritten } = socket as Socket;
    const shown = withoutNativeHandle(request);
    let refusedBy: UpgradeListener | undefined;
    let isLate = false;
    socket.on('error', () => {}).setMaxListeners((socket.getMaxListeners() || Infinity) + checks.length);

    for (const [index, listener] of checks.entries()) {
      const who = `the HTTP server's upgrade listener ${index + 1}${listener.name && ` (${listener.name})`}`;
      const refuse = (response: Buffer, how: string, detail = '') => {
        refusedBy ??= listener;
        if (refusedBy !== listener) return;
        if (isLate) socket.destroy();
        else socket.write(response);
        warnOnce(
          `${who} ${how}`,
          `${who} refused a visitor at ${path} with ${how}${detail}` +
            (isLate ? TOO_LATE : '') +
            `; to exempt ${path}, make that listener or your framework's hooks skip this path, or respond with 404`,
        );
      };
      const ignore = (what: string) => {
        if (refusedBy) return;
        warnOnce(
          `${who} ignored`,
          `${who} ${what} at ${path}, as routers do for unknown paths, so this does not refuse the visitor; ` +
            'if it checks logins, respond with 401 or use option authorize',
        );
      };
      const standIn = createStandIn(socket, {
        responded(status, chunk) {
          if (status === 400 || status === 404) ignore(`responded with ${status}`);
          else if (status !== 101) refuse(chunk, `status ${status}`, status >= 200 && status < 300 ? CATCH_ALL : '');
        },
        closed: () => ignore('closed the socket'),
      });
      const call = async () => listener.call(server, shown, standIn, head);
      call().catch((error) => refuse(FAILED, 'an exception', ` (${errorMessage(error)})`));
    }

    const writtenLate = () =>
      warnOnce('request.socket', `an upgrade listener refused a visitor at ${path} through request.socket${TOO_LATE}`);
    // Frameworks respond through promises, even if they wait for nothing.
    setImmediate(() => {
      isLate = true;
      // A listener can still reach the real socket, as `request.socket`.
      const isUntouched = socket.writable && (socket as Socket).bytesWritten === bytesWritten;
      if (!refusedBy && isUntouched) return upgrader.accept(request, reserveWrites(socket, writtenLate), head);
      if (!refusedBy && !socket.errored) upgrader.intercepted();
      socket.end(() => socket.destroy());
    });
  };
  return Object.assign(accept, { checkCallback });
}
