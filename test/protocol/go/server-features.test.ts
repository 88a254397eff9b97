/** Gateways and channels ask every other server, but never a Go peer, which could not respond. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

test('bans, revocations and counts leave a Go peer out', async () => {
  const h = new Harness();
  const logger = recorder();
  const [member, other] = await h.pair({ v1: gossipV1(), logger }, { v1: gossipV1(), logger });
  const go = await MemoryGoPeer.start(h, idOf(99));
  go.join('m0');
  await h.until(() => [member, other].every((one) => one.member(go.id)?.state === 'alive'), 5000);
  const channels = createChannels(member);
  createChannels(other);
  const access = { authorize: () => true, authorizeChannel: () => true, expose: [] };
  const gateway = await createGateway(member, { url: 'ws://gateway/', channels, ...access });
  await h.clock.advance(3000);

  await h.within(gateway.disconnect({ user: 'ada' }), 5000);
  await h.within(channels.revoke('ada', 'room'), 5000);
  await h.within(channels.count('room'), 5000);
  expect(logger.lines.filter((line) => /warn|error/.test(line))).toEqual([]);
});
