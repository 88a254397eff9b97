/**
 * Sends members' plain HTTP requests with `node:http` where the global `fetch` would take another way. It cannot choose
 * its local address or use an earlier answer of DNS, and on Bun and Deno it uses `HTTP_PROXY`, which rarely reaches the
 * addresses of members.
 */
import { Agent, type IncomingMessage, request } from 'node:http';
import process from 'node:process';
import { isIp, sourceAddress } from '../address.js';
import type { Lookup } from '../resolver.js';
import { netLookup, prepareUrls } from '../resolver-urls.js';

interface Runtime {
  Bun?: { version: string; semver: { satisfies(version: string, range: string): boolean } };
  Deno?: { permissions: { querySync(permission: { name: 'env' | 'net'; variable?: string }): { state: string } } };
}

/** An idle connection is closed after this time, before its server does so. Source: the default of Node's `fetch`. */
const IDLE_MS = 4000;
const STATUSES_WITHOUT_BODY = [204, 205, 304];
const ignore = () => {};

/** A `fetch` for bodies that are bytes. It follows no redirect. */
export class DirectFetch {
  readonly #httpProxy = proxyVariable('HTTP_PROXY');
  readonly #httpsProxy = proxyVariable('HTTPS_PROXY');
  readonly #avoidsProxy = this.#httpProxy !== undefined && !isOldBun();
  readonly #names: Lookup | undefined;
  #agent: Agent | undefined;
  #isClosed = false;

  /**
   * @param boundHost - returns the IP address that the member listens on.
   * @param names - resolves the host names of `http:` URLs.
   */
  constructor(
    private readonly boundHost: () => string | undefined = () => undefined,
    names?: Lookup,
  ) {
    this.#names = mayDialIps() ? names : undefined;
  }

  /** As `Transport.prepare`. */
  prepare(addresses: string): void {
    if (this.#names) prepareUrls(this.#names, addresses, /^http:/i, () => !this.#isClosed);
  }

  fetch(url: string, init: RequestInit): Promise<Response> {
    // With TLS, the global `fetch` has the application's certificates, and a proxy may be the only way to a public URL.
    if (!url.startsWith('http:')) return fetch(url, init);
    const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
    const names = this.#names;
    if (names && !isIp(host))
      return this.#request(url, init).catch((error) => {
        names.failed(host);
        throw error;
      });
    const localAddress = sourceAddress(this.boundHost(), host);
    return localAddress || this.#avoidsProxy ? this.#request(url, init, localAddress) : fetch(url, init);
  }

  /** What to add to the error of a request that may have gone to a proxy. */
  proxyAdvice(url: string): string | undefined {
    const variable = /^https/i.test(url) ? this.#httpsProxy : this.#avoidsProxy ? undefined : this.#httpProxy;
    return variable && `this runtime uses the proxy in ${variable} unless NO_PROXY lists ${new URL(url).hostname}`;
  }

  close(): void {
    this.#isClosed = true;
    this.#agent?.destroy();
  }

  async #request(
    url: string,
    { method, headers, body, signal }: RequestInit,
    localAddress?: string,
  ): Promise<Response> {
    signal?.throwIfAborted();
    this.#agent ??= new Agent({ keepAlive: true, timeout: IDLE_MS });
    const lookup = this.#names && netLookup(this.#names);
    const options = { method, headers: headers as Record<string, string>, agent: this.#agent, localAddress, lookup };
    const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = request(url, options, resolve).on('error', reject);
      // Node.js 20 has no listener when a write fails after an early response, such as a proxy's 413.
      outgoing.once('socket', (socket) => socket.off('error', ignore).on('error', ignore));
      // A peer that has responded early may never read the rest, and no deadline is left to end the connection.
      outgoing.once('response', (response) =>
        response.once('end', () => outgoing.socket?.writableLength && outgoing.destroy()),
      );
      const abort = () => {
        reject(signal?.reason);
        outgoing.destroy();
      };
      signal?.addEventListener('abort', abort);
      outgoing.once('close', () => signal?.removeEventListener('abort', abort));
      outgoing.end(body ?? undefined);
    });
    return toResponse(incoming);
  }
}

function toResponse(incoming: IncomingMessage): Response {
  const { statusCode: status = 0 } = incoming;
  const headers = Object.entries(incoming.headers).map(([name, value]): [string, string] => [name, String(value)]);
  incoming.on('error', ignore);
  if (STATUSES_WITHOUT_BODY.includes(status)) {
    // The parser waits for the body of a 205, which may never end.
    if (status === 205) incoming.destroy();
    else incoming.resume();
    return new Response(null, { status, headers });
  }
  const chunks = incoming[Symbol.asyncIterator]();
  const pull = async (controller: ReadableStreamDefaultController) => {
    const { done, value } = await chunks.next();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  try {
    const body = new ReadableStream({ pull, cancel: () => void incoming.destroy() }, { highWaterMark: 0 });
    return new Response(body, { status, headers });
  } catch (error) {
    // A status above 599.
    incoming.destroy();
    throw error;
  }
}

/** The variable that makes the `fetch` of Bun or Deno use a proxy, if it is set. Node's does so only on request. */
function proxyVariable(name: string): string | undefined {
  const { Bun, Deno } = globalThis as Runtime;
  if (!Bun && !Deno) return undefined;
  // Deno would prompt for the permission.
  const mayRead = (variable: string) =>
    !Deno || Deno.permissions.querySync({ name: 'env', variable }).state === 'granted';
  const names = Deno ? [name, 'ALL_PROXY'] : [name];
  return names.flatMap((one) => [one, one.toLowerCase()]).find((one) => mayRead(one) && process.env[one]);
}

/** Deno may be allowed to connect only to names. */
function mayDialIps(): boolean {
  const { Deno } = globalThis as Runtime;
  return Deno ? Deno.permissions.querySync({ name: 'net' }).state === 'granted' : !isOldBun();
}

/** Its `node:http` is built on `fetch`, and uses the proxy too. */
function isOldBun(): boolean {
  const { Bun } = globalThis as Runtime;
  return Bun?.semver.satisfies(Bun.version, '<1.4.0') === true;
}
