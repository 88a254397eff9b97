/**
 * Reads the command line with Node's `parseArgs`. The table of options also makes the help text. Only key files are
 * opened here. Every mistake is reported in one line, before anything starts.
 */
import { parseArgs } from 'node:util';
import { hidePassword } from '../base/read-options.js';
import { GossipError, type Preset } from '../index.js';
import { type Environment, readSeeds, readVariable, VARIABLES } from '../server/environment.node.js';
import { readKeys } from './keys.js';
import { fromJson, parseJson } from './values.js';
import { versionRange } from './version-range.js';

export interface Option {
  type: 'string' | 'boolean';
  multiple?: boolean;
  short?: string;
  /** The placeholder of the value in the help text. */
  value?: string;
  help: string;
}

export const OPTIONS = {
  bind: {
    type: 'string',
    value: 'HOST:PORT',
    help: 'address to listen on; port 0 picks a free port (default 127.0.0.1:0)',
  },
  advertise: { type: 'string', value: 'ADDR', help: 'address that peers connect to (default: the bound address)' },
  join: {
    type: 'string',
    multiple: true,
    value: 'ADDR',
    help: 'member to join: host[:port], srv+name or a URL; repeatable',
  },
  'default-port': {
    type: 'string',
    value: 'PORT',
    help: "port for addresses without one (default: this member's port)",
  },
  id: { type: 'string', value: 'UUID', help: 'member id (default: a new UUIDv7)' },
  'cluster-name': { type: 'string', value: 'NAME', help: 'reject members that have a different cluster name, or none' },
  'accept-unnamed': { type: 'boolean', help: 'with --cluster-name: also accept members without a cluster name' },
  transport: { type: 'string', value: 'socket|http|ws', help: 'UDP and TCP (default), HTTP, or WebSocket' },
  'tcp-only': { type: 'boolean', help: 'open no UDP socket and send everything over TCP' },
  path: { type: 'string', value: 'PATH', help: 'URL path for the http and ws transports (default /gossip)' },
  gateway: {
    type: 'string',
    value: 'HOST:PORT',
    help: 'also accept leaves (such as browser tabs) over WebSocket here',
  },
  expose: {
    type: 'string',
    multiple: true,
    value: 'TYPE',
    help: 'with --gateway: a message or request type for leaves; repeatable',
  },
  'expose-all': { type: 'boolean', help: 'with --gateway: let leaves do everything that a server can' },
  'allow-anonymous': { type: 'boolean', help: 'with --gateway: admit everybody who can reach it' },
  codec: { type: 'string', value: 'NAME', help: 'msgpack (default), msgpack-raw or json' },
  cipher: { type: 'string', value: 'NAME', help: 'aes-gcm (default when a key is given) or secretbox' },
  key: {
    type: 'string',
    multiple: true,
    value: 'HEX',
    help: 'encryption key; repeatable: the first key encrypts, all keys decrypt',
  },
  'key-file': {
    type: 'string',
    value: 'FILE',
    help: 'file with one key per line, reloaded on change',
  },
  'allow-unencrypted': { type: 'boolean', help: 'listen beyond loopback without a key; anyone can then join' },
  compressor: { type: 'string', value: 'NAME', help: 'snappy or deflate (default: no compression)' },
  'compress-min': {
    type: 'string',
    value: 'BYTES',
    help: 'compress only payloads of at least this size (default 256)',
  },
  bearer: { type: 'string', value: 'TOKEN', help: 'bearer token that the http transport sends and requires' },
  tag: {
    type: 'string',
    multiple: true,
    value: 'T',
    help: 'tag that broadcasts can target; repeatable, or a list with commas',
  },
  meta: {
    type: 'string',
    multiple: true,
    value: 'KEY=VALUE',
    help: 'metadata; VALUE is JSON or a string (1.10 is a string); repeatable',
  },
  'app-version': { type: 'string', value: 'V', help: 'application version, visible to other members' },
  'accept-app-version': {
    type: 'string',
    value: 'RANGE',
    help: 'versions that may join: 1.2.3, ^1.2.0, ~1.2, 1.x, ">=1.0 <2" or *',
  },
  preset: { type: 'string', value: 'NAME', help: 'timing preset: local, lan (default) or wan' },
  echo: {
    type: 'string',
    multiple: true,
    value: 'TYPE',
    help: 'respond to requests of this type with the request data; repeatable',
  },
  'allow-admin-without-key': { type: 'boolean', help: 'accept the commands forget and recover without a key' },
  json: { type: 'boolean', help: 'write events to stdout and read commands from stdin, as JSON lines' },
  help: { type: 'boolean', short: 'h', help: 'print this help' },
  version: { type: 'boolean', help: 'print the isogossip version' },
} as const satisfies Record<string, Option>;

