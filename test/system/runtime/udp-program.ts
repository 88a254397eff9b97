/** Prints the median of the bytes outside the heap that one small datagram allocates. */
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const [transport, host] = [socketTransport({ bind: '127.0.0.1:0' }), createFakeHost()];
const address = await transport.start(host);
const growth: number[] = [];
for (let sent = 1; sent <= 21; sent++) {
  const before = process.memoryUsage().external;
  await transport.send(address, Uint8Array.of(1, 2), { reliable: false, connection: 'shared' });
  await host.frames(sent);
  growth.push(process.memoryUsage().external - before);
}
await transport.close();
// Deno colours a number if FORCE_COLOR is set, even to 0.
console.log(String(growth.sort((a, b) => a - b)[10]));
