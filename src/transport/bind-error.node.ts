/** The error of a port that cannot be bound. */
import nodeCluster from 'node:cluster';
import { errorMessage, GossipError } from '../base/errors.js';
import { asIpv6AndPort, type BindAddress, formatHostPort, withPort } from './address.js';

/**
 * Creates an error with the address, the cause, and advice for workers of `node:cluster`.
 * @param protocol - the protocol of the port.
 * @returns `ERR_ADDRESS_IN_USE` or `ERR_ADDRESS`.
 */
export function bindError({ host, port }: BindAddress, protocol: 'TCP' | 'UDP', cause: unknown): GossipError {
  const address = formatHostPort(host, port);
  if ((cause as NodeJS.ErrnoException | undefined)?.code !== 'EADDRINUSE') {
    const hint = asIpv6AndPort(host) ? `; write ${withPort(host)}` : '';
    return new GossipError('ERR_ADDRESS', `cannot bind ${address}: ${errorMessage(cause)}${hint}`, { cause });
  }
  const workers = nodeCluster.isWorker
    ? '. Workers of node:cluster or PM2 cannot share it, even during a reload: run separate processes (fork mode in PM2), each with its own port'
    : '';
  const message = `cannot bind ${address}: its ${protocol} port is in use${workers}`;
  return new GossipError('ERR_ADDRESS_IN_USE', message, { cause });
}
