/** `isogossip/transport/http` for Node.js, Deno and Bun, which have a DNS resolver and `node:http`. */

import { systemResolver } from '../resolver.node.js';
import { createIsVacant } from '../vacant.node.js';
import { DirectFetch } from './direct-fetch.node.js';
import { type HttpTransport, type HttpTransportOptions, httpTransport as transport } from './http.js';

/** Creates an HTTP transport. It opens nothing until the member starts. */
export function httpTransport(options?: HttpTransportOptions): HttpTransport {
  const created = transport(options, systemResolver(), (boundHost, names) => new DirectFetch(boundHost, names));
  return Object.assign(created, { isVacant: createIsVacant() });
}
