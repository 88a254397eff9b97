/**
 * Readiness and liveness probes over HTTP, for any server that uses the Fetch API `Request` and
 * `Response`.
 */
import type { Cluster } from './cluster/cluster.js';

/**
 * Creates a handler for health probes. It responds with status 200 or 503, and `{ status, ready, live }` as
 * JSON. It leaves out the reasons of `cluster.health()`, which name servers.
 * A path that ends with `/live` is a liveness probe. Any other path is a readiness probe.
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
    const { status, ready, live } = cluster.health();
    const well = /\/live\/?$/.test(new URL(url).pathname) ? live : ready;
    const headers = { 'cache-control': 'no-store' };
    return Response.json({ status, ready, live }, { status: well ? 200 : 503, headers });
  };
}
