/**
 * Verifies the address that an incoming connection claims, since an unauthenticated peer can claim any. We first wait
 * for a frame that decrypts and comes from the member with that address. Because that frame could be a replay, we then
 * send a ping on this connection only, and the member must ack it there. Without a cipher, anyone who can reach this
 * member can pass both checks.
 */

import type { MemberId } from '../../base/member-id.js';
import { addressParts } from '../../protocol/addresses.js';
import type { Packet } from '../../protocol/input.js';
import type { AddressClaim, FrameSource } from '../../transport/transport.js';
import type { Cluster } from '../cluster.js';
import type { Framer } from '../framing/framer.js';

/** The ping that was sent on a connection, and the member that must ack it. */
interface Query {
  readonly seq: number;
  readonly of: MemberId;
}

/** Makes a member verify the address that each incoming connection claims. */
export function checkPeers(cluster: Cluster): void {
  const { core, options } = cluster.shell;
  const framer = cluster.shell.framer as Framer;
  const { cipher, transport, v1 } = options;
  if (v1 && cipher && transport.carriage('http://peer/') === 'native')
    cluster.logger.info('Go peers that connect over HTTP need a bearerToken: the cipher does not encrypt v1 over HTTP');
  const queries = new WeakMap<AddressClaim, Query>();

  const request = (packet: Packet & { dialect?: undefined }, address: string, claim: AddressClaim): void => {
    const { from } = packet;
    // A join and its reply carry the sender's own record.
    const member = 'record' in packet && packet.record.id === from ? packet.record : core.members.get(from);
    if (!member || from === core.self.id || !addressParts(member.address).includes(address)) return;
    const seq = crypto.getRandomValues(new Uint32Array(1))[0] as number;
    queries.set(claim, { seq, of: from });
    claim.ask(framer.encode({ type: 'ping', seq, from: core.self.id, news: [] }, false));
  };

  /** @returns true if the packet is the ack of our ping, which the core does not need. */
  const look = (packet: Packet, { address = '', claim }: FrameSource): boolean => {
    if (!claim || packet.dialect === 'v1') return false;
    const query = queries.get(claim);
    if (!query) request(packet, address, claim);
    if (packet.type !== 'ack' || packet.seq !== query?.seq || packet.from !== query.of) return false;
    claim.confirm();
    return packet.news.length === 0;
  };

  framer.owner = {
    input(input) {
      if (input.type === 'packet') {
        const source = input.source as FrameSource;
        source.opened?.();
        if (look(input.packet, source)) return undefined;
        if (input.packet.type === 'direct' && framer.direct) return void framer.direct.receive(input.packet);
      }
      return cluster.shell.input(input);
    },
    count: (name) => cluster.shell.count(name),
    drop: (name, detail) => cluster.shell.drop(name, detail),
  };
}
