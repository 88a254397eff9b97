/**
 * Readiness and liveness probes over HTTP, for any server that uses the Fetch API `Request` and
 * `Response`.
 */
import type { Cluster } from './cluster/cluster.js';

/**
 * Creates a handler for health probes. It responds with status 200 or 503, and `cluster.health()` as
 * JSON. A path that ends with `/live` is a liveness probe. Any other path is a readiness probe.
 *
 * @example
 * ```ts
 * import { healthHandler } from 'isogossip/health';
 *
 * const probes = healthHandler(cluster); // for Bun.serve({ fetch: probes }), and for other servers with Request and Response
 * console.log(probes(new Request('http://127.0.0.1/health/ready')).status); // 200
 * ```
 */
export function healthHandler(cluster: Cluster): (request: Request) => Response {
  return ({ url }) => {
    const health = cluster.health();
    const well = /\/live\/?$/.test(new URL(url).pathname) ? health.live : health.ready;
    return Response.json(health, { status: well ? 200 : 503, headers: { 'cache-control': 'no-store' } });
  };
}
