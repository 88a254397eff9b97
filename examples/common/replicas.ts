/** Runs an example as several processes on loopback, as a process manager would. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { Server } from 'isogossip/server';

const HOST = '127.0.0.1';
const PORTS = (process.env.PORTS || '8080,8081').split(',');
/** Long enough to watch the pages move to another replica. */
const RESTART_MS = 2000;

/** The URL of each replica, without a path. */
export const origins = PORTS.map((port) => `http://${HOST}:${port}`);

/**
 * Runs this program again for each port in `PORTS`, and restarts a replica that was killed. Only the replicas call
 * `start`. Ctrl-C ends all, and so does a replica that fails.
 */
export async function runReplicas(start: () => Promise<{ server: Server; page: RequestListener }>): Promise<void> {
  if (!process.send) return supervise();
  const { server, page } = await start();
  const http = createServer(page);
  server.attach(http);
  await once(http.listen(Number(process.env.PORT), HOST), 'listening').catch((error) => {
    console.error(`${error.message}; set PORTS to free ports, such as PORTS=9080,9081`);
    process.exit(1);
  });
  console.log(`Open http://${HOST}:${process.env.PORT}/ (process ${process.pid})`);

  // The page is static, so no HTTP request needs the member.
  // `close` moves the browsers to another replica. `disconnect` means that the first process has ended.
  const stop = () => server.close().then(() => process.exit());
  for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.on(event, stop);
  if (!process.connected) await stop();
}

function supervise(): void {
  const env = {
    ...process.env,
    ISOGOSSIP_KEY: randomBytes(32).toString('hex'),
    ISOGOSSIP_JOIN: PORTS.map((port) => `ws://${HOST}:${port}`).join(),
  };
  const replicas = new Map<string, ChildProcess>();
  let isStopping = false;

  function stop(): void {
    isStopping = true;
    for (const replica of replicas.values()) replica.kill();
  }

  function run(PORT: string): void {
    if (isStopping) return;
    const replica = fork(process.argv[1] as string, { env: { ...env, PORT } });
    replicas.set(PORT, replica);
    replica.once('exit', (code) => {
      if (code) {
        process.exitCode = code;
        stop();
      } else if (!isStopping) {
        console.log(`The replica at port ${PORT} has ended, and starts again.`);
        setTimeout(run, RESTART_MS, PORT);
      }
    });
  }

  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, stop);
  for (const port of PORTS) run(port);
}
