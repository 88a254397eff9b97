/**
 * Turns the options of the command line into a transport, codec, cipher and compressor. Large modules are loaded only
 * when an option needs them: the library of the WebSocket server took most of the command's start time.
 */
import { aesGcm } from '../cipher/aes-gcm.node.js';
import { json } from '../codec/json.js';
import { msgpack } from '../codec/msgpack.js';
import { msgpackRaw } from '../codec/msgpack-raw.js';
import { deflate } from '../compressor/deflate.js';
import { snappy } from '../compressor/snappy.js';
import type { GatewayOptions } from '../gateway/gateway.js';
import { type ClusterOptions, defineMessage, defineRequest, type Logger, type Transport } from '../index.js';
import { httpTransport } from '../transport/http/http.node.js';
import { httpListener } from '../transport/http/listener.node.js';
import { socketTransport } from '../transport/socket/socket.node.js';
import { webSocketTransport } from '../transport/websocket/websocket.node.js';
import { gossipV1 } from '../v1.js';
import type { MemberArgs } from './args.js';
import { versionRange } from './version-range.js';

const CODECS = { msgpack, 'msgpack-raw': msgpackRaw, json };
export const CIPHERS = {
  'aes-gcm': async () => aesGcm,
  secretbox: async () => (await import('../cipher/secretbox.js')).secretbox,
};
const webSockets = () => import('../transport/websocket/listener.node.js');
const COMPRESSORS = { snappy, deflate };

/**
 * The options for `createCluster`. The member always accepts Go peers.
 * @throws GossipError `ERR_OPTION`, `ERR_KEY`, `ERR_ADDRESS`: nothing was opened.
 */
export async function clusterOptions(args: MemberArgs, logger: Logger): Promise<ClusterOptions> {
  const { id, clusterName, acceptUnnamed, applicationVersion, acceptRange, preset, compressBytesMin } = args;
  return {
    transport: await transportOf(args),
    codec: CODECS[args.codec](),
    v1: gossipV1({ datagrams: !args.tcpOnly }),
    tags: args.tags,
    metadata: args.metadata,
    logger,
    keepsStores: false,
    ...(args.allowAdminWithoutKey && { allowAdminWithoutKey: true }),
    ...(args.allowUnencrypted && { allowUnencrypted: true }),
    ...(args.cipher && { cipher: (await CIPHERS[args.cipher]())(args.keys) }),
    ...(args.compressor && { compressor: COMPRESSORS[args.compressor]() }),
    ...(compressBytesMin !== undefined && { compressBytesMin }),
    ...(id !== undefined && { id }),
    ...(clusterName !== undefined && { clusterName }),
    ...(acceptUnnamed && { acceptUnnamed }),
    ...(applicationVersion !== undefined && { applicationVersion }),
    ...(acceptRange !== undefined && { acceptVersion: acceptVersion(acceptRange) }),
    ...(preset && { preset }),
  };
}

/**
 * The options for `createGateway`, if the command is to run a gateway.
 * @throws GossipError `ERR_ADDRESS`, `ERR_OPTION`: nothing was opened.
 */
export async function gatewayOptions({ gateway, exposedTypes }: MemberArgs): Promise<GatewayOptions | undefined> {
  if (gateway === undefined) return undefined;
  const entries = (type: number | string) => [
    { message: defineMessage(type), broadcast: true, direct: true },
    defineRequest(type),
  ];
  return {
    listen: (await webSockets()).webSocketListener({ bind: gateway }),
    // `readArgs` has required `--allow-anonymous`.
    authorize: () => true,
    expose: exposedTypes === '*' ? '*' : (exposedTypes ?? []).flatMap(entries),
  };
}

async function transportOf(args: MemberArgs): Promise<Transport> {
  const { transport, bind, advertise, path, bearerToken, tcpOnly, defaultPort } = args;
  const own = advertise === undefined ? {} : { advertise };
  if (transport === 'socket') return socketTransport({ bind, tcpOnly, defaultPort, ...own });
  if (transport === 'ws') {
    return webSocketTransport({ listen: (await webSockets()).webSocketListener({ bind, path }), ...own });
  }
  return httpTransport({
    path,
    listen: httpListener({ bind }),
    ...(bearerToken !== undefined && { bearerToken }),
    ...own,
  });
}

function acceptVersion(range: string): (version: string) => boolean | string {
  const accepts = versionRange(range);
  return (version) =>
    accepts(version) || `application version ${version || '(none)'} is outside the accepted range ${range}`;
}