/** The options of `isogossip member`. Options that were not given are missing. */
export interface MemberArgs {
  bind: string;
  advertise?: string;
  join: string[];
  defaultPort?: number;
  tcpOnly?: boolean;
  id?: string;
  clusterName?: string;
  acceptUnnamed?: boolean;
  allowAdminWithoutKey?: boolean;
  allowUnencrypted?: boolean;
  transport: 'socket' | 'http' | 'ws';
  path: string;
  gateway?: string;
  exposedTypes?: (number | string)[] | '*';
  codec: 'msgpack' | 'msgpack-raw' | 'json';
  cipher?: 'aes-gcm' | 'secretbox';
  keys: Uint8Array[];
  /** The path of a file with keys. */
  keyFile?: string;
  compressor?: 'snappy' | 'deflate';
  compressBytesMin?: number;
  bearerToken?: string;
  tags: string[];
  metadata: Record<string, unknown>;
  applicationVersion?: string;
  acceptRange?: string;
  preset?: Preset;
  echoTypes: (number | string)[];
  json: boolean;
}

/**
 * Reads the command line.
 * @param environment - the `ISOGOSSIP_*` variables, which options override.
 * @returns the options of a member, or a text to print.
 * @throws GossipError `ERR_OPTION` or `ERR_KEY`, with a message of one line.
 */
export function readArgs(argv: readonly string[], environment: Environment = {}): MemberArgs | 'help' | 'version' {
  const { values, positionals } = parse(argv, OPTIONS);
  if (values.help) return 'help';
  if (values.version) return 'version';
  const [command, ...rest] = positionals;
  if (command === undefined) throw bad('no command: try "isogossip member", or "isogossip --help"');
  if (command !== 'member') {
    const why = command === argv[0] ? `unknown command "${command}"` : 'the command must come before its options';
    throw bad(`${why}; see isogossip --help`);
  }
  if (rest.length > 0) throw bad(`unexpected "${rest.join(' ')}" after "member"`);
  for (const name of ['bind', 'advertise', 'gateway', 'id', 'path', 'bearer', 'key-file'] as const) {
    if (values[name]?.trim() === '') throw bad(`--${name} is empty; leave it out or give it a value`);
  }

  const transport = oneOf('transport', values.transport, ['socket', 'http', 'ws'] as const) ?? 'socket';
  const cipher = oneOf('cipher', values.cipher, ['aes-gcm', 'secretbox'] as const);
  const compressor = oneOf('compressor', values.compressor, ['snappy', 'deflate'] as const);
  const { keys, file: keyFile } = readKeys(cipher ?? 'aes-gcm', values, environment);
  const advertise = values.advertise ?? readVariable(environment, 'advertise');
  const clusterName = values['cluster-name'] ?? readVariable(environment, 'clusterName');
  if (cipher && keys.length === 0) throw bad(`--cipher needs --key HEX, --key-file FILE or ${VARIABLES.key}`);
  if (!compressor && values['compress-min'] !== undefined) throw bad('--compress-min needs --compressor');
  const exposedTypes = readGatewayFlags(values);
  if (values['accept-unnamed'] && !clusterName) throw bad('--accept-unnamed needs --cluster-name');
  if (transport !== 'http' && values.bearer !== undefined) throw bad('--bearer needs --transport http');
  if (transport === 'socket' && values.path !== undefined) throw bad('--path needs --transport http or ws');
  for (const name of ['tcp-only', 'default-port'] as const) {
    if (transport !== 'socket' && values[name] !== undefined) throw bad(`--${name} needs --transport socket`);
  }
  const defaultPort = integer('default-port', values['default-port']);
  if (values['accept-app-version'] !== undefined) versionRange(values['accept-app-version']);
  const preset = oneOf('preset', values.preset, ['local', 'lan', 'wan'] as const);
  const compressBytesMin = integer('compress-min', values['compress-min']);
  return {
    bind: values.bind ?? readVariable(environment, 'bind') ?? '127.0.0.1:0',
    join: readSeeds(values.join ?? readVariable(environment, 'join')),
    transport,
    path: values.path ?? '/gossip',
    codec: oneOf('codec', values.codec, ['msgpack', 'msgpack-raw', 'json'] as const) ?? 'msgpack',
    keys,
    tags: listOf(values.tag),
    metadata: Object.fromEntries((values.meta ?? []).map(metadataEntry)),
    echoTypes: listOf(values.echo).map((text) => messageType('echo', text)),
    json: values.json ?? false,
    ...(advertise !== undefined && { advertise }),
    ...(defaultPort !== undefined && { defaultPort }),
    ...(values['tcp-only'] && { tcpOnly: true }),
    ...(values.id !== undefined && { id: values.id }),
    ...(clusterName !== undefined && { clusterName }),
    ...(values['accept-unnamed'] && { acceptUnnamed: true }),
    ...(values['allow-admin-without-key'] && { allowAdminWithoutKey: true }),
    ...(values['allow-unencrypted'] && { allowUnencrypted: true }),
    ...(values.gateway !== undefined && { gateway: values.gateway }),
    ...(exposedTypes && { exposedTypes }),
    ...(keys.length > 0 && { cipher: cipher ?? 'aes-gcm' }),
    ...(keyFile !== undefined && { keyFile }),
    ...(compressor && { compressor }),
    ...(compressBytesMin !== undefined && { compressBytesMin }),
    ...(values.bearer !== undefined && { bearerToken: values.bearer }),
    ...(values['app-version'] !== undefined && { applicationVersion: values['app-version'] }),
    ...(values['accept-app-version'] !== undefined && { acceptRange: values['accept-app-version'] }),
    ...(preset && { preset }),
  };
}

