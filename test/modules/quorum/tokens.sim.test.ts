/**
 * Tokens of a quorum that repeatedly loses all state, in virtual time. Only the voters' clocks keep them increasing.
 */
import { expect, test } from 'vitest';
import { nameOf } from '../../../src/modules/quorum/log.js';
import type { QuorumMessage } from '../../../src/modules/quorum/messages.js';
import { Replica } from '../../../src/modules/quorum/replica.js';
import { Random } from '../../../src/protocol/random.js';

const YEAR_2026 = 1.77e12;
const LEASE_MS = 1000;
const NOTHING = { apply: () => null, snapshot: () => null, restore: () => {} };

interface Place {
  readonly name: string;
  /** What its wall shows at a time. */
  readonly wallMs: (nowMs: number) => number;
}

/** Starts all voters at a time. @returns when one of them leads, and with which token. */
function begin(random: Random, places: readonly Place[], fromMs: number): { atMs: number; token: number } {
  const names = places.map(({ name }) => name);
  let nowMs = fromMs;
  const replicas = places.map(({ name, wallMs }) => {
    const options = { name, names, machine: NOTHING, leaseMs: LEASE_MS, boot: `${fromMs}`, durable: false };
    return new Replica({ ...options, random: () => random.unit(), wallMs: () => wallMs(nowMs) }, nowMs);
  });
  const shuffled = () => random.sample([...replicas.keys()], replicas.length);
  let words: QuorumMessage[] = [];
  for (; nowMs < fromMs + 60 * LEASE_MS; nowMs += 5) {
    const arriving = words;
    words = [];
    const handle = (i: number, input: Parameters<Replica['handle']>[0]) => {
      for (const effect of (replicas[i] as Replica).handle(input, nowMs)) {
        if (effect.type === 'send') words.push(effect.message);
      }
    };
    for (const message of arriving) handle(names.indexOf(nameOf(message.to)), { type: 'message', message });
    for (const i of shuffled()) handle(i, { type: 'tick' });
    const leader = replicas.find((replica) => replica.leads(nowMs));
    if (leader) return { atMs: nowMs, token: leader.term };
  }
  throw new Error('nobody leads');
}

/** Lets the voters forget everything many times; they give out 900,000 tokens a second meanwhile. */
function play(seed: number, places: readonly Place[], leastMs = 0): void {
  const random = new Random(seed);
  let nowMs = 0;
  let highest = 0;
  for (let life = 0; life < 20; life++) {
    const { atMs, token } = begin(random, places, nowMs);
    expect(token, `seed ${seed}, life ${life}`).toBeGreaterThan(highest);
    const forMs = leastMs + 1 + random.unit() ** 4 * 100_000;
    highest = token + Math.floor(forMs * 900);
    nowMs = atMs + forMs;
  }
  expect(Number.isSafeInteger(highest)).toBe(true);
}

const NAMES = ['a', 'b', 'c', 'd', 'e'];

test('tokens increase after state loss despite clock skew', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Random(seed);
    const places = NAMES.slice(0, 1 + (seed % 5)).map((name): Place => {
      const aheadMs = (random.unit() - 0.5) * 10 ** random.below(11);
      return { name, wallMs: (nowMs) => YEAR_2026 + nowMs + aheadMs };
    });
    play(seed, places);
  }
});

test('one arbitrary clock cannot decrease tokens', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = new Random(seed);
    const places = NAMES.slice(0, 3 + (seed % 3)).map((name): Place => {
      const aheadMs = random.unit() * 100;
      return { name, wallMs: (nowMs) => YEAR_2026 + nowMs + aheadMs };
    });
    places[0] = { name: 'a', wallMs: () => random.unit() * 4e12 };
    // The others differ by less than the voters have run.
    play(seed, places, 1000);
  }
});

test('a recovery uses only the listed voters’ clocks', () => {
  const names = ['a', 'b'];
  const voters = ['a#1', 'b#1', 'c#1'];
  const snapshot = { index: 1, term: 1, configuration: { voters }, state: null };
  const saved = { id: 'a#1', term: 1, snapshot, entries: [], recovers: true };
  const clocksMs: Record<string, number> = { 'a#1': YEAR_2026, 'b#2': YEAR_2026 + 100_000, 'c#2': YEAR_2026 - 100_000 };
  const options = { name: 'a', names, machine: NOTHING, leaseMs: LEASE_MS, boot: '', durable: true, saved };
  const replica = new Replica({ ...options, random: () => 0, wallMs: () => clocksMs['a#1'] as number }, 0);
  replica.handle({ type: 'tick' }, 10 * LEASE_MS);
  const effects = ['c#2', 'b#2'].flatMap((from) => {
    const reply = { type: 'vote-reply', from, to: 'a#1', term: 2, pre: true, granted: true } as const;
    return replica.handle({ type: 'message', message: { ...reply, wallMs: clocksMs[from] } }, 10 * LEASE_MS + 1);
  });
  const terms = effects.flatMap((effect) =>
    effect.type === 'send' ? [(effect.message as { term: number }).term] : [],
  );
  expect(Math.min(...terms)).toBe((YEAR_2026 + 100_000) * 1000);
});
