/** Connects the operator's commands to a cluster. They open no port, so they work inside a running pod. */
import type { Transport } from '../index.js';
import { connectAdmin, type Operator, TIMEOUT_MS } from '../modules/admin/admin.js';
import { type Environment, readSeeds, readVariable, VARIABLES } from '../server/environment.node.js';
import { isWebSocketUrl } from '../server/members-path.js';
import { httpTransport } from '../transport/http/http.node.js';
import { systemResolver } from '../transport/resolver.node.js';
import { socketTransport } from '../transport/socket/socket.node.js';
import { webSocketTransport } from '../transport/websocket/websocket.js';
import { bad, integer, OPTIONS, type Option, oneOf } from './args.js';
import { CIPHERS } from './cluster-options.js';
import { readKeys } from './keys.js';
import { completeUrls, isGateway } from './web-addresses.js';

export const CONNECTION_OPTIONS = {
  join: {
    ...OPTIONS.join,
    help: `address of any member; repeatable (default: ${VARIABLES.join}, or the members at ${VARIABLES.backend})`,
  },
  key: { ...OPTIONS.key, help: `the cluster key; repeatable (default: ${VARIABLES.key})` },
  'key-file': { ...OPTIONS['key-file'], help: `file with one key per line (default: ${VARIABLES.keyFile})` },
  cipher: OPTIONS.cipher,
  'cluster-name': { ...OPTIONS['cluster-name'], help: `refuse other clusters (default: ${VARIABLES.clusterName})` },
  'default-port': { ...OPTIONS['default-port'], help: 'port for addresses without one' },
  path: { ...OPTIONS.path, help: 'URL path for http addresses without one (default /gossip)' },
  bearer: { ...OPTIONS.bearer, help: 'bearer token for http addresses' },
  timeout: { type: 'string', value: 'MS', help: `how long to wait for a member (default ${TIMEOUT_MS})` },
} as const satisfies Record<string, Option>;

/** Accepted without effect, so that the connection options of `isogossip member` can be reused. */
export const MEMBER_ONLY_OPTIONS = {
  transport: OPTIONS.transport,
  'tcp-only': OPTIONS['tcp-only'],
  'allow-unencrypted': OPTIONS['allow-unencrypted'],
  codec: OPTIONS.codec,
  compressor: OPTIONS.compressor,
};

export type ConnectionValues = { join?: string[]; key?: string[] } & {
  [Name in Exclude<keyof typeof CONNECTION_OPTIONS, 'join' | 'key'>]?: string;
};

/** @throws GossipError `ERR_OPTION`, `ERR_KEY`, `ERR_ADDRESS` */
export async function connect(
  values: ConnectionValues,
  environment: Environment,
  warn = (_message: string) => {},
): Promise<Operator> {
  const join = readSeeds(values.join ?? readVariable(environment, 'join'));
  const backend = join.length === 0 ? readVariable(environment, 'backend') : undefined;
  if (join.length === 0 && !backend)
    throw bad(`pass --join HOST:PORT with the address of any member, or set ${VARIABLES.join} or ${VARIABLES.backend}`);
  const name = oneOf('cipher', values.cipher, ['aes-gcm', 'secretbox'] as const) ?? 'aes-gcm';
  const { keys } = readKeys(name, values, environment);
  const createCipher = await CIPHERS[name]();
  const timeoutMs = integer('timeout', values.timeout);
  if (timeoutMs === 0) throw bad('--timeout must be at least 1');
  const path = values.path ?? '/gossip';
  const clusterName = values['cluster-name'] ?? readVariable(environment, 'clusterName');
  const direct = (address: string) => transportFor([address], values, environment);
  const found =
    backend &&
    (await (
      await import('../backend/operator.node.js')
    ).findMembers(backend, VARIABLES.backend, clusterName ?? '', direct));
  const transport = found ? found.transport : transportFor(join, values, environment);
  const complete = found ? found.join : await completeUrls(join, transport, timeoutMs ?? TIMEOUT_MS);
  return connectAdmin({
    transport,
    hasToken: values.bearer !== undefined,
    warn,
    isGateway,
    join: complete.map((one) => one.replace(/^((?:srv\+)?https?:\/\/[^/]+)\/?$/i, (_, origin) => origin + path)),
    ciphers: keys.map((key) => createCipher([key, ...keys])),
    clusterName,
    timeoutMs,
  });
}

function transportFor(join: readonly string[], values: ConnectionValues, environment: Environment): Transport {
  const resolver = systemResolver();
  // These transports require an address of their own. Nobody connects to it.
  const own = 'admin.invalid';
  const [first = ''] = join;
  if (isWebSocketUrl(first)) return webSocketTransport({ advertise: `ws://${own}`, resolver });
  if (first.includes('://')) return httpTransport({ advertise: `http://${own}`, bearerToken: values.bearer });
  // A member completes addresses with its own port, so the same ISOGOSSIP_JOIN must work beside it.
  const ownPort = (['advertise', 'bind'] as const)
    .map((setting) => /(?:^|:)([1-9]\d*)$/.exec(readVariable(environment, setting) ?? '')?.[1])
    .find(Boolean);
  const portless = join.find((address) => !/^srv\+|:\d+$/i.test(address));
  if (portless && /^\d+$/.test(portless)) throw bad(`${portless} has no host; write HOST:${portless}`);
  const defaultPort = integer('default-port', values['default-port'] ?? (portless && ownPort));
  if (portless && defaultPort === undefined) throw bad(`${portless} has no port; write ${portless}:PORT`);
  return socketTransport({
    bind: '127.0.0.1:0',
    defaultPort,
    listen: async () => ({ port: 1, close: async () => {} }),
  });
}
