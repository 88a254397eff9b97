/** A leaf with a slow `ticket()` joins when the ticket arrives. Abandoned attempts have no effect. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway } from '../../src/gateway/gateway.js';
import { Harness, recorder } from '../support/cluster-harness.js';

/** Two gateways and a leaf. `takesMs` has the duration of each `ticket()` call; the last one repeats. */
async function visit(...takesMs: number[]) {
  const harness = new Harness();
  const members = await harness.members(2);
  const seen: string[] = [];
  const gateways = new Map<string, Gateway>();
  for (const [i, member] of members.entries()) {
    const url = `ws://m${i}/gossip`;
    const authorize = ({ ticket }: { ticket: string }) => seen.push(ticket) > 0;
    gateways.set(url, await createGateway(member, { expose: '*', url, authorize }));
  }
  let asked = 0;
  const logger = recorder();
  const leaf = await harness.leaf(gateways, { logger }, async () => {
    const call = asked++;
    const ms = takesMs[Math.min(call, takesMs.length - 1)] as number;
    await new Promise<void>((resolve) => harness.clock.schedule(Math.abs(ms), resolve));
    if (ms < 0) throw new Error('log in first');
    return `ticket ${call}`;
  });
  const leaves = () => [...gateways.values()].map((gateway) => gateway.leaves);
  const refused = () => members.map((one) => one.stats().leafPacketsRefused);
  return { harness, leaf, leaves, refused, seen, lines: logger.lines, asked: () => asked };
}

test.each([5500, 30_000])('a leaf waits for a ticket that takes %i ms', async (ms) => {
  const { harness, leaf, leaves, seen, asked } = await visit(ms);
  await harness.within(leaf.join(), ms + 1000);
  await harness.clock.advance(60_000);
  expect(leaves()).toEqual([1, 0]);
  expect(seen).toEqual(['ticket 0']);
  expect(asked()).toBe(1);
  expect(leaf.stats().attachAttempts).toBe(1);
});

test('ticket() is retried after a minute; the first result wins', async () => {
  const { harness, leaf, leaves, refused, seen } = await visit(65_000);
  await harness.within(leaf.join(), 70_000);
  await harness.clock.advance(120_000);
  expect(leaves().reduce((sum, count) => sum + count)).toBe(1);
  expect(seen).toEqual(['ticket 0']);
  expect(refused()).toEqual([0, 0]);
});

test('a late ticket() failure affects only its own attempt', async () => {
  const { harness, leaf, leaves, seen, lines } = await visit(-62_000, 10_000);
  await harness.within(leaf.join(), 75_000);
  await harness.clock.advance(120_000);
  expect(leaves().reduce((sum, count) => sum + count)).toBe(1);
  expect(seen).toEqual(['ticket 1']);
  expect(lines.filter((line) => line.includes('log in first'))).toEqual([]);
});

test('a ticket() failure is logged and retried', async () => {
  const { harness, leaf, leaves, seen, lines } = await visit(-10, 10);
  await harness.within(leaf.join(), 5000);
  expect(leaves()).toEqual([0, 1]);
  expect(seen).toEqual(['ticket 1']);
  expect(lines.filter((line) => line.includes('the ticket function failed: log in first'))).toHaveLength(1);
});
