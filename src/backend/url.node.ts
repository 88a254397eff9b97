/**
 * Reads a backend's URL. `new URL` does not suit: it splits a password at `/`, `?` or `#`, and its errors contain their
 * input. No error here repeats a part of the URL that could be a password.
 */

import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { GossipError } from '../base/errors.js';
import { unquote } from '../base/read-options.js';

/** The address and credentials of a Postgres or Redis server. Keep it in closures, where inspection does not reach. */
export interface ServerUrl {
  readonly kind: 'postgres' | 'redis';
  readonly label: string;
  /** A name, an IP address without brackets, or the path of a Unix socket. */
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
  readonly database: string;
  /** Adapters ignore unknown parameters, which are meant for the application's own client. */
  readonly parameters: ReadonlyMap<string, string>;
  /** `require` verifies the server. Where a URL means otherwise by it, as one for Redis does, this is `no-verify`. */
  readonly sslmode: string;
  /**
   * Reads the certificate files again, because they may be replaced while the process runs.
   * @param isBound - channel binding will prove the server.
   */
  tls(isBound?: boolean): ConnectionOptions;
}

const SSL_MODES = ['disable', 'allow', 'prefer', 'no-verify', 'require', 'verify-ca', 'verify-full'];
const VARIABLE = /^(\$[{(]{0,2} ?[A-Za-z_][\w.]* ?[)}]{0,2}|%[A-Z_]{3,}%)([/\\]|$)/;
/**
 * Credentials that also read as a whole URL and the start of a comment, whose @ would send the password to another host.
 * `app:a #b` does not, because `a` is no port.
 */
