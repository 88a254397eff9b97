/**
 * Several transports as one: a member that is on sockets for servers and on WebSocket for services reaches each peer by
 * the first way that both have.
 */
import { GossipError } from '../errors.js';
import type { Transport } from './transport.js';

/**
 * Makes one transport of several; which of them carries a frame follows from the form of the address.
 *
 * Its address is the list of theirs, joined by spaces, in this order: put first what peers should prefer.
 * @throws {GossipError} `ERR_OPTION` when there is none; when started also `ERR_OPTION` for a list longer than
 *   `limits.stringBytesMax`, and whatever one of them cannot start with: then none stays open.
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
    const names = all.map(({ name }) => name).join(' nor ');
    throw new GossipError('ERR_ADDRESS', `neither ${names} can dial ${JSON.stringify(address)}`);
  };
  return {
    name: all.map(({ name }) => name).join('+'),
    get datagramBytesMax() {
      return Math.max(...all.map((one) => one.datagramBytesMax));
    },
    tcpOnly: all.some((one) => one.tcpOnly),
    carriage: (address) => find(address)?.carriage(address),
    check: (address) => pick(address).check?.(address),
    lookup: async (address) => (await pick(address).lookup?.(address)) ?? [address],
    async start(host) {
      try {
        const addresses: string[] = [];
        for (const one of all) {
          if (closing) throw new GossipError('ERR_CLOSED', 'the transports were closed while they started');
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
    renew: (address) => find(address)?.renew?.(address),
    close,
  };
}
