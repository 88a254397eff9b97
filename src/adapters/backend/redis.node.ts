/**
 * Redis as a backend, for servers that are bundled. This entry imports `ioredis`, so that a bundler includes it.
 * @module
 */
import Redis from 'ioredis';
import type { Backend, BackendUrlProvider } from '../../backend/backend.js';
import { createRedisBackend } from '../../backend/redis.node.js';
import { rotatingBackend } from '../../backend/rotating.node.js';
import { readServerUrl } from '../../backend/url.node.js';

/**
 * Creates the value of the option `backend` from a `redis://`, `rediss://`, `valkey://` or `valkeys://` URL, or from a
 * function that returns one with the current credentials. It does not connect yet.
 * A server that runs beside its `node_modules` can pass the URL itself. Both need `npm install ioredis`.
 *
 * @example
 * ```ts
 * import { redisBackend } from 'isogossip/backend/redis';
 * import { startCluster } from 'isogossip/server';
 *
 * // The cluster key comes from ISOGOSSIP_KEY.
 * const cluster = await startCluster({ backend: redisBackend(process.env.REDIS_URL) });
 * ```
 * @throws GossipError `ERR_OPTION` if the URL is missing or invalid.
 */
export function redisBackend(url: string | BackendUrlProvider | undefined): Backend {
  if (typeof url === 'function') return rotatingBackend(url, (next) => createRedisBackend(next, Redis), 'redis');
  return createRedisBackend(readServerUrl(url ?? '', 'the URL of redisBackend', 'redis'), Redis);
}