const URL_AND_COMMENT = /^(.*@.*|(\[.*\]|[^:\s]+)(:\d+)?([/?].*)?)(\s+#|#.*(\s|:\/\/)|\s(;|\/\/)|;\s)/s;
const UNEXPANDED = 'contains a variable that was not expanded. Set it to the value itself, or set it in a shell';

const invalid = (source: string, text: string): GossipError => new GossipError('ERR_OPTION', `${source} ${text}`);

/** Text that is not valid percent-encoding is taken literally. */
function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Methods of the clients of `postgres` and `Bun.SQL`, which are functions, and of those of `pg` and Redis. */
const CLIENT_METHODS = ['unsafe', 'query', 'hget'];

/** @throws GossipError `ERR_OPTION` if a database's client is given in place of its URL. */
export function refuseClient(value: unknown, source: string): void {
  if (!CLIENT_METHODS.some((name) => typeof (value as Record<string, unknown> | undefined)?.[name] === 'function'))
    return;
  const fix = 'Pass its URL, such as process.env.DATABASE_URL, because a replica opens its own connections';
  throw invalid(source, `is a database client. ${fix}`);
}

/** Returns the kind of backend that a value names. @throws GossipError `ERR_OPTION` */
export function schemeOf(value: unknown, source: string): 'postgres' | 'redis' | 'file' {
  refuseClient(value, source);
  const text = typeof value === 'string' ? unquote(value) : '';
  if (/^postgres(ql)?:\/\//i.test(text)) return 'postgres';
  if (/^(redis|valkey)s?:\/\//i.test(text)) return 'redis';
  if (/^file:/i.test(text)) return 'file';
  if (VARIABLE.test(text)) throw invalid(source, UNEXPANDED);
  const forms = 'postgres://HOST/DATABASE, redis://HOST, rediss://HOST or file:DIRECTORY';
  const hint = /^(https?|prisma(\+postgres)?):/i.test(text) ? ". Use the provider's TCP URL, not its HTTP API" : '';
  throw invalid(source, `must be a string of the form ${forms}${hint}`);
}

/** Returns the absolute path of a `file:` URL. @throws GossipError `ERR_OPTION` */
export function readDirectory(value: string, source: string): string {
  let path = unquote(value).slice('file:'.length).trim();
  if (path.startsWith('//')) {
    path = decode(path.slice(2).replace(/^localhost(?=\/)/i, '')).replace(/^\/(?=[a-z]:[/\\])/i, '');
    if (!/^([/.~$]|[a-z]:|$)/i.test(path)) {
      throw invalid(source, 'names a host after file://. Write file:relative/path or file:///absolute/path');
    }
  }
  if (path === '') throw invalid(source, 'needs a directory after file:, such as file:.isogossip');
  if (VARIABLE.test(path)) throw invalid(source, UNEXPANDED);
  if (/^[a-z]:[/\\]/i.test(path) && process.platform !== 'win32') {
    throw invalid(source, 'is a Windows path. Name a directory of this system, such as file:.isogossip');
  }
  return resolve(path.replace(/^~(?=[/\\]|$)/, () => homedir()));
}

/** Parses the URL of a server of one kind. @throws GossipError `ERR_OPTION` */
export function readServerUrl(value: string, source: string, kind: 'postgres' | 'redis'): ServerUrl {
  if (schemeOf(value, source) !== kind) throw invalid(source, `must start with ${kind}://`);
  // The credentials end at the last @, so a password needs no escapes.
  const [, scheme = '', credentials = '', server = '', path = '', query = ''] =
    /^(\w+):\/\/(?:(.*)@)?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(unquote(value)) ?? [];
  if (URL_AND_COMMENT.test(credentials)) {
    const fix = 'Move a comment to a line of its own, and in a password write a space as %20 and # as %23';
    throw invalid(source, `is ambiguous, because it has an @ after what may be a comment. ${fix}`);
  }
  if (/\?[\w.-]+=/.test(credentials)) {
    throw invalid(source, 'is ambiguous. Write ? in a password as %3F, and @ in a parameter as %40');
  }
  const parameters = new Map<string, string>();
  for (const [, name = '', text = ''] of query.matchAll(/([^&=]+)=([^&]*)/g)) {
    parameters.set(name.trim().toLowerCase(), decode(text.trim()));
  }

  const [, bracketed, plain = '', portText] = /^(?:\[([\w:.%]+)\]|([^:]*))(?::(\d*))?$/.exec(server.trim()) ?? [];
  const host = parameters.get('host') || decode(bracketed ?? plain);
  const port = Number(parameters.get('port') || portText || (kind === 'postgres' ? 5432 : 6379));
  if (server.includes('$')) throw invalid(source, UNEXPANDED);
  if (!/^(\/.*|[\p{L}\w.:%-]+)$/u.test(host) || !Number.isInteger(port) || port < 1 || port > 65_535) {
    const form = `USER:PASSWORD@HOST:PORT after ${kind}://`;
    const fix = 'Put an IPv6 address in brackets. If a shell or .env file cut the URL short, quote it';
    throw invalid(source, `needs exactly one host and a valid port, as in ${form}. ${fix}`);
  }

  // As in redis-cli, a single word before the @ is the password.
  const pair = kind === 'redis' && !credentials.includes(':') ? `:${credentials}` : credentials;
  const [user = '', ...password] = pair.split(':');
  const database = parameters.get(kind === 'redis' ? 'db' : 'dbname') ?? decode(path.replace(/\/$/, '').trim());
  if (kind === 'redis' && !/^\d*$/.test(database)) {
    throw invalid(source, 'must have a database number or nothing after the host, as in redis://HOST:6379/0');
  }
  // An `&` in place of the `?` would put the parameters, and perhaps a password, into the label.
  if (database.includes('=')) throw invalid(source, 'needs a ? between the database and its parameters');
  if (kind === 'postgres' && !/^[\w-]{1,63}$/.test(parameters.get('schema') || 'public')) {
    throw invalid(source, 'has a schema with characters other than letters, digits, _ and -. Choose another schema');
  }
  if (kind === 'postgres') refuseRequireAuth(parameters, source);

  const name = kind === 'redis' ? scheme.toLowerCase() : kind;
  const sslmode = readSslMode(name.replace('valkey', 'redis'), parameters, source);
  const tls = (isBound = false) => tlsOptions(sslmode, isBound, parameters, source);
  tls();
  const shown = host.startsWith('/') ? encodeURIComponent(host) : host.includes(':') ? `[${host}]` : host;
  return {
    kind,
    label: `${name}://${shown}:${port}${database && `/${database}`}`,
    host,
    port,
    user: parameters.get('user') ?? parameters.get('username') ?? decode(user),
    password: parameters.get('password') ?? decode(password.join(':')),
    database,
    parameters,
    sslmode: host.startsWith('/') ? 'disable' : sslmode,
    tls,
  };
}

/** `pg` logs in as the server asks it to, so it would send a password that this setting is meant to protect. */
function refuseRequireAuth(parameters: ReadonlyMap<string, string>, source: string): void {
  let methods = parameters.get('require_auth');
  const [where, fix] =
    methods === undefined ? ['is used with PGREQUIREAUTH', 'Unset it'] : ['has require_auth', 'Remove it'];
  try {
    methods ??= process.env.PGREQUIREAUTH;
  } catch {
    // Deno's `--allow-env=LIST` omits it.
  }
  if (!methods) return;
  const instead = 'add channel_binding=require or sslmode=verify-full to the URL';
  throw invalid(source, `${where}, which a replica cannot enforce. ${fix}, and ${instead}`);
}

function readSslMode(scheme: string, parameters: ReadonlyMap<string, string>, source: string): string {
  let mode = scheme === 'postgres' ? process.env.PGSSLMODE || 'prefer' : scheme === 'redis' ? 'disable' : 'verify-full';
  // `ssl`, `no-verify`, `uselibpqcompat` and `sslaccept` are the spellings of pg, postgres and Prisma.
  const ssl = (parameters.get('ssl') ?? '').replace(/^(true|1)$/i, 'true');
  if (scheme === 'postgres' && /^(true|no-verify|require|verify-full)$/i.test(ssl))
    mode = ssl.replace('true', 'require');
  if (scheme === 'redis' && ssl === 'true') mode = 'verify-full';
  if (parameters.get('sslrootcert') === 'system') mode = 'verify-full';
  mode = (parameters.get('sslmode') || mode).toLowerCase();
  const optsOut = parameters.get('uselibpqcompat') === 'true' || parameters.get('sslaccept') === 'accept_invalid_certs';
  if (mode === 'require' && (scheme !== 'postgres' || optsOut)) mode = 'no-verify';
  if (parameters.get('sslaccept') === 'strict' && mode !== 'disable') mode = 'verify-full';

  // Redis cannot negotiate TLS.
  const modes = scheme === 'postgres' ? SSL_MODES : [...(scheme === 'redis' ? ['disable'] : []), ...SSL_MODES.slice(3)];
  if (!modes.includes(mode)) throw invalid(source, `has an invalid sslmode. Use one of ${modes.join(', ')}`);
  if (mode === 'verify-ca' && (parameters.get('sslrootcert') || 'system') === 'system') {
    throw invalid(source, 'has sslmode=verify-ca, which needs sslrootcert=FILE. For a public CA, use verify-full');
  }
  return mode;
}

/**
 * As in libpq, a root certificate turns verification on, and then only `verify-full` checks the host's name. Without
 * one, `require` verifies as `verify-full` does, as in `pg` 8.
 */
function tlsOptions(
  mode: string,
  isBound: boolean,
  parameters: ReadonlyMap<string, string>,
  source: string,
): ConnectionOptions {
  const read = (name: string): string | undefined => {
    const path = parameters.get(name);
    try {
      return path && path !== 'system' && mode !== 'disable' ? readFileSync(path, 'utf8') : undefined;
    } catch (error) {
      throw invalid(source, `has an ${name} that cannot be read (${(error as { code?: string }).code}): ${path}`);
    }
  };
  const ca = read('sslrootcert');
  const key = read('sslkey');
  const checksName = mode === 'verify-full' || (mode === 'require' && ca === undefined && !isBound);
  return {
    rejectUnauthorized: checksName || ca !== undefined,
    ...(ca !== undefined && { ca }),
    ...(key !== undefined && { key, cert: read('sslcert') }),
    ...(!checksName && { checkServerIdentity: () => undefined }),
  };
}
