/**
 * The demo's page on a port of the loopback: its files, and the few things that a page cannot do by the cluster: learn where
 * the gateways are and which processes run, kill a member, start it again. For those it must come from here and show the token that stands behind
 * the `#` of the URL, which a browser sends to nobody.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

const FOLDER = fileURLToPath(new URL('page/', import.meta.url));
const SHARED = fileURLToPath(new URL('../src/dashboard/page/', import.meta.url));
/** A visitor of each name in turn. */
const VISITORS = 'Fox Heron Otter Lynx Wren Hare Newt Robin Badger Ibis Seal Finch Marten Swift Toad Crane'.split(' ');
const COLOURS = ['peach', 'rose', 'lilac', 'mint', 'sky', 'lemon'];

/** An open page asks every second which members run. After this long without that, none is open or reloading. */
const CLOSED_MS = 10_000;

const SAFETY = {
  'content-security-policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self' ws://127.0.0.1:*",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; '),
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

/**
 * Serves the page, and tells the members whom to let in.
 *
 * @returns the `url` for people, the `dashboardUrl`, `isOpen()` for whether a browser shows the page, and `close()`.
 */
export async function openPage(members) {
  const token = randomBytes(12).toString('base64url');
  // An application would put the dashboard behind its login. The demo uses a path that nobody can guess.
  const dashboard = `/dashboard/${randomBytes(9).toString('base64url')}`;
  const html = readFileSync(`${FOLDER}index.html`, 'utf8');
  const shapes = readFileSync(`${SHARED}shapes.svg`, 'utf8');
  const files = new Map([
    ['/', ['text/html; charset=utf-8', html.replace('<!-- shapes.svg -->', shapes)]],
    ['/page.css', ['text/css', bundle('page.css')]],
    ['/icon.svg', ['image/svg+xml', readFileSync(`${SHARED}icon.svg`)]],
    ['/page.js', ['text/javascript', bundle('main.ts')]],
  ]);
  const server = createServer(async (request, response) => {
    const answer = (status, type = 'text/plain', body = '') => {
      response.writeHead(status, { ...SAFETY, 'content-type': type }).end(body);
    };
    const { method, url, headers } = request;
    const file = method === 'GET' && files.get(url);
    // A name that somebody has pointed to this machine is not ours.
    if (headers.host !== new URL(origin).host) answer(421);
    else if (file) answer(200, ...file);
    else if (method === 'GET' && url.split('?')[0] === dashboard) {
      const served = await members.dashboard(origin + url);
      response.writeHead(served.status, served.headers).end(served.body);
    } else if (!isAllowed(headers)) answer(403);
    else answer(...command(method, url));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${server.address().port}`;
  members.page = { origin, ticket: token };

  const isAllowed = ({ authorization = '', origin: from = origin }) => {
    const [shown, wanted] = [Buffer.from(authorization), Buffer.from(`Bearer ${token}`)];
    return from === origin && shown.length === wanted.length && timingSafeEqual(shown, wanted);
  };

  let closing;
  const noteOpen = () => {
    clearTimeout(closing);
    closing = setTimeout(() => {
      closing = undefined;
      members.emit('changed');
    }, CLOSED_MS);
  };

  let visitors = 0;
  const command = (method, url) => {
    const [, what, name, verb] = url.split('/');
    const member = members.all.find((one) => one.name === name);
    if (method === 'POST' && url === '/visitors') {
      const gateways = members.all.flatMap(({ gateway }) => (gateway ? [gateway.url] : []));
      if (gateways.includes(undefined)) return [503]; // they are about to start
      const n = visitors++;
      // Visitors spread, each with the other gateway for bad times.
      const at = n % gateways.length;
      const roster = members.all.map(({ id, name, gateway }) => ({ id, name, gateway: gateway !== undefined }));
      const welcome = {
        name: VISITORS[n % VISITORS.length],
        colour: COLOURS[n % COLOURS.length],
        gateways: [...gateways.slice(at), ...gateways.slice(0, at)],
        members: roster,
        dashboard,
      };
      return [200, 'application/json', JSON.stringify(welcome)];
    }
    if (method === 'POST' && url === '/running') {
      noteOpen();
      const names = members.all.flatMap(({ name, phase }) => (phase === 'stopped' ? [] : name));
      return [200, 'application/json', JSON.stringify(names)];
    }
    if (method !== 'POST' || what !== 'members' || !member) return [404];
    if (verb === 'kill') {
      if (member.phase === 'stopped') return [409];
      members.kill(member);
      return [204];
    }
    if (verb === 'start') {
      if (member.phase !== 'stopped') return [409];
      members.start(member);
      return [204];
    }
    return [404];
  };

  return {
    url: `${origin}/#${token}`,
    dashboardUrl: origin + dashboard,
    isOpen: () => closing !== undefined,
    close() {
      clearTimeout(closing);
      server.close();
      server.closeAllConnections();
    },
  };
}

/** The page's code with the isogossip for browsers, as any bundler would make it; some 100 ms. */
function bundle(file) {
  const { outputFiles } = buildSync({
    entryPoints: [`${FOLDER}${file}`],
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    write: false,
    logLevel: 'error',
  });
  return outputFiles[0].contents;
}
