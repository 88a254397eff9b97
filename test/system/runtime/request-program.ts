/** Makes one request over HTTP to the URL in its argument, and prints the code of the error. */
import process from 'node:process';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const transport = httpTransport({ advertise: 'http://127.0.0.1/' });
await transport.start(createFakeHost());
const response = transport.request(process.argv[2] as string, new Uint8Array(8), { timeoutMs: 60_000 });
console.log(await response.catch((error) => error.code));
await transport.close();
