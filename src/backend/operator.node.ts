/** Lets the CLI find the members of a backend. It never registers. */
import { GossipError } from '../base/errors.js';
import { systemClock } from '../cluster/system-clock.js';
import type { Transport } from '../index.js';
import { BackendConnection } from './connection.js';
import { addSeed, BACKEND_SEED } from './discovery.js';
import { readBackend } from './open.node.js';
import { isRelayAddress, Relay } from './relay.js';

/**
 * @param source - the name of the variable with the URL, for errors.
 * @param direct - creates the transport for a member that has an address of its own.
 * @returns a transport, and the seed that it resolves to the members.
 * @throws GossipError `ERR_OPTION`, `ERR_UNREACHABLE`, and `ERR_RESOLVE` if no member is registered.
 */
export async function findMembers(
  url: string,
  source: string,
  clusterName: string,
  direct: (address: string) => Transport,
): Promise<{ transport: Transport; join: string[] }> {
  const backend = await readBackend(url, source);
  const open = () => new BackendConnection(backend, clusterName, systemClock());
  const list = async (connection: BackendConnection) => {
    const entries = await retryOnce(connection, () => connection.use((database) => database.registered()));
    if (entries.length > 0) return entries;
    const name = clusterName ? `the cluster "${clusterName}"` : 'a cluster without a name';
    const fix = 'start a replica, or set ISOGOSSIP_CLUSTER_NAME as the replicas do';
    throw new GossipError('ERR_RESOLVE', `no member of ${name} is registered at the backend ${backend.label}; ${fix}`);
  };
  // The relay needs a connection that listens from its start.
  const first = open();
  first.warn = (text) => console.warn(text);
  const addresses = (await list(first).finally(() => first.close())).map(({ address }) => address);
  const connection = open();
  const relay = addresses.some(isRelayAddress) ? new Relay(connection) : undefined;
  const transport = relay ?? direct(addresses[0] as string);
  const lookUp = async () => {
    // The dashboard looks the members up again when they do not respond, which may be due to its own listener.
    if (relay) await retryOnce(connection, () => relay.checkListener());
    return list(connection);
  };
  addSeed(transport, lookUp, () => connection.close());
  return { transport, join: [BACKEND_SEED] };
}

/** Gives a slow connect the time of a second call. */
function retryOnce<T>(connection: BackendConnection, call: () => Promise<T>): Promise<T> {
  return call()
    .catch((error) => (connection.hasSlowConnect ? call() : Promise.reject(error)))
    .catch(explain);
}

/** The adapters name no fix for an outage, because members only wait for its end. */
function explain(error: GossipError): never {
  if (!/ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UNREACH|no response in/.test(error.message)) throw error;
  const fix = 'Check that it runs and that this host can reach it, or pass --join with a member that has a port';
  throw new GossipError(error.code, `${error.message}. ${fix}`);
}
