/** The warning of a server that sends alone, behind a name with both address families. */
import { expect, test } from 'vitest';
import { defineMessage, type Transport } from '../../src/index.js';
import { Harness, recorder } from '../support/cluster-harness.js';

const NEWS = defineMessage<string>('news');
const OWN = '10.0.0.1:7946';

test.each([
  ['its own second address', [OWN, '[fd00::1]:7946'], false],
  ['another server', [OWN, '[fd00::1]:7946', '10.0.0.2:7946', '[fd00::2]:7946'], true],
  ['two servers of the other family', [OWN, '[fd00::2]:7946', '[fd00::3]:7946'], true],
])('dropped packets to %s', async (_, listed, warns) => {
  const h = new Harness();
  const logger = recorder();
  const transport: Transport = {
    ...h.network.transport({ address: OWN }),
    lookup: async () => listed,
    send: async () => {},
  };
  const member = await h.member({ transport, logger, join: 'app:7946' });
  await h.clock.advance(10_000);
  await member.broadcast(NEWS, 'alone');
  await h.clock.advance(20_000);
  expect(logger.lines.join().includes('none responds')).toBe(warns);
});
