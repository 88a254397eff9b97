/** When hubs send frames, and how they confirm messages. */
import { describe, expect, test } from 'vitest';
import type { HubLink } from '../../../../src/modules/channel/hub/link.js';
import { Hubs, type Sent } from './hubs.js';

describe('confirmations', () => {
  const isFromFirst = ({ from }: Sent) => from === 0;

  function busyPeer(gapMs: number, senders: number): Hubs {
    const hubs = new Hubs(2);
    for (let i = 0; i < 60; i++) {
      hubs.publish(1, `other${i % senders}`);
      hubs.advance(gapMs);
    }
    return hubs;
  }

  test('are requested soon when a busy peer stops sending', () => {
    const hubs = busyPeer(5, 1);
    const isConfirmed = hubs.publish(0, 'ada');
    expect([hubs.deliver().map(({ wantsAck }) => wantsAck), isConfirmed()]).toEqual([[false], false]);
    const later = hubs.advance(25, 5).map(({ from, wantsAck }) => `${from} ${wantsAck}`);
    expect([later, isConfirmed()]).toEqual([['0 true', '1 false'], true]);
  });

  test('need every hub, and one frame from each', () => {
    const hubs = new Hubs(3);
    const isConfirmed = hubs.publish(0, 'ada');
    const held: Sent[] = [];
    const frames = hubs.deliver({ passes: (one) => one.from !== 2 || held.push(one) < 0 });
    expect([frames.map(({ from }) => from), isConfirmed()]).toEqual([[0, 0, 1], false]);
    hubs.sent.push(...held);
    expect([hubs.deliver().length, isConfirmed()]).toEqual([1, true]);
    expect(hubs.advance(900, 50)).toEqual([]);
  });

  test.each([
    ['are immediate among eight quiet hubs', 48, { frames: 14, isImmediate: true }],
    ['cost no frame among eight busy hubs', 8, { frames: 7, isImmediate: false }],
  ])('%s', (_, gapMs, expected) => {
    const hubs = new Hubs(8);
    const results = Array.from({ length: 400 }, (_, i) => {
      const isConfirmed = hubs.publish(i % 8, `user${i}`);
      return { frames: hubs.advance(gapMs / 8).length, isImmediate: isConfirmed() };
    });
    expect(results.slice(-8)).toEqual(Array(8).fill(expected));
  });

  test('wait for a busy peer, unless the user has just published', () => {
    const hubs = busyPeer(10, 60);
    const isUrgent = (user: string) => {
      hubs.publish(0, user);
      return hubs.advance(5)[0]?.wantsAck;
    };
    expect([isUrgent('ada'), isUrgent('ada')]).toEqual([false, true]);
    hubs.advance(200);
    expect(isUrgent('bob')).toBe(true);
  });

  test('are requested after 24 ms when a busy peer stops', () => {
    const hubs = new Hubs(2);
    const frames = Array.from({ length: 300 }, (_, i) => {
      for (const index of [0, 1]) hubs.publish(index, `user${index}${i % 5}`);
      return hubs.advance(1);
    }).flat();
    expect(frames.slice(-20).map(({ wantsAck }) => wantsAck)).not.toContain(true);
    hubs.advance(8, 1);
    const isConfirmed = hubs.publish(0, 'user00');
    const last = hubs.advance(32, 1).filter((one) => isFromFirst(one) && one.ops.length > 0);
    expect([last.map(({ wantsAck }) => wantsAck), isConfirmed()]).toEqual([[false], true]);
  });
});

