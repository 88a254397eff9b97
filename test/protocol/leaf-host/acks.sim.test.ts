/** What is sent to a tab arrives once or is reported, whatever its clocks say. A tab that lacks nothing reports nothing. */
import { describe, expect, test, vi } from 'vitest';
import type { Member } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { ask, note, outcomeOf, TabWorld, tabWorld } from '../../support/tab-world.js';

type World = Awaited<ReturnType<typeof tabWorld>>;

const upTo = (count: number) => Array.from({ length: count }, (_, i) => `${i}`);
const KINDS = {
  broadcast: ({ b }: World, text: string) => outcomeOf(b.cluster.broadcast(note, text)),
  message: ({ b, tab }: World, text: string) => outcomeOf(b.cluster.send(tab.id, note, text)),
};

describe.each(['the same', 'another'])('back at %s gateway', (where) => {
  async function start(...options: Parameters<typeof tabWorld>) {
    const world = await tabWorld(...options);
    if (where === 'another') world.tab.to = world.b;
    return world;
  }

  test('reports nothing after a sleep in which nothing was sent', async () => {
    const world = await start();
    const { w, tab } = world;
    for (const send of Object.values(KINDS)) send(world, 'before');
    await w.run(6000);
    tab.device.silence();
    await tab.device.sleep(200_000);
    await w.run(10_000);
    expect([tab.notes.length, tab.reports, Math.round(tab.awayMs / 10_000)]).toEqual([2, [], 20]);
  });

  test('reports a long sleep in which a group skipped it', async () => {
    const { w, b, tab } = await start();
    const room = createGroup(b.cluster, { where: { room: 'red' } });
    tab.cluster.setMetadata({ room: 'red' });
    await w.run(6000);
    tab.device.silence();
    w.h.clock.schedule(30_000, () => void room.broadcast(note, 'skipped'));
    await tab.device.sleep(120_000);
    await w.run(10_000);
    expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);

    for (let i = 0; i < 30; i++) {
      tab.device.reset();
      await w.run(4000);
    }
    expect(tab.reports).toHaveLength(2);
  });

  test.each(['stays', 'moves on'])('reports it although the first welcome is lost, and it %s', async (next) => {
    const { w, a, b, tab } = await start();
    tab.cluster.setMetadata({ room: 'red' });
    await w.run(6000);
    tab.device.silence();
    await tab.device.sleep(120_000);
    while (tab.to.cluster.member(tab.id)?.state !== 'alive') await w.run(1);
    if (next === 'moves on') tab.to = tab.to === a ? b : a;
    tab.device.reset();
    await w.run(10_000);
    expect([tab.device.connections, tab.reports[0]]).toEqual([3, 'gap']);
  });

  test('a tab that drops its metadata reports no long sleep', async () => {
    const { w, tab } = await start();
    tab.cluster.setMetadata({ room: 'red' });
    await w.run(1000);
    tab.cluster.setMetadata({ room: undefined });
    await w.run(6000);
    tab.device.silence();
    await tab.device.sleep(120_000);
    await w.run(10_000);
    expect(tab.reports).toEqual([]);
  });

  test("reports nothing for a forgotten sender's broadcast to others", async () => {
    const { w, a, b, tab } = await start();
    const { cluster } = await w.server();
    await w.run(10_000);
    tab.device.silence();
    void cluster.broadcast(note, 'others', { tag: 'room' });
    w.h.clock.schedule(500, () => void cluster.leave());
    for (const one of [a, b]) w.h.clock.schedule(4000, () => one.cluster.forget(cluster.id));
    await tab.device.sleep(5000);
    await w.run(15_000);
    expect([tab.device.connections, tab.reports]).toEqual([2, []]);
  });

  test.each([
    ['in', 100_000, ['gap', 'missedMs']],
    ['late in', 30_000, ['gap', 'missedMs']],
    ['before', 140_000, []],
  ])("a hidden sender's broadcast %s a long sleep", async (_, ageMs, reports) => {
    const policy = { see: (_: unknown, { metadata }: Member) => !metadata.isHidden };
    const { w, b, tab } = await start({}, { policy });
    const visitor = await w.tab(b);
    w.h.clock.schedule(150_000 - ageMs, () => void visitor.cluster.broadcast(note, 'bye'));
    w.h.clock.schedule(140_000, () => visitor.cluster.setMetadata({ isHidden: true }));
    await w.run(30_000);
    tab.device.silence();
    await tab.device.sleep(120_000);
    await w.run(15_000);
    expect(tab.reports).toEqual(reports);
  });

  test.each([20_000, 70_000])("reports a hidden sender's message after %i ms", async (sleepMs) => {
    const policy = { see: (_: unknown, { metadata }: Member) => !metadata.isHidden };
    const { w, b, tab } = await start({}, { policy });
    const visitor = await w.tab(b);
    tab.cluster.shell.input({ type: 'page', hidden: true, look: false, asleep: false });
    await w.run(100);
    tab.device.silence();
    w.h.clock.schedule(sleepMs - 15_000, () => void visitor.cluster.send(tab.id, note, 'missed'));
    w.h.clock.schedule(sleepMs - 10_000, () => visitor.cluster.setMetadata({ isHidden: true }));
    await tab.device.sleep(sleepMs);
    await w.run(15_000);
    expect([tab.notes, tab.reports.at(-1)]).toEqual([[], 'missedMs']);
  });

  test("reports a forgotten sender's broadcast from before the replay", async () => {
    const { w, a, b, tab } = await start({}, { resumeMs: 10_000 });
    const { cluster } = await w.server();
    await w.run(10_000);
    tab.device.silence();
    void cluster.broadcast(note, 'missed');
    w.h.clock.schedule(500, () => void cluster.leave());
    for (const one of [a, b]) w.h.clock.schedule(20_000, () => one.cluster.forget(cluster.id));
    await tab.device.sleep(30_000);
    await w.run(15_000);
    expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
  });

  describe.each(Object.entries(KINDS))('a %s', (_, send) => {
    test('of a long sleep is reported by both events', async () => {
      const world = await start();
      const { w, tab } = world;
      tab.device.silence();
      w.h.clock.schedule(3000, () => send(world, 'missed'));
      await tab.device.sleep(120_000);
      await w.run(15_000);
      expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
    });

    test.each([20_000, 70_000])('of a forgotten sender is reported after %i ms', async (sleepMs) => {
      const world = await start();
      const { w, a, b, tab } = world;
      const sender = await w.server();
      tab.cluster.shell.input({ type: 'page', hidden: true, look: false, asleep: false });
      await w.run(10_000);
      tab.device.silence();
      w.h.clock.schedule(sleepMs - 15_000, () => send({ ...world, b: sender }, 'missed'));
      w.h.clock.schedule(sleepMs - 14_000, () => void sender.cluster.leave());
      for (const { cluster } of [a, b]) w.h.clock.schedule(sleepMs - 1000, () => cluster.forget(sender.cluster.id));
      await tab.device.sleep(sleepMs);
      await w.run(15_000);
      expect([tab.notes, tab.reports.at(-1)]).toEqual([[], 'missedMs']);
    });

    test.each([-300_000, 300_000])('of a long sleep is reported, with the clock set by %i ms', async (setMs) => {
      const world = await start();
      const { w, tab } = world;
      tab.device.silence();
      w.h.clock.schedule(3000, () => send(world, 'missed'));
      await tab.device.sleep(120_000);
      tab.device.wallMs += setMs;
      await w.run(15_000);
      expect([tab.notes, tab.reports.at(-1)]).toEqual([[], 'missedMs']);
      expect(tab.awayMs).toBeGreaterThan(120_000);
    });

    test.each([
      [255, []],
      [280, ['gap', 'missedMs']],
    ])('behind a long backlog is reported only if lost: %i sent', async (count, reports) => {
      const world = await start();
      const { w, b, tab } = world;
      tab.device.bytesPerS = 8000;
      for (const text of upTo(240)) void b.cluster.broadcast(note, text.padEnd(4000));
      await w.run(1000);
      for (const text of upTo(count - 240)) send(world, text.padEnd(4000));
      while (tab.notes.length < 255) await w.run(100);
      if (count === 255) await w.run(6000);
      tab.device.reset();
      tab.device.bytesPerS = 1e8;
      await w.run(20_000);
      expect([tab.notes.length, tab.reports]).toEqual([255, reports]);
    });

    test('on a flapping link arrives without a report', async () => {
      const world = await start();
      const { w, tab } = world;
      for (const text of upTo(30)) {
        send(world, text);
        tab.device.reset();
        await w.run(4000);
      }
      expect([tab.notes, tab.reports]).toEqual([upTo(30), []]);
    });
  });

  test('reports the broadcast of a tab that is forgotten since', async () => {
    const { w, b, tab } = await start();
    const visitor = await w.tab(b);
    tab.cluster.shell.input({ type: 'page', hidden: true });
    await w.run(100);
    tab.device.silence();
    w.h.clock.schedule(1000, () => void visitor.cluster.broadcast(note, 'bye').then(() => visitor.cluster.leave()));
    // This moves the broadcast out of the caches while its sender is known.
    w.h.clock.schedule(70_000, () => void b.cluster.broadcast(note, 'others', { tag: 'others' }));
    await tab.device.sleep(350_000);
    expect([b.cluster.member(visitor.id), b.cluster.member(tab.id)?.state]).toEqual([undefined, 'dead']);
    await w.run(10_000);
    expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
  });
});

