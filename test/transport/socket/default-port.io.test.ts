/** Addresses without a port get the member's own port. */
import { expect, test } from 'vitest';
import { createCluster } from '../../../src/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { needsLoopbackRange } from '../../support/io/loopback.js';
import { member } from '../../support/io/peers.js';

const resolver = { lookupIp: async () => ['127.0.0.1'], lookupSrv: async () => [] };

test.for(['127.0.0.1', 'seed.test'])('joins %s at its own port', async (join, context) => {
  await needsLoopbackRange(context);
  await using seed = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
  const bind = seed.address.replace('127.0.0.1', '127.0.0.2');
  await using joiner = await createCluster({ transport: socketTransport({ bind, resolver }), join });
  await expect.poll(() => joiner.member(seed.id)?.state, { timeout: 5000 }).toBe('alive');
  expect(await joiner.join('127.0.0.2')).toBe(0);
});

test.each([
  [{ advertise: 'me.test:7000' }, '::1', '[::1]:7000'],
  [{ advertise: 'me.test:7000' }, '[::1:8000]', '[::1:8000]:7000'],
  [{ advertise: 'me.test:7000', defaultPort: 7001 }, 'seed.test', '127.0.0.1:7001'],
])('with %o, %s means %s', async (options, address, meant) => {
  const { transport } = await member({ ...options, resolver });
  expect(await transport.lookup?.(address)).toEqual([meant]);
});
