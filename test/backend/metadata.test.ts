import { expect, test } from 'vitest';
import { pass, withBackend } from './world.js';

const world = withBackend();

test.each([600, 65_000])('members with %i bytes of metadata appear whole over the relay', async (size) => {
  const lengths: unknown[] = [];
  // The last member has a slow link, so that the others learn of it by gossip before it has joined each.
  for (const latencyMs of [5, 5, 5, 5, 150]) {
    const member = await world.start({ latencyMs, metadata: { key: 'k'.repeat(size) } });
    member.on('joined', (event) => lengths.push(String(event.member.metadata.key).length));
    await pass(1500);
  }
  await pass(4000);
  expect(lengths).toEqual(Array(20).fill(size));
});