test.each([
  [true, [], ['gap', 'missedMs']],
  [false, ['late'], []],
])('the next gateway has forgotten a departed sender: %s', async (isForgotten, notes, reports) => {
  const { w, b, tab } = await tabWorld();
  const { cluster } = await w.server();
  tab.cluster.shell.input({ type: 'page', hidden: true, look: false, asleep: false });
  await w.run(10_000);
  tab.to = b;
  tab.device.silence();
  w.h.clock.schedule(55_000, () => void cluster.send(tab.id, note, 'late').then(() => cluster.leave()));
  if (isForgotten) w.h.clock.schedule(69_000, () => b.cluster.forget(cluster.id));
  await tab.device.sleep(70_000);
  await w.run(15_000);
  expect([tab.notes, tab.reports]).toEqual([notes, reports]);
});

test('replays a short sleep that a wall clock has hidden', async () => {
  const world = await tabWorld();
  const { w, tab } = world;
  tab.device.silence();
  for (const [kind, send] of Object.entries(KINDS)) w.h.clock.schedule(3000, () => send(world, kind));
  await tab.device.sleep(40_000);
  tab.device.wallMs -= 300_000;
  await w.run(15_000);
  expect([tab.notes.sort(), tab.reports]).toEqual([['broadcast', 'message'], []]);
});

