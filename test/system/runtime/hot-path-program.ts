/** Prints what the path of a lone message costs in this runtime, and whether its shortcuts keep the bytes intact. */
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import process from 'node:process';
import { buffer } from 'node:stream/consumers';
import { isolate } from '../../../src/base/async-context.js';
import { descriptorOf, tryWrite, writeDirectly } from '../../../src/transport/direct-write.node.js';

console.log('started');

let resources = 0;
const hook = createHook({ init: () => void resources++ }).enable();
isolate(() => {});
hook.disable();

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
const [[peer]] = (await Promise.all([once(server, 'connection'), once(socket, 'connect')])) as [[Socket], unknown];
const fd = descriptorOf(socket);
// No buffer of the kernel holds the second.
const parts = [Uint8Array.of(1), new Uint8Array(16 * 1024 * 1024).fill(2), Uint8Array.of(3)];
const direct = tryWrite(socket, fd, Uint8Array.of(0));
for (const part of parts) writeDirectly(socket, fd, part);
socket.end();
const isIntact = (await buffer(peer)).subarray(direct).equals(Buffer.concat(parts));

console.log(JSON.stringify({ resources, isDirect: direct === 1, isIntact }));
process.exit();
