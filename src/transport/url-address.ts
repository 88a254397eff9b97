/**
 * Parses URL addresses, the only kind that the HTTP and WebSocket transports accept. Like `address.ts`, it does no I/O.
 */

import { STRING_BYTES_MAX } from '../base/default-sizes.js';
import { GossipError, hideUrlSecrets } from '../base/errors.js';
import { hidePassword } from '../base/read-options.js';

/** `https://host:port/path`, `srv+https://name/path`; `ws` and `wss` alike. */
export interface UrlAddress {
  kind: 'url';
  scheme: 'http' | 'https' | 'ws' | 'wss';
  /** Whether the port is to be looked up by SRV; `port` is undefined then. */
  srv: boolean;
  /** Without brackets. */
  host: string;
  /** `undefined` means the scheme's default port. */
  port: number | undefined;
  /** Begins with `/`, and includes the query string. */
  path: string;
  /** The text after `#`, or empty. It identifies a member behind a gateway. */
  fragment: string;
}

/**
 * Parses a URL that is to be dialled.
 * @param address - the full address, for the error message.
 * @throws {GossipError} `ERR_ADDRESS`
 */
export function parseUrl(text: string, address = text): URL {
  let url: URL;
  try {
    url = new URL(text);
  } catch {
    // The platform's error would quote the whole URL.
    throw invalid(address, 'it is not a valid URL; write scheme://host[:port]/path');
  }
  if (url.username !== '' || url.password !== '') throw invalid(address, 'it must not contain a user name or password');
  if (url.port === '0') throw invalid(address, 'port 0 is not a destination; write the port that the peer listens on');
  return url;
}

/**
 * Reads an address that begins like a URL: `scheme://` or `srv+scheme://`, of a known scheme.
 * @throws {GossipError} `ERR_ADDRESS`
 */
export function parseUrlAddress(text: string): UrlAddress {
  const srv = /^srv\+/i.test(text);
  const url = parseUrl(srv ? text.slice(4) : text, text);
  if (srv && url.port !== '') throw invalid(text, 'an srv+ URL gets its port from DNS; remove the port');
  return {
    kind: 'url',
    scheme: url.protocol.slice(0, -1) as UrlAddress['scheme'],
    srv,
    host: url.hostname.replace(/^\[|\]$/g, ''),
    port: url.port === '' ? undefined : Number(url.port),
    path: url.pathname + url.search,
    fragment: url.hash.slice(1),
  };
}

/** The fields of a `ListenContext` for a member or gateway that advertises a given URL. */
export function advertisedAt(url: string): { advertised: true; advertisedIPv6: boolean } {
  return { advertised: true, advertisedIPv6: parseUrlAddress(url).host.includes(':') };
}

/**
 * Normalizes a URL path as a user typed it, percent-encoding characters such as spaces and umlauts.
 * @throws {GossipError} `ERR_OPTION`
 */
export function readPath(text: string): string {
  const path = text.trim();
  const url = URL.canParse(`http://host${path}`) ? new URL(`http://host${path}`) : undefined;
  if (path.startsWith('/') && url && !path.includes('#')) return url.pathname + url.search;
  throw new GossipError(
    'ERR_OPTION',
    `option path is ${JSON.stringify(text)}; it must begin with / and contain no #, such as /gossip`,
  );
}

/** @throws {GossipError} `ERR_ADDRESS` if an address is too long. */
export function checkLength(text: string, bytesMax: number = STRING_BYTES_MAX): void {
  // A UTF-16 unit is at least one byte of UTF-8, so that the encoder never sees a text much above the limit.
  if (text.length > bytesMax || new TextEncoder().encode(text).length > bytesMax) {
    throw invalid(`${shown(text).slice(0, 40)}…`, `it is longer than ${bytesMax} bytes`);
  }
}

/** An invalid address may lack the `://` by which an error finds URLs. */
function shown(address: string): string {
  return hideUrlSecrets(hidePassword(address)).replace(/\?\S+/g, '?***');
}

/** The error of an address that cannot be used. */
export function invalid(text: string, why: string): GossipError {
  return new GossipError(
    'ERR_ADDRESS',
    `cannot use the address ${JSON.stringify(typeof text === 'string' ? shown(text) : text)}: ${why}`,
  );
}