/** @returns what the gateway exposes, if there is one. @throws GossipError `ERR_OPTION` */
function readGatewayFlags(values: ReturnType<typeof parse<typeof OPTIONS>>['values']): MemberArgs['exposedTypes'] {
  if (values.gateway === undefined) {
    const flag = (['expose', 'expose-all', 'allow-anonymous'] as const).find((name) => values[name]);
    if (flag) throw bad(`--${flag} needs --gateway`);
    return undefined;
  }
  if (values.expose && values['expose-all']) throw bad('pass either --expose or --expose-all');
  const exposed = values.expose && listOf(values.expose);
  if (exposed?.includes('*')) throw bad('--expose has no wildcards; name each type, or pass --expose-all');
  const types = values['expose-all'] ? '*' : exposed?.map((text) => messageType('expose', text));
  const missing = [
    !values['allow-anonymous'] && '--allow-anonymous, because it has no login and admits everybody',
    !types && '--expose TYPE for each type that leaves may use, or --expose-all if you trust them like servers',
  ].filter(Boolean);
  if (missing.length > 0) throw bad(`--gateway needs ${missing.join('; and ')}`);
  return types;
}

/** The help text. */
export function helpText(): string {
  return [
    'isogossip member [options]     run one cluster member',
    '',
    ...optionLines(OPTIONS),
    '',
    'Options override the environment variables ISOGOSSIP_JOIN, ISOGOSSIP_BIND, ISOGOSSIP_ADVERTISE,',
    'ISOGOSSIP_CLUSTER_NAME, ISOGOSSIP_KEY and ISOGOSSIP_KEY_FILE.',
    '',
    'With --json, stdin takes one command per line, for example:',
    '  {"cmd":"broadcast","type":129,"data":"hello"}',
    'The other commands are send, request, meta, members, stats, join and leave.',
    'The member leaves gracefully on SIGTERM, on Ctrl-C and, with --json, when stdin ends.',
  ].join('\n');
}

