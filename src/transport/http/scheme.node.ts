/** Tells whether an application's server uses TLS. */
import { Server } from 'node:http';
import { Server as HttpsServer } from 'node:https';
import { Server as TlsServer } from 'node:tls';

/** The scheme of a server of `node:http`, `node:https` or `node:http2`. */
export function schemeOf(server: Server): 'http' | 'https' {
  // Up to Bun 1.4.1, both modules export the same class, and only a private field shows TLS.
  const isTls =
    HttpsServer === Server
      ? Object.getOwnPropertySymbols(server).some((key) => key.description === 'tls' && Reflect.get(server, key))
      : server instanceof HttpsServer;
  return isTls || server instanceof TlsServer ? 'https' : 'http';
}
