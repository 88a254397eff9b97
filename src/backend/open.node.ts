/** Turns the value of `backend` or `ISOGOSSIP_BACKEND` into an adapter, and loads its driver. */
import { errorMessage, GossipError } from '../base/errors.js';
import type { Backend, BackendUrlProvider } from './backend.js';
import { fileBackend } from './file.node.js';
import { createPostgresBackend } from './postgres.node.js';
import { createRedisBackend } from './redis.node.js';
import { rotatingBackend } from './rotating.node.js';
import { readDirectory, readServerUrl, type ServerUrl, schemeOf } from './url.node.js';

/**
 * Validates a URL, and does not connect. An adapter is returned unchanged, and a function is not called yet.
 * @param source - names the setting in errors.
 * @throws GossipError `ERR_OPTION`, which never contains the password.
 */
export async function readBackend(value: string | Backend | BackendUrlProvider, source: string): Promise<Backend> {
  if (typeof value === 'function') return rotatingBackend(value, (url) => serverBackend(url, source));
  if (typeof (value as Partial<Backend> | null)?.connect === 'function' && (value as Backend).label) {
    return value as Backend;
  }
  const scheme = schemeOf(value, source);
  if (scheme === 'file') return fileBackend(readDirectory(value as string, source));
  return serverBackend(readServerUrl(value as string, source, scheme), source);
}

async function serverBackend(url: ServerUrl, source: string): Promise<Backend> {
  return url.kind === 'postgres'
    ? createPostgresBackend(url, await loadDriver('pg', url.kind, source))
    : createRedisBackend(url, await loadDriver('ioredis', url.kind, source));
}

/** The name is a variable, so that bundlers do not look for a driver that the program does not have. */
async function loadDriver<Driver>(name: string, scheme: string, source: string): Promise<Driver> {
  try {
    return (await import(/* webpackIgnore: true */ /* @vite-ignore */ name)).default;
  } catch (cause) {
    throw new GossipError(
      'ERR_OPTION',
      `${source} needs the package ${name}. Run "npm install ${name}", "bun add ${name}" or "deno add npm:${name}". ` +
        `In a bundled server, pass ${scheme}Backend(url) from isogossip/backend/${scheme} as the option backend. ` +
        `(${errorMessage(cause).split('\n')[0]})`,
      { cause },
    );
  }
}
