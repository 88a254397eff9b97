/** Keeps a member without a key from listening where strangers could join it. */
import { GossipError } from '../base/errors.js';
import { type BindAddress, formatHostPort, isLoopback } from './address.js';
import type { TransportHost } from './transport.js';

/** A listen function. It has `ownPort` if it opens a port that serves nothing else. */
type Listener = { readonly ownPort?: BindAddress };

/** What a listen function binds, or `undefined` if the connections come from the application. */
export function ownPortOf(listen: object | undefined): BindAddress | undefined {
  return (listen as Listener | undefined)?.ownPort;
}

/**
 * A transport calls this before it binds.
 * @param bind - `undefined` for the application's own port, which a proxy may make public even on loopback.
 * @throws GossipError `ERR_KEY`
 */
export function checkKey({ needsKey }: Pick<TransportHost, 'needsKey'>, bind: BindAddress | undefined): void {
  if (!needsKey || (bind && isLoopback(bind.host))) return;
  const where = bind ? formatHostPort(bind.host, bind.port) : "the application's own port";
  throw new GossipError(
    'ERR_KEY',
    `refusing to listen on ${where} without a key, because anyone could join; ` +
      'pass cipher with the output of "npx isogossip keygen" at all members, which needs a full stop of a running cluster; ' +
      'for a rolling update, or on a private and encrypted network, pass allowUnencrypted: true',
  );
}
