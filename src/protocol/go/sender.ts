/** Sends packets to Go peers, and chooses for each peer between a datagram and a connection. */
import type { V1Packet } from '../../wire/v1/packet.js';
import type { MemberRow } from '../membership/row.js';
import type { GoContext } from './packets.js';

export class Sender {
  /** @param datagrams - `false`: never send UDP to Go peers. */
  constructor(
    private readonly context: Pick<GoContext, 'send'>,
    private readonly peers: { get(row: MemberRow): { readonly hasSocket: boolean } },
    private readonly datagrams: boolean,
  ) {}

  /** Sends a packet to each peer. Unless `reliable` is set, it goes as a datagram to the peers that can receive one. */
  send(to: readonly MemberRow[], packet: V1Packet, reliable: boolean, ref?: number): void {
    const takesDatagrams = (row: MemberRow) => isUrl(row.address) || (this.datagrams && this.peers.get(row).hasSocket);
    if (!reliable) this.#send(to.filter(takesDatagrams), packet, false, ref);
    this.#send(reliable ? to : to.filter((row) => !takesDatagrams(row)), packet, true, ref);
  }

  /** Sends a keep-alive best effort, even if a peer may have no UDP socket. One that misses it pings us. */
  keepAlive(to: readonly MemberRow[], packet: V1Packet): void {
    this.#send(this.datagrams ? to : to.filter(({ address }) => isUrl(address)), packet, false);
  }

  #send(to: readonly MemberRow[], packet: V1Packet, reliable: boolean, ref?: number): void {
    if (to.length > 0) this.context.send(to, packet, reliable, ref);
  }
}

/** A peer with a URL uses HTTP for every packet, so there is no need to detect a UDP socket. */
function isUrl(address: string): boolean {
  return address.includes('://');
}
