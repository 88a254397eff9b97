/** Test sites on loopback, whose servers can also take WebSockets, and the browsers that visit them. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import type { Browser, Page } from 'playwright';
import { requireFrom } from '../../../tools/packages.mjs';
import type { Agent } from './agent.js';

const { chromium, firefox }: typeof import('playwright') = (await requireFrom('playwright'))('playwright');

declare global {
  var agent: Agent;
}

/** Resolves the main entry to the browser's, so that pages can share code with other runtimes. */
const asInPages: Plugin = {
  name: 'as in pages',
  setup({ onResolve }) {
    const browser = fileURLToPath(new URL('../../../src/index.browser.ts', import.meta.url));
    onResolve({ filter: /\/src\/index\.js$/ }, () => ({ path: browser }));
  },
};

/** Resolves `isogossip` and its subpaths to a built package, or to today's source. */
function byPackageName(folder: string | undefined): Plugin {
  type Entry = string | { browser?: Entry; default: Entry };
  const fileOf = (entry: Entry): string => (typeof entry === 'string' ? entry : fileOf(entry.browser ?? entry.default));
  const root = folder ?? fileURLToPath(new URL('../../../', import.meta.url));
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  return {
    name: 'by package name',
    setup({ onResolve }) {
      onResolve({ filter: /^isogossip(\/|$)/ }, ({ path }) => {
        const file = fileOf(exports[path.replace('isogossip', '.')]);
        return { path: join(root, folder ? file : file.replace(/dist(.*)\.js$/, 'src$1.ts')) };
      });
    },
  };
}

/** A name that both browsers resolve to loopback. Unlike `localhost`, it is not a secure context. */
export const INSECURE_HOST = 'insecure.test';

/** Debian's Chromium, and the flags that keep it off the network. */
export const CHROMIUM = '/usr/bin/chromium';
export const CHROMIUM_ARGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--no-proxy-server',
  `--host-resolver-rules=MAP ${INSECURE_HOST} 127.0.0.1 , MAP * ~NOTFOUND , EXCLUDE 127.0.0.1 , EXCLUDE localhost`,
];

/** Debian's browsers, kept off the network. Firefox takes preferences. */
export const browsers: Record<'chromium' | 'firefox', (preferences?: Record<string, number>) => Promise<Browser>> = {
  chromium: () =>
    chromium.launch({
      executablePath: CHROMIUM,
      args: CHROMIUM_ARGS,
    }),
  firefox: (preferences) =>
    firefox.launch({
      channel: 'moz-firefox',
      executablePath: '/usr/bin/firefox-esr',
      env: { ...process.env, MOZ_REMOTE_SETTINGS_DEVTOOLS: '1' } as Record<string, string>,
      firefoxUserPrefs: {
        'services.settings.server': 'data:,#remote-settings-dummy/v1',
        'network.dns.localDomains': INSECURE_HOST,
        'network.proxy.type': 0,
        ...preferences,
      },
    }),
};

interface Site {
  server: Server;
  url: string;
  close(): void;
}

/** A site that serves the agent to pages and workers. */
export function openSite(): Promise<Site> {
  return serve(
    new URL('agent.ts', import.meta.url),
    'iife',
    '<!doctype html><title>tab</title><script src="/agent.js"></script>',
  );
}

/**
 * A site with one page.
 * @param body - extra HTML before `#state`, where the page shows its state.
 * @param release - from `packageOf`: the release that the page gets when it imports `isogossip` by name.
 */
export function openPageSite(module: URL, body = '', release?: string): Promise<Site> {
  const html = `<!doctype html><title>page</title><script type="module" src="/page.js"></script>${body}
    <div role="status" id="state">not yet</div>`;
  return serve(module, 'esm', html, release);
}

async function serve(program: URL, format: 'iife' | 'esm', html: string, release?: string): Promise<Site> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(program)],
    bundle: true,
    format,
    platform: 'browser',
    target: 'es2022',
    write: false,
    plugins: [asInPages, byPackageName(release)],
  });
  const script = outputFiles[0]?.text ?? '';
  const server = createServer(({ url }, response) => {
    const wanted = url?.endsWith('.js');
    response.setHeader('content-type', wanted ? 'text/javascript' : 'text/html; charset=utf-8');
    response.end(wanted ? script : html);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return {
    server,
    url: `http://127.0.0.1:${port}/`,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}

/** Calls a command of a page's agent. */
export const ask = <A extends unknown[], R>(page: Page, name: keyof Agent, ...args: A): Promise<R> =>
  page.evaluate(([name, args]) => (globalThis.agent[name] as (...args: unknown[]) => unknown)(...args), [
    name,
    args,
  ] as const) as Promise<R>;
