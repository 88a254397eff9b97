/** Starts a member on a backend, which gives it seeds, lock records, logs and, if it has no transport, the relay. */
import { isolate } from '../base/async-context.js';
import { readAddresses } from '../base/read-options.js';
import { systemClock } from '../cluster/system-clock.js';
import type { Cluster, ClusterOptions, Transport } from '../index.js';
import { setLogs } from '../modules/backend-logs.js';
import { setRecords } from '../modules/lock/record.js';
import type { Backend } from './backend.js';
import { BackendConnection } from './connection.js';
import { addSeed, BACKEND_SEED, Discovery } from './discovery.js';
import { Relay } from './relay.js';

/** The options of `createCluster`. Without a transport, frames travel through the backend. */
export type BackendMemberOptions = Omit<ClusterOptions, 'transport'> & { transport?: Transport | undefined };

/**
 * Resolves without waiting for the backend. The member is not ready until it has reached it.
 * @param create - the `createCluster` of the platform.
 * @param allowsLossy - the default of a store's `allowLossyBackend`.
 */
export async function createBackendMember(
  backend: Backend,
  options: BackendMemberOptions,
  create: (options: ClusterOptions) => Promise<Cluster>,
  allowsLossy = false,
): Promise<Cluster> {
  const connection = new BackendConnection(backend, options.clusterName ?? '', options.clock ?? systemClock());
  connection.allowsLossy = allowsLossy;
  const transport = options.transport ?? new Relay(connection);
  const discovery = new Discovery(connection);
  addSeed(
    transport,
    () => discovery.list(),
    () => discovery.close(),
  );
  const cluster = await create({ ...options, transport, join: [...readAddresses(options.join), BACKEND_SEED] });
  connection.tracer = cluster.shell.options.tracer;
  connection.log = (problem) => cluster.logger.error(`${problem}; retrying`);
  connection.warn = (advice) => cluster.logger.warn(advice);
  cluster.shell.status.include(() => (connection.advice ? [{ kind: 'advice', text: connection.advice }] : []));
  if (transport instanceof Relay) transport.onOffline = (forMs) => cluster.shell.input({ type: 'offline', forMs });
  setRecords(cluster, connection);
  setLogs(cluster, connection);
  isolate(() => discovery.start(cluster));
  return cluster;
}
