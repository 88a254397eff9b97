/** Gateways in virtual time, with real leaves and scripted clients whose connections a test can cut. */

import { Hlc } from '../../src/base/hlc.js';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { createGateway, type Gateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import type { MemberRecord } from '../../src/wire/packet.js';
import { Harness } from '../support/cluster-harness.js';
import type { PairSocket } from '../support/socket-pair.js';
import { TRUSTING } from '../support/trusting.js';
import { Stranger } from './stranger.js';

/** Two members, `a` and `b`, that are gateways with the same options. */
export async function gatewayWorld(options: GatewayOptions = {}, memberOptions: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  let pausedMs = 0;
  const clock = {
    epochMs: h.clock.epochMs,
    now: () => h.clock.now() + pausedMs,
    schedule: (ms: number, run: () => void) => h.clock.schedule(ms, run),
  };
  const [a, b] = await h.pair({ ...memberOptions, clock }, memberOptions);
  const gateways = [
    await createGateway(a, { ...TRUSTING, url: 'wss://a/', ...options }),
    await createGateway(b, { ...TRUSTING, url: 'wss://b/', ...options }),
  ] as const;
  const hlc = new Hlc(h.clock.epochMs);
  return {
    h,
    a,
    b,
    gateways,
    /** Makes `a` find that its process was paused. */
    pause(ms: number) {
      pausedMs += ms;
    },
    messageId: () => hlc.now(clock.now()),
    /** Starts a real leaf. `link.to` is the gateway that its next connection reaches, if any. */
    async leaf(ticket = '', leafOptions: Partial<ClusterOptions> = {}) {
      const link: { to: Gateway | undefined; socket?: PairSocket } = { to: gateways[0] };
      const accept: Gateway['accept'] = (socket, info) => {
        link.socket = socket as PairSocket;
        if (link.to) link.to.accept(socket, info);
        else link.socket.terminate();
      };
      const dial = new Map([['wss://balancer/', { accept } as Gateway]]);
      const leaf: Cluster = await h.leaf(dial, leafOptions, async () => ticket);
      return { leaf, link, join: () => h.within(leaf.join(), 5000) };
    },
    /** Connects a scripted client, which sends nothing after its attach packet. */
    async client(record: Partial<MemberRecord> = {}, { ticket = '', at = 0, proof = new Uint8Array() } = {}) {
      const { id = uuidV7() } = record;
      const client = new Stranger(gateways[at] as Gateway);
      client.attach(id, proof, ticket, id, record);
      await h.clock.advance(200);
      return Object.assign(client, { id });
    },
  };
}
