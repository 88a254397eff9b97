/** Decides whether a server may take itself for the only replica, and whether it can ever meet the others. */
import nodeCluster from 'node:cluster';
import process from 'node:process';
import { GossipError } from '../base/errors.js';
import { parseBind } from '../transport/address.js';
import { type Environment, peekVariable, readSeeds, readVariable, VARIABLES } from './environment.node.js';
import { isWebSocketUrl } from './members-path.js';
import type { StartClusterOptions } from './start-cluster.node.js';

/** The settings by which replicas meet. */
interface Reach {
  readonly hasSeeds: boolean;
  /** Whether others can name this member as their seed. */
  readonly hasFixedPort: boolean;
  readonly hasBackend: boolean;
  readonly env: Environment;
}

/** @throws GossipError `ERR_ADDRESS` for a database among the seeds. */
export function readReach(
  options: Pick<StartClusterOptions, 'join' | 'bind' | 'advertise' | 'backend' | 'env'>,
): Reach {
  const { env = process.env } = options;
  const advertise = options.advertise ?? readVariable(env, 'advertise') ?? '';
  return {
    hasSeeds: readSeeds(options.join ?? readVariable(env, 'join')).length > 0,
    hasFixedPort:
      hasPort(options.bind ?? readVariable(env, 'bind')) || isWebSocketUrl(advertise) || /:[1-9]\d*$/.test(advertise),
    hasBackend: Boolean(options.backend ?? readVariable(env, 'backend')),
    env,
  };
}

/** @throws GossipError `ERR_OPTION` if several replicas are expected, and this one could never meet them. */
export function checkReach(replicas: number | undefined, { hasSeeds, hasFixedPort, hasBackend, env }: Reach): void {
  if ((replicas ?? 1) === 1 || hasSeeds || hasFixedPort || hasBackend || isBuild(env)) return;
  throw new GossipError(
    'ERR_OPTION',
    `${replicas} replicas are expected, but this one has no seeds, no fixed port and no backend, so it would stay alone; ` +
      `set ${VARIABLES.join} or ${VARIABLES.backend}, or give ${VARIABLES.bind} a port at which the others join it`,
  );
}

/** Says why other replicas may exist, if anything points to that. Only a job asks, because Deno may prompt for a variable. */
export function signOfReplicas({ hasSeeds, hasFixedPort, env }: Reach): string | undefined {
  if (hasSeeds) return 'this server has seeds';
  const sign =
    (nodeCluster.isWorker && 'this is a worker of node:cluster or PM2') ||
    (hasFixedPort && 'others can join this server at its fixed port') ||
    (peekVariable(env, 'NODE_ENV').includes('production') && 'NODE_ENV is production');
  return sign && !isBuild(env) ? sign : undefined;
}

/** `next build` runs the application's modules, without the settings of the deployment. */
function isBuild(env: Environment): boolean {
  return peekVariable(env, 'NEXT_PHASE').includes('phase-production-build');
}

function hasPort(bind: string | undefined): boolean {
  try {
    return bind !== undefined && parseBind(bind).port !== 0;
  } catch {
    // The member's start reports it, and names the variable.
    return true;
  }
}
