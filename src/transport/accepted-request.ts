/**
 * The request that became a WebSocket, or brought a frame: read once when the socket is accepted, because some runtimes let it be read
 * no longer, and asked which page sent it.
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

/** The same, as a copy of our own. */
export interface AcceptedRequest extends AcceptedInfo {
  readonly headers: Headers;
  /** Of the page that asked; other programs than browsers have none. */
  readonly origin: string | undefined;
  /** Whom it asked, or nothing. */
  readonly host: string;
}

/** The reason for refusing a socket when {@link readRequest} fails. */
export const UNREADABLE_REQUEST = 'the request passed to accept() cannot be read; copy its headers before the upgrade';

/** Reads it, or gives nothing when that cannot be done any more: Deno's requests are closed by the upgrade. */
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
 * The same for who is a full member, to which pages have little to say: the host must also be one that nobody else can give it. A site can
 * have its own name lead to our address, and then its pages are those of the host that they ask for (DNS rebinding).
 * @param advertised - the URL that the member's owner has given it.
 */
export function isOwnPage(origin: string, host: string, advertised = ''): boolean {
  if (!isOwnSite(origin, host)) return false;
  const { hostname } = new URL(origin);
  const isLocal = hostname === 'localhost' || isIp(hostname.replace(/^\[|\]$/g, ''));
  return isLocal || (URL.canParse(advertised) && new URL(advertised).hostname === hostname);
}
