/** The plug-in that lets peers of the Go library github.com/paularlott/gossip join the cluster. */

import { type Kinds, readOptions } from './base/read-options.js';
import { GoExchanges } from './cluster/framing/go-exchanges.js';
import type { V1Plugin } from './cluster/options.js';
import { createV1Rules } from './protocol/go/rules.js';
import { decodeV1Frame, encodeV1Frame } from './wire/v1/frame.js';

/** Options of {@link gossipV1}. */
export interface GossipV1Options {
  /**
   * Set to `false` if the Go peers use TCP only (`ForceReliableTransport`, or a `ListenFunc`). Then
   * nothing is sent to them over UDP. Default `true`: messages to a Go peer go over TCP until a UDP
   * packet has arrived from it.
   */
  datagrams?: boolean;
}

const KINDS: Kinds<GossipV1Options> = { datagrams: 'flag' };

/**
 * Adds support for the Go library's wire format: `createCluster({ v1: gossipV1() })`.
 *
 * Use the same codec, cipher and compressor as the Go peers:
 * - `msgpack()` for their shamaton and vmihailenco codecs, `msgpackRaw()` for hashicorp's, or `json()`;
 * - `aesGcm()` if they encrypt;
 * - `snappy()` if they compress. Packets to a Go peer are compressed only after it has sent a
 *   compressed packet itself.
 * @throws GossipError `ERR_OPTION` for an invalid option.
 * @example
 * ```ts
 * import { gossipV1 } from 'isogossip/v1';
 *
 * const member = await createCluster({ transport, v1: gossipV1() });
 * ```
 */
export function gossipV1(options: GossipV1Options = {}): V1Plugin {
  const { datagrams } = readOptions(options, KINDS);
  return {
    wire: { encode: encodeV1Frame, decode: decodeV1Frame },
    exchanges: (link) => new GoExchanges(link),
    rules: (core) => createV1Rules(core, datagrams),
  };
}