test('a hidden sleep is reported at a gateway that started in it', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.silence();
  void b.cluster.broadcast(note, 'missed');
  await tab.device.sleep(100_000);
  tab.device.isOffline = true;
  tab.device.wallMs -= 100_000;
  tab.to = await w.server();
  await tab.device.sleep(100_000);
  tab.device.wallMs -= 100_000;
  tab.device.isOffline = false;
  await w.run(20_000);
  expect([tab.notes, tab.reports[0]]).toEqual([[], 'gap']);
});

test('knows a broadcast whose id it has long forgotten', async () => {
  const { w, a, b, tab } = await tabWorld();
  void a.cluster.broadcast(note, 'early');
  await w.run(300_000);
  void b.cluster.broadcast(note, 'late');
  await w.run(1000);
  expect(tab.cluster.stats().historySize).toBe(1);
  tab.to = b;
  tab.device.reset();
  await w.run(10_000);
  expect([tab.notes, tab.reports]).toEqual([['early', 'late'], []]);
});

test('reports direct messages that do not fit the replay', async () => {
  const { w, a, tab } = await tabWorld({}, { limits: { queueBytesMax: 200_000 } });
  tab.device.isOffline = true;
  tab.device.reset();
  for (const text of upTo(20)) void a.cluster.send(tab.id, note, text.padEnd(4000));
  await w.run(1000);
  tab.device.isOffline = false;
  await w.run(5000);
  expect([tab.notes, tab.reports]).toEqual([upTo(20).slice(9), ['gap', 'missedMs']]);
});

test('reports the loss from a sender that is now hidden', async () => {
  const policy = { see: (_: unknown, { metadata }: Member) => !metadata.isHidden };
  const { w, b, tab } = await tabWorld({}, { policy });
  tab.device.silence();
  void b.cluster.send(tab.id, note, 'missed');
  w.h.clock.schedule(1000, () => b.cluster.setMetadata({ isHidden: true }));
  await tab.device.sleep(100_000);
  // The leaf's estimate says that nothing can be missing.
  tab.device.wallMs -= 100_000;
  const input = vi.spyOn(tab.cluster.shell, 'input');
  await w.run(15_000);
  expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
  const named = input.mock.calls.flatMap(([one]) =>
    one.type === 'packet' && one.packet.type === 'welcome' ? [one.packet.extensions?.omitted?.latest] : [],
  );
  expect(named).toEqual([[]]);
});

