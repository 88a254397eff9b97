/** Finds settings that are valid, but probably leave a member alone or unencrypted by accident. */
import nodeCluster from 'node:cluster';
import { readAddresses } from '../base/read-options.js';
import { isLoopback, parseAddress, parseBind } from '../transport/address.js';
import { type Environment, readUnchecked, VARIABLES } from './environment.node.js';

/**
 * Returns a warning for each mistake. They never contain a variable's value, which may be a key.
 * @param backendOption - the option `backend` as it was given.
 */
export function findMistakes(
  settings: { join?: unknown; bind?: unknown; advertise?: unknown; backend?: unknown },
  environment: Environment,
  backendOption?: unknown,
): string[] {
  const variables = listVariables(environment);
  const warnings = [...nameMistakes(variables), ...backendMistakes(backendOption, variables)];
  if (settings.bind === undefined && readAddresses(settings.join).some(isRemote)) {
    warnings.push(
      'this member listens only on loopback, so seeds on other hosts cannot reach it; ' +
        `set ${VARIABLES.bind} to an address such as :8000, or use startServer with ws:// before seeds that are HTTP ports`,
    );
  } else if (settings.backend && settings.advertise !== undefined && settings.bind === undefined) {
    warnings.push(
      'this member listens only on a free loopback port, so others may not reach the address that it advertises; ' +
        `set ${VARIABLES.bind} to an address such as :8000`,
    );
  }
  return warnings;
}

/** The warning for a worker process that neither has seeds, nor a fixed port at which the others could join it. */
export function findWorkerMistake(seeds: readonly string[], bind: string): string | undefined {
  if (seeds.length > 0 || parseBind(bind).port !== 0 || !nodeCluster.isWorker) return undefined;
  return (
    'this is a worker of node:cluster or PM2 without seeds, so each worker is a cluster of its own, ' +
    `and reaches only its own browsers; set ${VARIABLES.backend} to file:DIRECTORY, so that the workers form one cluster`
  );
}

function listVariables(environment: Environment): Environment {
  const read = (names: () => string[]) => {
    try {
      return Object.fromEntries(names().map((name) => [name, environment[name]]));
    } catch {
      // Deno refuses to list the variables if only some of them are allowed, and to read the others.
      return {};
    }
  };
  // Windows ignores the case of names, so it finds ours even if it lists them in lower case.
  const known = Object.values(VARIABLES).map((name) => read(() => [name]));
  return Object.assign(
    read(() => Object.keys(environment)),
    ...known,
  );
}

function nameMistakes(variables: Environment): string[] {
  const known: string[] = Object.values(VARIABLES);
  const warnings: string[] = [];
  const unknown: string[] = [];
  for (const [name, value] of Object.entries(variables)) {
    // Of a UTF-16 file, Node keeps only the undecodable byte order mark and the first letter.
    if (name.startsWith('\ufffd\ufffd'))
      warnings.push('a file of --env-file is UTF-16, which Node ignores; save it as UTF-8 without BOM');
    // This also removes a byte order mark.
    const meant = name.trim().toUpperCase();
    if (!meant.startsWith('ISOGOSSIP_') || (variables[meant] === value && known.includes(meant))) continue;
    if (name.startsWith('\ufeff'))
      warnings.push(`ignoring ${meant}, because a byte order mark precedes it; save its file as UTF-8 without BOM`);
    else if (known.includes(meant)) warnings.push(`ignoring the variable "${name}"; rename it to ${meant}`);
    else if (!isServiceLink(name, value)) unknown.push(name);
  }
  if (unknown.length > 0) warnings.push(`ignoring ${unknown.join(', ')}; the valid variables are ${known.join(', ')}`);
  return warnings;
}

function backendMistakes(option: unknown, variables: Environment): string[] {
  const given = option ?? variables[VARIABLES.backend];
  if (typeof given !== 'string') return [];
  const source = option === undefined ? VARIABLES.backend : 'option backend';
  const url = readUnchecked({ [VARIABLES.backend]: given }, 'backend');
  if (url === undefined) {
    return [`${source} is empty, so this member has no backend; set it to a URL before the start, or remove it`];
  }
  if (!/^file:.*(["'`“”‘’]|\s#)/is.test(url)) return [];
  return [
    `${source} contains quotes or a comment, which become part of the directory's name, ` +
      'so replicas with the plain path form another cluster; write only file:DIRECTORY',
  ];
}

/** Kubernetes sets these variables for each Service, whose name may start with `isogossip`. */
function isServiceLink(name: string, value = ''): boolean {
  return /_SERVICE_(HOST|PORT)|_PORT_\d+_/.test(name) || (name.endsWith('_PORT') && /^(tcp|udp):/.test(value));
}

function isRemote(seed: string): boolean {
  try {
    const address = parseAddress(seed, { defaultPort: 1 });
    return !('host' in address && isLoopback(address.host));
  } catch {
    // A member's address may have several parts. Invalid seeds are reported by `createCluster`.
    return false;
  }
}
