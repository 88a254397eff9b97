/** A TCP proxy on loopback whose connections each carry a limited rate in both directions. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const STEP_MS = 10;

export async function throttle(port: () => number, bytesPerS: number) {
  const sockets = new Set<Socket>();
  let connections = 0;
  const pass = (from: Socket, to: Socket) => {
    sockets.add(from);
    let lastMs = performance.now();
    const timer = setInterval(() => {
      // A late timer makes up for its delay, so a busy host does not lower the rate.
      let allowed = Math.ceil(((performance.now() - lastMs) * bytesPerS) / 1000);
      lastMs = performance.now();
      for (let chunk: Buffer | null; allowed > 0; allowed -= chunk.length) {
        chunk = from.read(Math.min(allowed, from.readableLength));
        if (!chunk) return;
        to.write(chunk);
      }
    }, STEP_MS);
    from.on('error', () => {});
    from.on('close', () => {
      clearInterval(timer);
      sockets.delete(from);
      to.end();
    });
  };
  const server = createServer({ noDelay: true }, (near) => {
    connections++;
    const far = connect({ host: '127.0.0.1', port: port(), noDelay: true });
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    connections: () => connections,
    setRate(rate: number) {
      bytesPerS = rate;
    },
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
