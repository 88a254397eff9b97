/** A page whose `ticket()` is slow: it gets in when the ticket is there, and an attempt that was given up leaves nothing behind. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway } from '../../src/gateway/gateway.js';
import { Harness, recorder } from '../support/cluster-harness.js';

/** Two gateways, and a leaf whose calls of `ticket()` each take so long, the last time for all that follow. */
async function visit(...takesMs: number[]) {
  const harness = new Harness();
  const members = await harness.members(2);
  const seen: string[] = [];
  const gateways = new Map<string, Gateway>();
  for (const [i, member] of members.entries()) {
    const url = `ws://m${i}/gossip`;
    const authorize = ({ ticket }: { ticket: string }) => seen.push(ticket) > 0;
    gateways.set(url, await createGateway(member, { url, authorize }));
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

test.each([5500, 30_000])('a ticket that takes %i ms is worth waiting for', async (ms) => {
  const { harness, leaf, leaves, seen, asked } = await visit(ms);
  await harness.within(leaf.join(), ms + 1000);
  await harness.clock.advance(60_000);
  expect(leaves()).toEqual([1, 0]);
  expect(seen).toEqual(['ticket 0']);
  expect(asked()).toBe(1);
  expect(leaf.stats().attachAttempts).toBe(1);
});

test('after a minute it is asked for anew, and the first that comes is used, once', async () => {
  const { harness, leaf, leaves, refused, seen } = await visit(65_000);
  await harness.within(leaf.join(), 70_000);
  await harness.clock.advance(120_000);
  expect(leaves().reduce((sum, count) => sum + count)).toBe(1);
  expect(seen).toEqual(['ticket 0']);
  expect(refused()).toEqual([0, 0]);
});

test('that there is no ticket is the end of its own attempt only', async () => {
  const { harness, leaf, leaves, seen, lines } = await visit(-62_000, 10_000);
  await harness.within(leaf.join(), 75_000);
  await harness.clock.advance(120_000);
  expect(leaves().reduce((sum, count) => sum + count)).toBe(1);
  expect(seen).toEqual(['ticket 1']);
  expect(lines.filter((line) => line.includes('log in first'))).toEqual([]);
});

test('a ticket that is refused at once says why, and the next attempt asks again', async () => {
  const { harness, leaf, leaves, seen, lines } = await visit(-10, 10);
  await harness.within(leaf.join(), 5000);
  expect(leaves()).toEqual([0, 1]);
  expect(seen).toEqual(['ticket 1']);
  expect(lines.filter((line) => line.includes('the ticket function failed: log in first'))).toHaveLength(1);
});
