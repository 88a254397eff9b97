/**
 * Refuses to run a server on an unsupported runtime. There, a gateway would start and then admit nobody, and a login
 * check in an `upgrade` listener may refuse nobody.
 */
import { GossipError } from './errors.js';

interface Runtime {
  Bun?: { version?: string };
  Deno?: { version?: { deno?: string } };
}

/**
 * Checks the version of Node, Bun or Deno. It needs no permission.
 * @throws GossipError `ERR_OPTION` if the version is too old.
 */
export function checkRuntimeVersion(): void {
  const { Bun, Deno } = globalThis as Runtime;
  // Bun, Deno and workerd imitate `process.versions.node`, but not this.
  checkVersion('Node', /^Node\.js\/(.+)/.exec(globalThis.navigator?.userAgent)?.[1], '26');
  checkVersion('Bun', Bun?.version, '1.5');
  checkVersion('Deno', Deno?.version?.deno, '2.9');
}

/** Orders versions by their first two numbers. `localeCompare` would load the collation tables, in 10 ms of a start. */
function rank(version: string): number {
  const [major = 0, minor = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  return major * 1000 + minor;
}

/** A canary, such as `1.5.0-canary.1`, counts as its release. */
function checkVersion(name: string, running: string | undefined, needed: string): void {
  if (!running || rank(running) >= rank(needed)) return;
  throw new GossipError(
    'ERR_OPTION',
    `an isogossip server needs ${name} ${needed} or newer, but this is ${name} ${running}; upgrade ${name}`,
  );
}
