import { expect, test } from 'vitest';
import { pass, withBackend } from './world.js';

const world = withBackend();

test.each([600, 65_000])('members with %i bytes of metadata appear whole over the relay', async (size) => {
  const lengths: unknown[] = [];
  for (let i = 0; i < 5; i++) {
    const member = await world.start({ latencyMs: 40, metadata: { key: 'k'.repeat(size) } });
    member.on('joined', (event) => lengths.push(String(event.member.metadata.key).length));
    await pass(1500);
  }
  await pass(4000);
  expect(lengths).toEqual(Array(20).fill(size));
});
