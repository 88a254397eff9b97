/** `isogossip/transport/http` for Node.js, Deno and Bun, which have a DNS resolver. */
import { type HttpTransport, type HttpTransportOptions, httpTransport as transport } from '../http.js';
import { systemResolver } from './resolver.js';

/** Creates an HTTP transport. It opens nothing until the member starts. */
export function httpTransport(options?: HttpTransportOptions): HttpTransport {
  return transport(options, systemResolver());
}