/** The lines of a help text that list options. */
export function optionLines(options: Readonly<Record<string, Option>>): string[] {
  const rows = Object.entries(options).map(([name, { value, help, short }]): [string, string] => [
    `${short ? `-${short}, ` : ''}--${name}${value ? ` ${value}` : ''}`,
    help,
  ]);
  const width = Math.max(...rows.map(([left]) => left.length));
  return rows.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`);
}

/** Parses a command line. @throws GossipError `ERR_OPTION` */
export function parse<Options extends Readonly<Record<string, Option>>>(
  argv: readonly string[],
  options: Options,
): ReturnType<typeof parseArgs<{ options: Options; allowPositionals: true; strict: true }>> {
  try {
    return parseArgs({ args: [...argv], options, allowPositionals: true, strict: true });
  } catch (error) {
    // Node adds hints about quoting, which take three lines.
    const text = error instanceof Error ? error.message : String(error);
    throw bad(`${text.split(/\n|\. To /)[0]?.replace(/\.$/, '')}; see isogossip --help`);
  }
}

/** The library's option names in error messages, and the command's names for them. */
const NAMES_HERE = new Map(
  Object.entries({
    advertise: '--advertise',
    allowUnencrypted: '--allow-unencrypted',
    applicationVersion: '--app-version',
    bearerToken: '--bearer',
    bind: '--bind',
    cipher: '--key-file',
    clusterName: '--cluster-name',
    defaultPort: '--default-port',
    expose: '--expose',
    id: '--id',
    path: '--path',
    tags: '--tag',
  }),
);

/** Replaces the library's option names in an error message by those of the command. */
export function forShell(message: string): string {
  return message.replace(/(^(?:option )?|\bpass )(\w+)(?:: true\b)?/g, (all, before: string, name: string) => {
    const here = NAMES_HERE.get(name);
    return here ? `${before.replace('option ', '')}${here}` : all;
  });
}

/** The message may quote an argument, so keys and a URL's credentials are hidden. */
export function bad(message: string): GossipError {
  return new GossipError('ERR_OPTION', message.replace(/[^"]+/g, hidePassword).replace(/[\da-f]{32,}/gi, '***'));
}

/** The values of a repeatable option, each of which may be a list with commas. Empty ones stay, to be refused. */
export function listOf(values: readonly string[] = []): string[] {
  return values.flatMap((text) => text.split(',')).map((one) => one.trim());
}

export function oneOf<const T extends string>(
  name: string,
  value: string | undefined,
  choices: readonly T[],
): T | undefined {
  if (value === undefined) return undefined;
  const found = choices.find((choice) => choice === value);
  if (!found) throw bad(`--${name} must be one of ${choices.join(', ')}, not "${value}"`);
  return found;
}

export function integer(name: string, value: string | undefined): number | undefined {
  if (value === undefined) return undefined;
  if (!/^\d{1,9}$/.test(value)) throw bad(`--${name} must be a whole number, not "${value}"`);
  return Number(value);
}

function messageType(name: string, text: string): number | string {
  return /^\s*[a-z]/i.test(text) ? text : (integer(name, text) as number);
}

function metadataEntry(text: string): [string, unknown] {
  const at = text.indexOf('=');
  const [key, typed] = [text.slice(0, at).trim(), text.slice(at + 1).trim()];
  if (at < 0 || !key) throw bad(`--meta takes KEY=VALUE, not "${text}"`);
  const value = metadataValue(typed);
  if (value === typed && /[\s,;][\w.-]+\s*=/.test(typed)) {
    const fix = `repeat --meta for each, or write one value as a JSON string: '${key}=${JSON.stringify(typed)}'`;
    throw bad(`--meta ${text} looks like several entries; ${fix}`);
  }
  return [key, value];
}

/** A value is a number only if it prints as it was typed: 1.10 is a version, 8e12345 a commit, 007 an agent. */
function metadataValue(typed: string): unknown {
  let parsed: unknown;
  try {
    parsed = parseJson(typed);
  } catch {
    return typed;
  }
  if (!/^\s*-?\d/.test(typed)) return fromJson(parsed);
  const number = /^-?\d{16,19}$/.test(typed) ? fromJson(parsed) : parsed;
  return String(number) === typed ? number : typed;
}
