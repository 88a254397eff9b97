/**
 * Hidden pages, whose timers Chromium throttles to once a minute, and pages with high latency. These tests are mostly idle
 * for minutes, so they have their own file, which runs in parallel with others.
 */
import { performance } from 'node:perf_hooks';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { defineMessage, defineRequest } from '../../../src/messages/message.js';
import { openWay, PING_MS } from './life.js';
import { openLives, pause, SOON_MS, say } from './lives.js';

const TEXT = defineMessage<string>(129);
const SUM = defineRequest<number[], number>(130);

let lives: Awaited<ReturnType<typeof openLives>>;
let { world, openLeaf } = {} as typeof lives;
beforeAll(async () => {
  lives = await openLives();
  ({ world, openLeaf } = lives);
});
afterAll(() => lives?.close());

describe.concurrent('chromium', { timeout: 200_000 }, () => {
  test('a throttled page responds promptly and is never suspected', async () => {
    const { id, page, hide, noted } = await openLeaf();
    await page.run('agent.beats()');
    await hide();
    const hiddenMs = Date.now();
    expect(await noted('hidden')).toHaveLength(1);
    let slowest = 0;
    for (let i = 0; Date.now() - hiddenMs < 150_000; i++) {
      await pause(10_000);
      const askedMs = performance.now();
      await world.observer.send(id, TEXT, `text ${i}`);
      expect(await world.observer.request(id, SUM, [i, 1], { timeoutMs: SOON_MS })).toBe(i + 1);
      slowest = Math.max(slowest, performance.now() - askedMs);
      expect(await noted(`text ${i}`)).toHaveLength(1);
    }
    const late = await noted('a timer was late');
    say(
      'hidden',
      `timers late by ${late.map(({ awayMs }) => awayMs)} ms; the slowest answer took ${slowest.toFixed(0)} ms`,
    );
    expect(late.length).toBeGreaterThan(0);
    expect(world.states(id)).toEqual(['alive']);
    expect(await noted('resumed')).toEqual([]);
  });

  test('a throttled page reconnects without being suspected', async () => {
    const way = await openWay(world.gateways[0].url);
    try {
      const { id, page, hide, notes } = await openLeaf([way.url]);
      await page.run('agent.beats()');
      await hide();
      await notes('a timer was late', 100_000);
      const cutMs = Date.now();
      way.cut();
      const { atMs } = await notes('resumed', 70_000);
      say('hidden and cut off', `back after ${atMs - cutMs} ms`);
      expect(way.taken).toBe(2);
      await pause(2 * PING_MS);
      expect(world.states(id)).toEqual(['alive']);
    } finally {
      way.close();
    }
  });

  test('a page with a 3 s round trip joins and stays', async () => {
    const ways = await Promise.all(world.gateways.map(({ url }) => openWay(url)));
    try {
      for (const way of ways) way.slow(1500);
      const { id, noted } = await openLeaf(ways.map(({ url }) => url));
      // The first gateway admitted it too late, and has announced that.
      await pause(6_000);
      const inMs = Date.now();
      for (let i = 0; i < 8; i++) {
        await pause(6_000);
        expect(await world.observer.request(id, SUM, [i, 1], { timeoutMs: 20_000 })).toBe(i + 1);
      }
      expect(world.states(id, inMs)).toEqual([]);
      expect(world.observer.member(id)?.state).toBe('alive');
      expect(await noted('resumed')).toEqual([]);
    } finally {
      for (const way of ways) way.close();
    }
  });
});
