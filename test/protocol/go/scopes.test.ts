/** A Go peer is a server, so it hears the leaves of every scope. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createCluster, defineMessage } from '../../../src/index.js';
import { TestSockets } from '../../../src/testing/test-sockets.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { gossipV1 } from '../../../src/v1.js';
import { Harness } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

const chat = defineMessage<string>(200);

test("a Go peer hears a scope's broadcast, and no other scope does", async () => {
  const h = new Harness();
  const members = await h.pair({ v1: gossipV1() }, { v1: gossipV1() });
  const go = await MemoryGoPeer.start(h, idOf(99));
  go.join('m0');
  await h.until(() => members.every((one) => one.member(go.id)?.state === 'alive'), 5000);
  const heard: string[] = [];
  const leaves = [];
  for (const member of members) {
    const gateway = await createGateway(member, {
      url: 'ws://gateway/',
      authorize: ({ ticket }) => ({ scope: ticket }),
      expose: [{ leaves: true }, { message: chat, broadcast: true }],
    });
    for (const ticket of ['acme', 'zeta']) {
      const { urls, WebSocket } = new TestSockets([gateway]);
      const transport = webSocketTransport({ gateways: urls, WebSocket, ticket });
      const leaf = await createCluster({ transport, clock: h.clock });
      leaf.on(chat, () => heard.push(ticket));
      await h.within(leaf.join(), 5000);
      leaves.push(leaf);
    }
  }
  await h.clock.advance(3000);
  void leaves[0]?.broadcast(chat, 'hello');
  await h.clock.advance(3000);
  expect([go.heard.length, heard]).toEqual([1, ['acme']]);
  await h.within(Promise.all(leaves.map((leaf) => leaf.close())), 5000);
});
