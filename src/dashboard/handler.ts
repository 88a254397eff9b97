/**
 * The dashboard's HTTP handler. The page selects its files with `?file=`, so the handler ignores the
 * path, and one route under any prefix is enough.
 */
import type { Admin } from '../modules/admin/types.js';
import { createFeed } from './feed.js';

/** The bundled page, by file name. */
export type PageFiles = Readonly<Record<keyof typeof TYPES, string>>;

/** The bundled page as JSON. The build defines it, with tools/dashboard-page.mjs. */
declare const DASHBOARD_PAGE_JSON: string;

const TYPES = {
  'index.html': 'text/html',
  'page.js': 'text/javascript',
  'page.css': 'text/css',
  'icon.svg': 'image/svg+xml',
};

const HEADERS = {
  'content-security-policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join('; '),
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'private, no-store',
};

/** Creates the fetch handler for the cluster that `admin` reads. */
export function createHandler(
  admin: Admin,
  files: PageFiles = JSON.parse(DASHBOARD_PAGE_JSON),
): (request: Request) => Promise<Response> {
  const feed = createFeed(admin, () => performance.now());
  return async ({ method, url }) => {
    const respond = (status: number, type: string, body: string, more = {}) =>
      new Response(method === 'HEAD' ? null : body, {
        status,
        headers: { ...HEADERS, 'content-type': `${type}; charset=utf-8`, ...more },
      });
    if (method !== 'GET' && method !== 'HEAD') {
      return respond(405, 'text/plain', 'The dashboard is read-only.', { allow: 'GET, HEAD' });
    }
    const name = new URL(url).searchParams.get('file') ?? 'index.html';
    if (name === 'data.json') {
      const { value, error } = await feed();
      return error ? respond(500, 'text/plain', error) : respond(200, 'application/json', value as string);
    }
    if (!Object.hasOwn(TYPES, name)) return respond(404, 'text/plain', 'The dashboard has no such file.');
    return respond(200, TYPES[name as keyof PageFiles], files[name as keyof PageFiles]);
  };
}
