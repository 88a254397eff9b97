/**
 * Postgres as a backend, for servers that are bundled. This entry imports `pg`, so that a bundler includes it.
 * @module
 */
import pg from 'pg';
import type { Backend, BackendUrlProvider } from '../../backend/backend.js';
import { createPostgresBackend } from '../../backend/postgres.node.js';
import { rotatingBackend } from '../../backend/rotating.node.js';
import { readServerUrl } from '../../backend/url.node.js';

/**
 * Creates the value of the option `backend` from a `postgres://` or `postgresql://` URL, or from a
 * function that returns one with the current credentials. It does not connect yet.
 * A server that runs beside its `node_modules` can pass the URL itself. Both need `npm install pg`.
 *
 * @example
 * ```ts
 * import { postgresBackend } from 'isogossip/backend/postgres';
 * import { startCluster } from 'isogossip/server';
 *
 * // The cluster key comes from ISOGOSSIP_KEY.
 * const cluster = await startCluster({ backend: postgresBackend(process.env.DATABASE_URL) });
 * ```
 * @throws GossipError `ERR_OPTION` if the URL is missing or invalid.
 */
export function postgresBackend(url: string | BackendUrlProvider | undefined): Backend {
  if (typeof url === 'function') return rotatingBackend(url, (next) => createPostgresBackend(next, pg), 'postgres');
  return createPostgresBackend(readServerUrl(url ?? '', 'the URL of postgresBackend', 'postgres'), pg);
}
