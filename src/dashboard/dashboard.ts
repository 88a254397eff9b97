/** `isogossip/dashboard`: a live, read-only web page about a cluster, served by a fetch handler. */
import type { Cluster } from '../index.js';
import { adminOf } from '../modules/admin/admin.js';
import { createHandler } from './handler.js';

/**
 * Creates a fetch handler that serves the dashboard, under any path. **It has no login of its own**,
 * and shows every member's address and metadata, so check the user before you call it.
 *
 * Create one handler and reuse it: all tabs then share its requests to the cluster. It sends nothing
 * while no tab is open, and needs no closing.
 *
 * @throws {GossipError} `ERR_OPTION` if `cluster` is a leaf.
 * @example
 * ```ts
 * import { createDashboard } from 'isogossip/dashboard';
 *
 * declare function isOperator(request: Request): Promise<boolean>; // your own login
 *
 * const dashboard = createDashboard(cluster);
 * export async function GET(request: Request): Promise<Response> {
 *   return (await isOperator(request)) ? dashboard(request) : new Response('Forbidden', { status: 403 });
 * }
 * ```
 */
export function createDashboard(cluster: Cluster): (request: Request) => Promise<Response> {
  return createHandler(adminOf(cluster));
}
