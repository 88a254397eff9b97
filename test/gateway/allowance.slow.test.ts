/** A leaf that follows its gateway's terms never exceeds a limit, however its packets are delayed. */
import { expect, test } from 'vitest';
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from '../../src/gateway/admission.js';
import { Allowance } from '../../src/gateway/limits/allowance.js';
import { type Cluster, defineRequest } from '../../src/index.js';
import { Random } from '../../src/protocol/random.js';
import { Harness, pair } from '../support/cluster-harness.js';

/** Simulates a leaf that sends at full speed over a link that stalls at random. @returns messages per second. */
function speak(seed: number, limits: ConnectionLimits, payloadBytes: () => number): number {
  const random = new Random(seed);
  const allowance = new Allowance(limits);
  const { terms } = allowance;
  const underWay: { bytes: number; atMs: number }[] = [];
  let [givenBytes, heldUntilMs, arrived, confirmed, confirmedAtMs] = [0, 0, 0, 0, 0];
  const arrivedBytes: number[] = [];
  const LENGTH_MS = 30_000;
  let next = payloadBytes() + 100;
  for (let nowMs = 0; nowMs < LENGTH_MS; nowMs += 5) {
    if (random.unit() < 0.002) heldUntilMs = nowMs + random.unit() * 4000;
    for (;;) {
      const given = underWay.length + arrivedBytes.length;
      if (given > 0 && (given >= terms.messages || givenBytes + next > terms.bytes)) break;
      underWay.push({ bytes: next, atMs: nowMs + 20 });
      givenBytes += next;
      next = payloadBytes() + 100;
    }
    for (; underWay[0] && underWay[0].atMs <= nowMs && heldUntilMs <= nowMs; underWay.shift()) {
      const { bytes } = underWay[0];
      if (!allowance.take(bytes, nowMs)) throw new Error(`${bytes} bytes were refused after ${nowMs} ms`);
      arrivedBytes.push(bytes);
      arrived++;
    }
    if (arrivedBytes.length === 0 || nowMs < confirmedAtMs) continue;
    const waitMs = allowance.roomInMs(nowMs);
    if (waitMs > 0) {
      confirmedAtMs = nowMs + waitMs;
      continue;
    }
    confirmed += arrivedBytes.length;
    for (const bytes of arrivedBytes.splice(0)) givenBytes -= bytes;
  }
  expect(confirmed).toBeGreaterThan(0);
  return (arrived / LENGTH_MS) * 1000;
}

test('a leaf at full speed is throttled, never refused', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const rate = speak(seed, DEFAULT_CONNECTION_LIMITS, () => 20);
    expect(rate).toBeGreaterThan(100);
    expect(rate).toBeLessThanOrEqual(220);
  }
});

test('throttling handles large messages and extreme rates', () => {
  const random = new Random(7);
  const megabytes = () => Math.floor(random.unit() * DEFAULT_CONNECTION_LIMITS.payloadBytesMax);
  expect(speak(1, DEFAULT_CONNECTION_LIMITS, megabytes)).toBeGreaterThan(3);
  const narrow = { ...DEFAULT_CONNECTION_LIMITS, bytesPerS: 50_000, payloadBytesMax: 1_000_000 };
  expect(new Allowance(narrow).terms).toMatchObject({ bytes: 100_000, payloadBytesMax: 99_900 });
  expect(speak(2, narrow, () => Math.floor(random.unit() * 99_900))).toBeGreaterThan(0.5);
  expect(speak(3, { ...DEFAULT_CONNECTION_LIMITS, messagesPerS: 1 }, () => 20)).toBeGreaterThan(0.5);
  expect(speak(4, { ...DEFAULT_CONNECTION_LIMITS, messagesPerS: Number.POSITIVE_INFINITY }, () => 1e5)).toBeGreaterThan(
    20,
  );
});

test('back-to-back requests are throttled, never refused', async () => {
  const [harness, first, second] = await pair();
  const leaf = await harness.leafAt(first);
  const echo = defineRequest<number, number>(130);
  second.handle(echo, ({ data }) => data);
  const ask = async () => {
    for (let i = 0; i < 1000; i++) await leaf.request(second.id, echo, i);
  };
  await harness.within(ask(), 10_000);
  expect(first.stats().leafOverRate).toBe(0);
});

test('the latest of too many metadata updates arrives', async () => {
  const harness = new Harness();
  const [member] = (await harness.members(1)) as [Cluster];
  const leaf = await harness.leafAt(member);
  for (let n = 0; n < 450; n++) leaf.setMetadata({ n });
  await harness.until(() => member.member(leaf.id)?.metadata.n === 449, 3000);
  expect(member.stats().leafOverRate).toBeGreaterThan(0);
});
