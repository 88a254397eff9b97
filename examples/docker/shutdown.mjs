import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Shuts a replica down on SIGTERM and SIGINT, and then exits.
 * @param {import('isogossip/server').Server} server
 * @param {import('node:http').RequestListener} handler - your routes
 * @returns {import('node:http').RequestListener} the handler for `createServer`
 */
export function withShutdown(server, handler, { noticeMs = 5000, requestsMs = 5000, leaveMs = 10_000 } = {}) {
  let isStopping = false;
  let isRefusing = false;
  let open = 0;

  async function stop(pauseMs = 0) {
    if (isStopping) return;
    isStopping = true;
    void server.gateway.close(); // fails /gossip/ready, and moves the browsers meanwhile
    await sleep(pauseMs); // until the load balancer has noticed
    isRefusing = true;
    const deadline = performance.now() + requestsMs;
    while (open > 0 && performance.now() < deadline) await sleep(50);
    await server.close({ timeoutMs: leaveMs });
    process.exit();
  }
  process.on('SIGTERM', () => stop(noticeMs));
  process.on('SIGINT', () => stop());

  return (request, response) => {
    if (isStopping) response.setHeader('connection', 'close');
    if (isRefusing) return void response.writeHead(503).end();
    open++;
    response.once('close', () => open--);
    handler(request, response);
  };
}
