/** A backend whose URL comes from the application's function, so that its credentials can change. */
import { errorMessage, GossipError } from '../base/errors.js';
import type { Backend, BackendUrlProvider } from './backend.js';
import { readServerUrl, refuseClient, type ServerUrl, schemeOf } from './url.node.js';

/** The parts of a URL that must not change, without differences in spelling. */
function fixedParts({ kind, host, port, database, user, parameters, sslmode }: ServerUrl): Record<string, unknown> {
  return {
    // Some providers select the server with `options`.
    server: `${kind} ${host.toLowerCase()} ${port} ${parameters.get('options') ?? ''}`,
    // In Postgres, the default database has the user's name.
    database: kind === 'redis' ? Number(database) : database || process.env.PGDATABASE || user,
    schema: parameters.get('schema') || 'public',
    sslmode,
  };
}

/**
 * @internal Calls `provide` on each connect, which rejects if the function fails or its URL is refused.
 * @param only - the kind of URL that `create` accepts. Default: both.
 * @throws GossipError `ERR_OPTION` if the function is a database's client.
 */
export function rotatingBackend(
  provide: BackendUrlProvider,
  create: (url: ServerUrl) => Backend | Promise<Backend>,
  only?: ServerUrl['kind'],
): Backend {
  refuseClient(provide, 'the backend');
  const source = 'the URL from its function';
  let first: ServerUrl | undefined;

  async function nextUrl(): Promise<ServerUrl> {
    let text: string;
    try {
      text = (await provide()) ?? '';
    } catch (error) {
      // The message may quote the URL, whose password may contain spaces.
      throw new GossipError(
        'ERR_UNREACHABLE',
        `its function failed: ${errorMessage(error).replace(/:\/\/.*/s, '://…')}`,
      );
    }
    const kind = only ?? schemeOf(text, source);
    if (kind === 'file') throw new GossipError('ERR_OPTION', `${source} is a directory. Pass file: as a string`);
    const url = readServerUrl(text, source, kind);
    first ??= url;
    const [before, now] = [fixedParts(first), fixedParts(url)];
    const changed = Object.keys(now).find((part) => now[part] !== before[part]);
    if (!changed) return url;
    const fix = 'Only the credentials may change while the process runs';
    throw new GossipError('ERR_OPTION', `${source} has another ${changed} than the first one. ${fix}`);
  }

  return {
    get label() {
      return first?.label ?? '(no URL yet)';
    },
    hasRelay: true,
    provide,
    connect: async (options) => (await create(await nextUrl())).connect(options),
  };
}
