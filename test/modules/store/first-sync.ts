/** A first sync between two state machines, over a link with a delay, a bandwidth and losses. */
import { makeEntry } from '../../../src/modules/store/entry.js';
import { timeAt } from '../../../src/modules/store/hybrid-clock.js';
import type { Effect, Input, ReplicaOptions } from '../../../src/modules/store/machine.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import { Replica } from '../../../src/modules/store/replica.js';
import { Random } from '../../../src/protocol/random.js';
import { EventQueue } from '../../../src/testing/event-queue.js';

const START_MS = Date.UTC(2026, 0, 1);
const ROUND_TRIP_MS = 100;

interface FirstSync {
  keys: number;
  value?: unknown;
  seed?: number;
  bytesPerS?: number;
  /** The share of responses that are lost. */
  loss?: number;
  /** Responses are delayed by up to this, so they overtake each other. */
  jitterMs?: number;
  isSourceLeaf?: boolean;
  isTargetLeaf?: boolean;
  /** The source's send queue fills up after this many pages. */
  congestedAfter?: number;
  /** The limit of the new replica. */
  cellsMax?: number;
  source?: typeof Replica;
  target?: typeof Replica;
}

/** Runs until the new replica first reports that it has synced. */
export function firstSync(given: FirstSync) {
  const { keys, value = 'x'.repeat(60), bytesPerS = Infinity, loss = 0, jitterMs = 0, cellsMax = 1e6 } = given;
  const random = new Random(given.seed ?? 1);
  const encodedBytes = (message: object) => JSON.stringify(message).length;
  const options = (letter: string, cellsMax: number): ReplicaOptions => ({
    name: 's',
    writer: letter.repeat(16),
    random: () => random.unit(),
    limits: { ...DEFAULT_STORE_LIMITS, cellsMax },
    syncIntervalMs: 10_000,
    tombstoneMs: 86_400_000,
    clockDriftMaxMs: 60_000,
    encodedBytes: given.isSourceLeaf ? undefined : encodedBytes,
  });
  const source = new (given.source ?? Replica)(options('a', 1e6));
  const target = new (given.target ?? Replica)(options('b', cellsMax));
  const data = { kind: 'register', field: '', writer: 'a'.repeat(16), removed: false, expiresAtMs: 0, value } as const;
  for (let i = 0; i < keys; i++)
    source.table.merge(makeEntry({ ...data, key: `k/${i}`, time: timeAt(START_MS) }, 40 + String(value).length));

  const agenda = new EventQueue();
  const seen = { pages: 0, inFlightMax: 0, pageBytesMax: 0, queuedMsMax: 0, congestedBytes: [] as number[], keys: -1 };
  let [nowMs, freeMs, inFlight] = [0, 0, 0];
  const respond = ({ what, message, ref }: Extract<Effect, { type: 'ask' }>) => {
    const isCongested = seen.pages >= (given.congestedAfter ?? Infinity);
    const asked = { type: 'asked', from: 'b', what, message, ref, isCongested } as const;
    const effects = source.handle(asked, nowMs, START_MS + nowMs);
    const response = effects.find((one) => one.type === 'answer')?.message as object;
    const bytes = encodedBytes(response);
    if (what === 'pull') seen.pages++;
    if (isCongested) seen.congestedBytes.push(bytes);
    seen.pageBytesMax = Math.max(seen.pageBytesMax, bytes);
    seen.inFlightMax = Math.max(seen.inFlightMax, ++inFlight);
    freeMs = Math.max(freeMs, nowMs) + (1000 * bytes) / bytesPerS;
    seen.queuedMsMax = Math.max(seen.queuedMsMax, freeMs - nowMs);
    const happen = () => {
      inFlight--;
      if (random.unit() >= loss) input({ type: 'answered', from: 'a', message: response, ref });
    };
    agenda.add(freeMs + ROUND_TRIP_MS + random.unit() * jitterMs, { happen });
  };
  const input = (one: Input) => {
    for (const effect of target.handle(one, nowMs, START_MS + nowMs)) {
      if (effect.type === 'ask') respond(effect);
      if (effect.type === 'synced') seen.keys = target.table.size;
    }
  };
  input({
    type: 'members',
    alive: ['a'],
    all: ['a'],
    full: given.isSourceLeaf ? [] : ['a'],
    isLeaf: given.isTargetLeaf ?? false,
  });
  while (seen.keys < 0 && nowMs < 3_600_000) {
    nowMs = Math.max(nowMs, Math.min(agenda.nextMs, target.wakeAtMs));
    if (agenda.nextMs <= nowMs) agenda.take()?.happen(nowMs);
    else input({ type: 'tick' });
  }
  return { ...seen, roundTrips: nowMs / ROUND_TRIP_MS, failed: target.counters.comparisonsFailed ?? 0 };
}
