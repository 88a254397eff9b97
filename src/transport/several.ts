/**
 * Combines transports, so that one member can use both sockets and WebSocket, for example. Each peer
 * is reached at the first of its addresses that one of the transports supports.
 */
import { GossipError } from '../base/errors.js';
import type { Transport } from './transport.js';

/**
 * Combines several transports into one. The form of an address decides which transport is used.
 *
 * The member's address is the transports' addresses separated by spaces. Peers prefer earlier ones.
 * @throws {GossipError} `ERR_OPTION` if the array is empty. Starting fails with `ERR_OPTION` if the
 *   combined address exceeds `limits.stringBytesMax`, or with the error of any transport that cannot
 *   start. All transports are closed in both cases.
 * @example
 * ```ts
 * import { several } from 'isogossip/transport/several';
 * import { socketTransport } from 'isogossip/transport/socket';
 * import { webSocketTransport } from 'isogossip/transport/websocket';
 * import { webSocketListener } from 'isogossip/transport/websocket-listener';
 *
 * const sockets = socketTransport({ bind: '127.0.0.1:0' });
 * const webSockets = webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0' }) });
 * const member = await createCluster({ transport: several([sockets, webSockets]) });
 * ```
 */
export function several(transports: readonly Transport[]): Transport {
  if (transports.length === 0) throw new GossipError('ERR_OPTION', 'several() needs at least one transport');
  const all = [...transports];
  let closing: Promise<void> | undefined;
  const close = () => {
    // One transport that fails to close must not keep the others open.
    closing ??= Promise.allSettled(all.map(async (one) => one.close())).then((results) => {
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    });
    return closing;
  };
  const find = (address: string) => all.find((one) => one.carriage(address) !== undefined);
  const pick = (address: string): Transport => {
    const found = find(address);
    if (found) return found;
    const names = all.map(({ name }) => name).join(', ');
    throw new GossipError('ERR_ADDRESS', `none of the transports (${names}) can connect to ${JSON.stringify(address)}`);
  };
  return {
    name: all.map(({ name }) => name).join('+'),
    get datagramBytesMax() {
      return Math.max(...all.map((one) => one.datagramBytesMax));
    },
    tcpOnly: all.some((one) => one.tcpOnly),
    ownHosts: all.flatMap((one) => one.ownHosts ?? []),
    carriage: (address) => find(address)?.carriage(address),
    check: (address) => pick(address).check?.(address),
    lookup: async (address) => (await pick(address).lookup?.(address)) ?? [address],
    socketId: () => all.map((one) => one.socketId?.()).find(Boolean),
    isVacant: async (address) => (await find(address)?.isVacant?.(address)) === true,
    async start(host) {
      try {
        const addresses: string[] = [];
        for (const one of all) {
          if (closing) throw new GossipError('ERR_CLOSED', 'the transports were closed while starting');
          const place = addresses.length;
          const moved = (address: string) => {
            addresses[place] = address;
            host.moved?.(addresses.join(' '));
          };
          addresses.push(await one.start({ ...host, moved }));
        }
        const list = addresses.join(' ');
        if (list.length <= host.limits.stringBytesMax) return list;
        throw new GossipError('ERR_OPTION', `the addresses ${list} are longer than limits.stringBytesMax`);
      } catch (error) {
        await close().catch(() => {});
        throw error;
      }
    },
    send: async (address, frame, options) => pick(address).send(address, frame, options),
    request: async (address, frame, options) => pick(address).request(address, frame, options),
    hasShortPath: (address) => find(address)?.hasShortPath?.(address) === true,
    prepare(addresses) {
      for (const one of all) one.prepare?.(addresses);
    },
    disconnect: (address) => find(address)?.disconnect?.(address),
    renew: (address, force) => find(address)?.renew?.(address, force),
    close,
  };
}
