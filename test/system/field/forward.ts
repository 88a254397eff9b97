/** A proxy from the namespaces to a server outside them. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { Host } from './network.js';

const FORWARD = `
const net = require('node:net');
net.createServer({ noDelay: true }, (client) => {
  require('node:stream').pipeline(client, net.connect(process.argv[2]), client, () => client.destroy());
}).listen(Number(process.argv[1]), () => console.log('listening'));`;

/** Forwards a TCP port of a host to a Unix socket. @returns the process, once it listens. */
export async function forwardPort(host: Host, port: number, socket: string): Promise<ChildProcess> {
  const child = host.spawn([process.execPath, '--input-type=commonjs', '--eval', FORWARD, String(port), socket]);
  await once(child.stdout as NodeJS.ReadableStream, 'data');
  return child;
}
