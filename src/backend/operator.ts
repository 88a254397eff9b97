/** Lets the CLI find the members of a backend. It never registers. */
import { GossipError } from '../base/errors.js';
import { systemClock } from '../cluster/system-clock.js';
import type { Transport } from '../index.js';
import type { Backend } from './backend.js';
import { Connection } from './connection.js';
import { addSeed } from './discovery.js';
import { isRelayAddress, Relay } from './relay.js';

/**
 * @param direct - creates the transport for a member that has an address of its own.
 * @returns a transport that resolves `BACKEND_SEED`.
 * @throws GossipError `ERR_UNREACHABLE`, and `ERR_RESOLVE` if no member is registered.
 */
export async function operatorTransport(
  backend: Backend,
  clusterName: string,
  direct: (address: string) => Transport,
): Promise<Transport> {
  const open = () => new Connection(backend, clusterName, systemClock());
  const list = async (connection: Connection) => {
    const entries = await connection.use((database) => database.registered());
    if (entries.length > 0) return entries;
    const name = clusterName ? `the cluster "${clusterName}"` : 'a cluster without a name';
    const fix = 'start a replica, or set ISOGOSSIP_CLUSTER_NAME as the replicas do';
    throw new GossipError('ERR_RESOLVE', `no member of ${name} is registered at the backend ${backend.label}; ${fix}`);
  };
  // The relay needs a connection that listens from its start.
  const first = open();
  const addresses = (await list(first).finally(() => first.close())).map(({ address }) => address);
  const connection = open();
  const relay = addresses.some(isRelayAddress) ? new Relay(connection) : undefined;
  const transport = relay ?? direct(addresses[0] as string);
  const lookUp = async () => {
    // The dashboard looks the members up again when they do not respond, which may be due to its own listener.
    await relay?.checkListener();
    return list(connection);
  };
  addSeed(transport, lookUp, () => connection.close());
  return transport;
}