test('a ping that overtakes held messages does not confirm them', async () => {
  const { w, a, b, tab } = await tabWorld({}, { pingIntervalMs: 200 });
  tab.to = b;
  await w.h.within(a.kill(), 5000);
  while (b.cluster.member(tab.id)?.via !== b.cluster.id) await w.run(10);
  void b.cluster.send(tab.id, note, 'held');
  // The connection breaks after some acks, and before the hold ends.
  await w.run(400);
  expect(tab.notes).toEqual([]);
  tab.device.reset();
  await w.run(3000);
  expect(tab.notes).toEqual(['held']);
});

test('a ping that overtakes the member list confirms no report', async () => {
  const policy = { see: (_: unknown, { metadata }: Member) => !metadata.isHidden };
  const { w, a, b, tab } = await tabWorld({}, { policy, batchMs: 4000 });
  await w.tab(a);
  // This starts a batch for the other tab, so the next member list waits for 4 s.
  tab.device.reset();
  void b.cluster.send(tab.id, note, 'missed');
  b.cluster.setMetadata({ isHidden: true });
  await w.run(2000);
  expect([tab.cluster.stats().attached, tab.reports]).toEqual([2, []]);
  tab.device.reset();
  await w.run(10_000);
  expect([tab.notes, tab.reports]).toEqual([[], ['gap', 'missedMs']]);
});

test('delivers a backlog that a freeze has made old', async () => {
  const { w, a, tab } = await tabWorld();
  tab.device.bytesPerS = 8000;
  for (const text of upTo(240)) void a.cluster.broadcast(note, text.padEnd(4000));
  await w.run(95_000);
  tab.cluster.shell.input({ type: 'page', hidden: true });
  await tab.device.freeze(30_000);
  await w.run(60_000);
  expect([tab.notes, tab.reports]).toEqual([upTo(240), []]);
});

test('a later ack counts after one was dropped', async () => {
  const { w, a, b, tab } = await tabWorld();
  // A visible tab would lose its connection for the silence.
  tab.cluster.shell.input({ type: 'page', hidden: true, look: false, asleep: false });
  await w.run(100);
  const send = vi.spyOn(tab.cluster.shell.framer, 'send').mockImplementationOnce(() => {});
  await w.run(6000);
  expect(send.mock.calls[0]?.[1].type).toBe('ack');
  void a.cluster.send(tab.id, note, 'acked');
  await w.run(120_000);
  // Another gateway cannot check names, so only the ack prevents a report.
  tab.to = b;
  tab.device.reset();
  await w.run(20_000);
  expect([tab.notes, tab.reports]).toEqual([['acked'], []]);
});

test.each([
  [0, []],
  [1000, []],
  [1100, ['gap', 'missedMs']],
])('a full inbox reports only a real loss: %i in flight', async (inFlight, reports) => {
  const { w, a, tab } = await tabWorld();
  for (const text of upTo(1500)) void a.cluster.send(tab.id, note, text);
  await w.run(500);
  expect([tab.notes.length, a.cluster.stats().leafMessagesLost]).toEqual([1500, 476]);
  for (const text of upTo(inFlight)) void a.cluster.send(tab.id, note, text);
  await w.run(10);
  tab.device.reset();
  await w.run(10_000);
  expect([tab.notes.length, tab.reports]).toEqual([1500 + Math.min(inFlight, 1024), reports]);
});

test('a loss is reported once on a link that keeps breaking', async () => {
  const { w, a, b, tab } = await tabWorld();
  tab.to = b;
  tab.device.reset();
  await w.h.within(a.kill(), 5000);
  await w.run(7000);
  expect(tab.reports).toEqual(['missedMs']);
  for (let i = 0; i < 5; i++) {
    tab.device.reset();
    await w.run(3000);
  }
  expect(tab.reports).toEqual(['missedMs']);
});

