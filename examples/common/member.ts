// Shared setup. The settings match the Go library's examples, so that both can join one cluster.
import { parseArgs } from 'node:util';
import { type Cluster, type ClusterOptions, createCluster } from 'isogossip';
import { aesGcm } from 'isogossip/cipher/aes-gcm';
import { snappy } from 'isogossip/compressor/snappy';
import { httpTransport } from 'isogossip/transport/http';
import { httpListener } from 'isogossip/transport/http-listener';
import { socketTransport } from 'isogossip/transport/socket';
import { gossipV1 } from 'isogossip/v1';

const text = { type: 'string' } as const;
const { values: args } = parseArgs({
  options: { port: text, 'web-port': text, peers: text, 'node-id': text, tags: text },
});

const listOf = (list: string | undefined) => list?.split(',').filter(Boolean) ?? [];

/** The addresses from `--peers`. They may include this member's own address. */
export const peers: readonly string[] = listOf(args.peers);

/** Starts a member with the command-line options, and prints its id and address. */
export async function start(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const { port = '0', 'web-port': webPort, 'node-id': id } = args;
  const cluster = await createCluster({
    transport: webPort
      ? httpTransport({ listen: httpListener({ bind: `127.0.0.1:${webPort}` }), bearerToken: 'my-secret-token' })
      : socketTransport({ bind: `127.0.0.1:${port}` }),
    v1: gossipV1(),
    cipher: aesGcm([new TextEncoder().encode('1234567890123456')]),
    compressor: snappy(),
    applicationVersion: '0.0.1',
    tags: listOf(args.tags),
    join: peers, // retried until a peer responds
    ...(id && { id }),
    ...options,
  });
  console.log(`I am ${cluster.id} at ${cluster.address}`);
  return cluster;
}
