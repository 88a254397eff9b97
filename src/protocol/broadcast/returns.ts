/**
 * Accounts for the broadcasts of a server that has returned. It may end before it has offered them, so its neighbors
 * keep it in doubt (`membership/doubts.ts`) until it has named its heads. From then on the tree fetches what they lack,
 * or reports it. The other servers learn of a loss from those neighbors.
 */
import type { MemberId } from '../../base/member-id.js';
import type { MessageName, NativePacket } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { DIAL_MS } from '../membership/doubt.js';
import type { DoubtedServers } from '../membership/doubted-servers.js';
import type { MemberRow } from '../membership/row.js';
import type { Broadcasts } from './broadcasts.js';
import { NAME_BYTES } from './feed.js';
import type { Neighbours } from './neighbours.js';
import type { Plumtree } from './plumtree.js';

/** The first revision that knows the packet `heads`. */
const HEADS_REVISION = 8;
/** An older server has made its offer within this time. Source: guess, several probes of a failed link. */
const OFFERED_MS = 5000;

interface ReturnsContext extends Context {
  readonly broadcasts: Pick<Broadcasts, 'heads'>;
  readonly doubts: { readonly servers: Pick<DoubtedServers, 'accounted'> };
  readonly neighbours: Pick<Neighbours, 'met' | 'wants'>;
  readonly tree: Pick<Plumtree, 'onHeads' | 'packetBytesMax'>;
}

export class Returns {
  constructor(private readonly context: ReturnsContext) {}

  /**
   * Asks a server for its heads, at doubling intervals, while `isOpen()`.
   * @param isWitness - it has introduced itself to us. Its neighbors may only hear of it, and then have no doubt.
   */
  ask(row: MemberRow, isOpen: () => boolean, isWitness: boolean): void {
    const { context } = this;
    const { doubts, neighbours, self, timing } = context;
    const canRespond = (row.revision ?? 0) >= HEADS_REVISION;
    const untilMs = canRespond ? Number.POSITIVE_INFINITY : context.nowMs + OFFERED_MS;
    const attempt = (pauseMs: number) => {
      // A suspect is no neighbor, and its next return begins a new doubt.
      if (!isOpen() || row.state !== 'alive') return;
      if (!(isWitness || neighbours.wants(row.id)) || context.nowMs >= untilMs) return doubts.servers.accounted(row);
      const { id: from, incarnation } = self;
      if (canRespond) context.send(row, { type: 'heads', from, isRequest: true, incarnation, messages: [] }, true);
      context.schedule(pauseMs, () => attempt(Math.min(2 * pauseMs, DIAL_MS)));
    };
    // After the search for neighbors that the return has caused.
    context.schedule(0, () => attempt(timing.gossipIntervalMs));
  }

  onHeads(
    { from, isRequest, incarnation, messages }: Extract<NativePacket, { type: 'heads' }>,
    sender: MemberRow,
  ): void {
    const { context } = this;
    const { doubts, neighbours, self, tree } = context;
    if (!isRequest) {
      tree.onHeads(from, messages);
      // A response may have waited in a connection throughout another outage.
      if (incarnation >= sender.incarnation) doubts.servers.accounted(sender);
    }
    // Without a link, our next broadcasts would not reach it either.
    else if (neighbours.met(from)) {
      const own = { from: self.id, incarnation: self.incarnation, messages: this.#heads() };
      context.send(sender, { type: 'heads', isRequest: false, ...own }, true);
    }
  }

  /** The newest heads that fit in a packet. Other servers account for their own. */
  #heads(): MessageName[] {
    const { broadcasts, members, self, tree } = this.context;
    const isLeaf = (id: MemberId) => members.get(id)?.via !== undefined;
    return [...broadcasts.heads()]
      .filter(({ origin }) => origin === self.id || isLeaf(origin))
      .sort((a, b) => Number(b.messageId - a.messageId))
      .slice(0, Math.floor(tree.packetBytesMax / NAME_BYTES))
      .map(({ origin, messageId }) => ({ origin, messageId }));
  }
}
