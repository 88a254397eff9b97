/** Sleeping tabs and their gateways, where some are of the release. No mix loses a message silently that it can detect. */
import { describe, expect, test } from 'vitest';
import { note, outcomeOf, tabWorld } from '../../support/tab-world.js';
import { bothWays, describeReleases } from './versions.js';

await describeReleases('a sleeping tab', (released) => {
  const old = { browser: released };
  describe.each([
    ['of the release stays at a new gateway', old, false],
    ['of the release moves between new gateways', old, true],
    ['of the release moves from an old to a new gateway', { ...old, first: released }, true],
    ['of the release moves from a new to an old gateway', { ...old, second: released }, true],
    ['of today stays at an old gateway', { first: released }, false],
    ['of today moves from an old to a new gateway', { first: released }, true],
    ['of today moves from a new to an old gateway', { second: released }, true],
  ])('%s', (_, versions, moves) => {
    /** Something is sent to the tab early in its sleep, and the tab broadcasts when it wakes. */
    async function sleep(ms: number, kind: 'broadcast' | 'message') {
      const { w, a, b, tab } = await tabWorld(versions);
      if (moves) tab.to = b;
      tab.device.silence();
      const send = () => (kind === 'message' ? a.cluster.send(tab.id, note, kind) : a.cluster.broadcast(note, kind));
      w.h.clock.schedule(1000, () => void send());
      await tab.device.sleep(ms);
      const sent = outcomeOf(tab.cluster.broadcast(note, 'awake'));
      await w.run(15_000);
      expect([sent.value, a.notes]).toEqual(['done', ['awake']]);
      return tab;
    }

    test.each(['broadcast', 'message'] as const)('gets or reports a missed %s', async (kind) => {
      const short = await sleep(30_000, kind);
      expect([short.notes, short.reports]).toEqual([[kind], []]);
      const long = await sleep(112_000, kind);
      expect([long.notes, long.reports.slice(0, 2)]).toEqual([[], ['gap', 'missedMs']]);
    });
  });

  test.each(bothWays(released))('of $name waits for the time of the other gateway', async (browser, gateway) => {
    const { w, b, tab } = await tabWorld({ first: gateway, second: gateway, browser });
    tab.device.silence();
    await tab.device.sleep(180_000);
    const sent = outcomeOf(tab.cluster.broadcast(note, 'awake'));
    await w.run(15_000);
    // Nothing was sent to the tab, so it has missed nothing.
    expect([sent.value, b.notes, tab.reports]).toEqual(['done', ['awake'], []]);
  });

  test('of the release reports no loss for an inbox that overflowed', async () => {
    const { w, a, tab } = await tabWorld(old);
    for (let i = 0; i < 1500; i++) void a.cluster.send(tab.id, note, `${i}`);
    await w.run(500);
    tab.device.reset();
    await w.run(10_000);
    expect([tab.notes.length, tab.reports]).toEqual([1500, []]);
  });
});

await describeReleases('a released tab whose clock hides its sleep', (released) => {
  test.each(['broadcast', 'message'])('reports a missed %s', async (kind) => {
    const { w, a, tab } = await tabWorld({ browser: released });
    // It ignores named messages that seem older than its join.
    await w.run(120_000);
    tab.device.silence();
    void (kind === 'message' ? a.cluster.send(tab.id, note, kind) : a.cluster.broadcast(note, kind));
    await tab.device.sleep(100_000);
    tab.device.wallMs -= 100_000;
    await w.run(15_000);
    expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
  });
});