describe('batching', () => {
  test('a quiet channel never waits on a busy link', () => {
    const hubs = new Hubs(2);
    for (const index of [0, 1]) hubs.subscribe(index, 'reader', 'quiet');
    hubs.advance(100);
    for (let i = 0; i < 20; i++) hubs.publish(0, `user${i}`);
    const sentOps = () => hubs.sent.flatMap(({ ops }) => ops).length;
    expect(sentOps()).toBeLessThan(20);
    hubs.publish(0, 'ada', 'quiet');
    expect(sentOps()).toBe(21);
  });

  test('a busy link sends one frame per tick', () => {
    const hubs = new Hubs(2);
    const frames = Array.from({ length: 100 }, (_, i) => {
      hubs.publish(0, `user${i % 7}`);
      return hubs.advance(1);
    }).flat();
    frames.push(...hubs.advance(8));
    // 13 ticks, and the bursts that the channel and the link allow.
    expect(frames.filter(({ from }) => from === 0).length).toBeLessThanOrEqual(13 + 8);
    expect(frames.flatMap(({ ops }) => ops)).toHaveLength(100);
  });

  test('a single sender never waits for a tick', () => {
    const hubs = new Hubs(2);
    for (let i = 0; i < 20; i++) {
      const isConfirmed = hubs.publish(0, 'ada');
      hubs.deliver();
      expect(isConfirmed()).toBe(true);
    }
  });

  test('presence is immediate when quiet, and merged when busy', () => {
    const hubs = new Hubs(1);
    const users = Array.from({ length: 19 }, (_, i) => hubs.subscribe(0, `user${i}`));
    hubs.advance(100);
    for (let i = 0; i < 100; i++) {
      hubs.all[0]?.setPresence(users[0] as (typeof users)[0], Uint8Array.of(i));
      hubs.advance(1);
    }
    hubs.advance(10);
    const [seen = []] = hubs.presence;
    expect([seen[0], seen[1], seen.at(-1)]).toEqual([0, 1, 99]);
    expect(seen.length).toBeLessThan(16);
  });
});

describe('ten idle hubs', () => {
  const idle = () => {
    const hubs = new Hubs(10);
    hubs.advance(30_000, 500);
    return hubs;
  };

  test('send one heartbeat in 11 s on each link', () => {
    const hubs = idle();
    expect(hubs.advance(33_000, 500)).toHaveLength(3 * 90);
    expect(hubs.gaps).toEqual(Array(10).fill(0));
  });

  test('report a silent hub after at most 24 s', () => {
    const hubs = idle();
    hubs.advance(24_500, 500, { passes: ({ from }) => from !== 0 });
    expect(hubs.gaps.slice(1)).not.toContain(0);
  });

  test('report a message behind a break after 15 s', () => {
    const hubs = idle();
    const passes = ({ from, to }: Sent) => from + to !== 1;
    for (let i = 0; i < 31; i++) {
      hubs.publish(0, 'ada');
      hubs.advance(500, 500, { passes });
    }
    expect(hubs.gaps[1]).toBeGreaterThan(0);
  });

  test.each([0, 3000, 6000, 9000])('tolerate a break of 10 s that begins at %i ms', (startMs) => {
    const hubs = idle();
    hubs.advance(startMs, 500);
    const held: Sent[] = [];
    hubs.advance(10_000, 500, { passes: (one) => (one.from !== 0 && one.to !== 0) || held.push(one) < 0 });
    hubs.sent.push(...held);
    hubs.deliver();
    expect(hubs.gaps).toEqual(Array(10).fill(0));
  });

  test('report a last message that the stream has lost after 2 s', () => {
    const hubs = idle();
    hubs.reaches = false;
    hubs.publish(0, 'ada');
    hubs.deliver({ passes: ({ to }) => to !== 1 });
    hubs.advance(2000, 500);
    expect(hubs.gaps[1]).toBeGreaterThan(0);
  });
});

test('fourteen idle hubs keep their links', () => {
  const hubs = new Hubs(14);
  hubs.advance(45_000, 500);
  expect(hubs.gaps).toEqual(Array(14).fill(0));
});

test('idle hubs answer the heartbeats of a busy one', () => {
  const hubs = new Hubs(10);
  hubs.advance(30_000, 500);
  const sent = Array.from({ length: 20 }, () => {
    hubs.publish(0, 'ada', 'unread');
    return hubs.advance(1000, 500);
  }).flat();
  expect(sent.filter(({ from, to }) => from === 1 && to === 0).length).toBeGreaterThanOrEqual(9);
});

test('a link’s time and epoch wait for queued messages', () => {
  const hubs = new Hubs(2);
  hubs.reaches = false;
  const link = hubs.all[1]?.mesh.links.get('0') as HubLink;
  for (let i = 0; i < 150; i++) hubs.publish(0, 'ada', 'room', 90_000);
  // The frames so far have filled the window. The next ones are sent while older messages are queued.
  const first = hubs.sent.splice(0);
  for (const { data } of first) hubs.all[1]?.receive('0', data, false);
  const { time } = link.peer;
  link.peer.epoch = 0;
  const seen = new Set<string>();
  hubs.advance(200, 5, {
    passes() {
      if (hubs.messages[1]?.length !== 150) seen.add(`${link.peer.time} ${link.peer.epoch}`);
      return true;
    },
  });
  expect([...seen]).toEqual([`${time} 0`]);
  expect([link.peer.time > time, link.peer.epoch]).toEqual([true, first[0]?.epoch]);
});
