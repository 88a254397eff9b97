/**
 * A member that runs out of file descriptors while it connects, resolves a name and lists the
 * network interfaces. It prints what failed, and whether it works again afterwards.
 */
import { closeSync, openSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { createCluster } from '../../../src/index.js';
import { followAddress } from '../../../src/transport/interfaces.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';

const start = () => createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
const [joiner, seed] = [await start(), await start()];
const byName = seed.address.replace('127.0.0.1', 'localhost');
const outcome = (address: string) => joiner.join(address).catch((error) => error.code);

const files: number[] = [];
try {
  for (;;) files.push(openSync(process.execPath, 'r'));
} catch {
  // All descriptors are in use now.
}
const during = [await outcome(seed.address), await outcome(byName)];
await new Promise<void>((resolve) => {
  const list = () => {
    resolve();
    return networkInterfaces();
  };
  followAddress('0.0.0.0', false, '192.0.2.1', () => {}, list);
});
for (const file of files) closeSync(file);
console.log(JSON.stringify({ during, after: await outcome(byName) }));
await Promise.all([joiner.close(), seed.close()]);
