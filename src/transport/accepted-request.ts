/**
 * Reads the HTTP request behind a WebSocket or a frame, and checks its origin. The request is copied when the socket is
 * accepted, because some runtimes make it unreadable afterwards.
 */
import { isIp } from './address.js';

/** The HTTP request of an accepted WebSocket. A standard `Request` fits this type. */
export interface AcceptedInfo {
  /** The requested URL. Do not trust its host, which the client may have chosen. */
  readonly url?: string;
  /** The request headers. The origin check needs them. */
  readonly headers?: Headers;
  /** The client's IP address. */
  readonly remoteAddress?: string;
}

/** A copy of the request that stays readable. */
export interface AcceptedRequest extends AcceptedInfo {
  readonly headers: Headers;
  /** The origin of the requesting page. Only browsers send one. */
  readonly origin: string | undefined;
  /** The requested host, or an empty string. */
  readonly host: string;
}

/** The reason for refusing a socket when {@link readRequest} fails. */
export const UNREADABLE_REQUEST = 'the request passed to accept() cannot be read; copy its headers before the upgrade';

/** Copies a request. Returns `undefined` if it is no longer readable: Deno closes a request when it is upgraded. */
export function readRequest(info: AcceptedInfo): AcceptedRequest | undefined {
  try {
    const { url, remoteAddress } = info;
    const headers = new Headers(info.headers);
    const host = headers.get('host') ?? (url !== undefined && URL.canParse(url) ? new URL(url).host : '');
    return { url, headers, remoteAddress, origin: headers.get('origin') ?? undefined, host };
  } catch {
    return undefined;
  }
}

/** The origins that are allowed by default: pages of the host itself. */
export function isOwnSite(origin: string, host: string): boolean {
  // An origin such as `file://` has no host either.
  return host !== '' && URL.canParse(origin) && new URL(origin).host === host;
}

/**
 * The stricter check for full members, which pages rarely need to reach. The host must also be one that no other site
 * can control: with DNS rebinding, a site points its own name at our address, and its pages then pass the same-host
 * check.
 * @param advertised - the member's advertised URL.
 */
export function isOwnPage(origin: string, host: string, advertised = ''): boolean {
  if (!isOwnSite(origin, host)) return false;
  const { hostname } = new URL(origin);
  const isLocal = hostname === 'localhost' || isIp(hostname.replace(/^\[|\]$/g, ''));
  return isLocal || (URL.canParse(advertised) && new URL(advertised).hostname === hostname);
}