test.each([
  [60, 1],
  [130, 0],
])('a request that waited %i s in a frozen tab runs %i times', async (seconds, times) => {
  const { w, a, tab } = await tabWorld();
  let runs = 0;
  tab.cluster.handle(ask, () => `${++runs}`);
  outcomeOf(a.cluster.request(tab.id, ask, ''));
  void a.cluster.send(tab.id, note, 'kept');
  await tab.device.freeze(seconds * 1000);
  await w.run(5000);
  expect([runs, tab.notes]).toEqual([times, ['kept']]);
});

test('a move after minutes of flapping causes no report', async () => {
  const { w, a, b, tab } = await tabWorld();
  for (let i = 0; i < 25; i++) {
    tab.device.reset();
    if (i === 1) void b.cluster.send(tab.id, note, 'once');
    await w.run(3500);
  }
  tab.to = b;
  tab.device.reset();
  await w.run(10_000);
  expect([tab.notes, tab.reports]).toEqual([['once'], []]);
  expect(a.cluster.stats().leafMessagesRepeated).toBeLessThanOrEqual(2);
});

test('a short return acks a message that has expired', async () => {
  const { w, b, tab } = await tabWorld();
  void b.cluster.send(tab.id, note, 'once');
  while (tab.notes.length === 0) await w.run(1);
  tab.device.reset();
  await tab.device.sleep(70_000);
  while (tab.awayMs === 0) await w.run(10);
  await w.run(2000);
  tab.to = b;
  tab.device.reset();
  await w.run(10_000);
  expect([tab.notes, tab.reports]).toEqual([['once'], []]);
});

test.each(['moves', 'loses a welcome'])('a living tab with metadata reports nothing when it %s', async (what) => {
  const { w, b, tab } = await tabWorld({}, { resumeMs: 1000 });
  tab.cluster.setMetadata({ room: 'red' });
  await w.run(6000);
  if (what === 'moves') tab.to = b;
  tab.device.reset();
  await tab.device.sleep(3000);
  if (what === 'loses a welcome') {
    while (tab.to.cluster.member(tab.id)?.state !== 'alive') await w.run(1);
    tab.device.reset();
  }
  await w.run(10_000);
  expect([tab.awayMs > 3000, tab.reports]).toEqual([true, []]);
});

test('a request runs after minutes behind a slow download', async () => {
  const { w, a, tab } = await tabWorld();
  tab.cluster.handle(ask, () => 'yes');
  tab.device.bytesPerS = 6000;
  for (const text of upTo(240)) void a.cluster.broadcast(note, text.padEnd(4000));
  await w.run(100);
  const response = outcomeOf(a.cluster.request(tab.id, ask, '', { timeoutMs: 300_000 }));
  await w.run(150_000);
  expect(response.value).toBe('pending');
  await w.run(30_000);
  expect(response.value).toBe('done');
});

test.each([200, 600])('tabs hear each other after a clock %i s fast is corrected', async (seconds) => {
  const w = new TabWorld();
  const fast = await w.server({ aheadMs: seconds * 1000 });
  const [ada, ben] = [await w.tab(fast), await w.tab(fast)];
  const talk = async (count: number) => {
    ben.notes.length = 0;
    for (const text of upTo(count)) {
      await w.h.within(Promise.all([ada.cluster.broadcast(note, text), ada.cluster.send(ben.id, note, text)]), 1000);
      await w.run(10_000);
    }
    expect(ben.notes).toEqual(upTo(count).flatMap((text) => [text, text]));
  };
  await talk(30);
  await w.h.within(fast.kill(), 5000);
  const next = await w.server();
  ada.to = ben.to = next;
  await w.run(30_000);
  await talk(30);
  // Its first incarnation is still ahead of the ids, which must not hide a loss.
  ben.reports.length = 0;
  ben.device.silence();
  void next.cluster.broadcast(note, 'missed');
  await ben.device.sleep(100_000);
  ben.device.wallMs -= 100_000;
  await w.run(15_000);
  expect(ben.reports).toEqual(['gap', 'missedMs']);
});

test('the warning of a gap says what to do', async () => {
  const { w, b, tab } = await tabWorld();
  tab.device.silence();
  void b.cluster.broadcast(note, 'missed');
  await tab.device.sleep(100_000);
  await w.run(5000);
  expect(tab.log.lines.filter((line) => line.startsWith('warn'))).toEqual([expect.stringMatching(/missed.*reload/)]);
  expect(tab.cluster.stats().broadcastGaps).toBe(1);
});
