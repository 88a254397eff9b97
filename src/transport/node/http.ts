/** `isogossip/transport/http` where there are name servers to ask: Node, Deno and Bun. */
import { type HttpTransport, type HttpTransportOptions, httpTransport as transport } from '../http.js';
import { systemResolver } from './resolver.js';

/** Makes the transport; nothing is opened before `start`. */
export function httpTransport(options?: HttpTransportOptions): HttpTransport {
  return transport(options, systemResolver());
}
