/** The client side of a lock session: which locks it trusts, and until when. */
import { expect, test, vi } from 'vitest';
import { type ClientEffect, type ClientInput, LockClient } from '../../../src/modules/lock/client.js';
import type { Call, LockResponse } from '../../../src/modules/lock/commands.js';

const TTL_MS = 1000;
const NEVER = Number.POSITIVE_INFINITY;

/** A client whose calls are answered by hand. */
function setup() {
  let keys = 0;
  const machine = new LockClient({ ttlMs: TTL_MS, newKey: () => `key${keys++}` });
  const calls: { call: number; what: Call; timeoutMs: number }[] = [];
  const heard: ClientEffect[] = [];
  const input = (input: ClientInput, nowMs: number, sleptMs?: number) => {
    for (const effect of machine.handle(input, nowMs, sleptMs)) {
      if (effect.type === 'call') calls.push(effect);
      else heard.push(effect);
    }
  };
  const last = () => calls.at(-1) as { call: number; what: Call };
  const view = (
    turn: number,
    answers: Extract<LockResponse, { type: 'view' }>['answers'],
    grants: [number, number][] = [],
  ) => ({ type: 'view', session: 7, turn, answers, grants }) as const;
  return {
    machine,
    calls,
    heard: () => heard.splice(0),
    input,
    last,
    view,
    acquire: (claim: number, nowMs: number, more: { isTry?: boolean; timeoutMs?: number } = {}) =>
      input({ type: 'acquire', claim, name: 'a', isTry: false, timeoutMs: NEVER, ...more }, nowMs),
    answer: (answer: LockResponse, nowMs: number) =>
      input({ type: 'answer', call: last().call, response: answer }, nowMs),
    fail: (nowMs: number) => input({ type: 'failed', call: last().call }, nowMs),
    /** Grants the client lock `a` as claim 1 at time 0. */
    hold() {
      this.acquire(1, 0);
      this.answer({ type: 'opened', session: 7 }, 0);
      this.answer(view(1, [50]), 0);
      expect(heard.splice(0)).toEqual([{ type: 'granted', claim: 1, token: 50 }]);
    },
  };
}

test('opens a session for its first claim', () => {
  const it = setup();
  expect(it.machine.wakeAtMs).toBe(NEVER);
  it.acquire(1, 0);
  it.answer({ type: 'opened', session: 7 }, 5);
  it.answer(it.view(1, ['waiting']), 10);
  it.input({ type: 'told', response: it.view(1, ['waiting'], [[1, 99]]) }, 20);
  expect(it.heard()).toEqual([{ type: 'granted', claim: 1, token: 99 }]);
  // A duplicate notification changes nothing. The next turn acknowledges the grant.
  it.input({ type: 'told', response: it.view(1, ['waiting'], [[1, 99]]) }, 30);
  it.input({ type: 'tick' }, 400);
  expect(it.heard()).toEqual([]);
  expect(it.calls.map(({ what }) => what)).toEqual([
    { type: 'open', key: 'key0', ttlMs: TTL_MS, previous: 0 },
    { type: 'turn', session: 7, turn: 1, seen: 0, operations: [{ type: 'acquire', claim: 1, name: 'a' }] },
    { type: 'turn', session: 7, turn: 2, seen: 99, operations: [] },
  ]);
});

test('counts the TTL from a call’s first attempt', () => {
  const it = setup();
  it.hold();
  it.input({ type: 'tick' }, 340);
  it.fail(590);
  it.input({ type: 'tick' }, 640);
  it.answer(it.view(2, []), 700);
  expect(it.machine.untilMs).toBe(340 + 800);
});

test('expires before the voters do, ignoring late responses', () => {
  const it = setup();
  it.hold();
  it.acquire(2, 10);
  expect(it.machine.wakeAtMs).toBe(800);
  expect(it.machine.holds(1, 799)).toBe(true);
  expect(it.machine.holds(1, 800)).toBe(false);
  // The process was paused, so the queued grant and keep-alive response are stale.
  it.input({ type: 'told', response: it.view(2, ['waiting'], [[2, 60]]) }, 5000);
  expect(it.heard()).toEqual([{ type: 'lost', claim: 1 }]);
  // Waiting claims are requested again in a new session that replaces the old one.
  expect(it.last().what).toEqual({ type: 'open', key: 'key1', ttlMs: TTL_MS, previous: 7 });
});

test('needs a fresh response when its clocks disagree', () => {
  const it = setup();
  it.hold();
  it.acquire(2, 50);
  it.input({ type: 'extend', claim: 1 }, 60);
  it.acquire(3, 60);
  it.answer(it.view(2, ['waiting']), 100);
  // The host has slept for 900 ms, or its wall clock was set forward by that much.
  it.input({ type: 'tick' }, 110, 900);
  expect([it.machine.holds(1, 110), it.machine.holds(3, 110), it.heard()]).toEqual([false, false, []]);
  // It was granted earlier, and may have another holder by now.
  it.answer(it.view(3, [60]), 120);
  expect(it.heard()).toEqual([]);
  expect(it.last().what).toMatchObject({ turn: 4 });
  it.answer(it.view(4, []), 130);
  expect(it.heard()).toEqual([
    { type: 'granted', claim: 3, token: 60 },
    { type: 'extended', claim: 1 },
  ]);
  expect(it.machine.untilMs).toBe(120 + 800);
  expect(it.machine.remainingMs(1, 130, 1200)).toBe(790 - 300);
});

test('a short sleep only shortens the remaining TTL', () => {
  const it = setup();
  it.hold();
  it.input({ type: 'tick' }, 100, 300);
  expect([it.machine.remainingMs(1, 100), it.last().what]).toEqual([400, expect.objectContaining({ turn: 2 })]);
  it.input({ type: 'tick' }, 499);
  expect([it.machine.holds(1, 499), it.machine.holds(1, 500)]).toEqual([true, false]);
});

test('loses locks that the voters do not confirm soon', () => {
  for (const [atMs, lostMs] of [
    [100, 350],
    [700, 800],
  ] as const) {
    const it = setup();
    it.hold();
    it.input({ type: 'tick' }, atMs, 1e9);
    it.input({ type: 'tick' }, lostMs - 1);
    expect([it.heard(), it.machine.wakeAtMs]).toEqual([[], lostMs]);
    it.input({ type: 'tick' }, lostMs);
    expect(it.heard()).toEqual([{ type: 'lost', claim: 1 }]);
  }
});

test('ignores a response that took longer than the TTL', () => {
  const it = setup();
  it.acquire(1, 0);
  it.answer({ type: 'opened', session: 7 }, 10);
  it.answer(it.view(1, [50]), 811);
  expect(it.heard()).toEqual([]);
  expect(it.last().what).toMatchObject({ type: 'open', previous: 7 });
});

test('an ended session loses its locks and retries waiters', () => {
  const it = setup();
  it.hold();
  it.acquire(2, 10);
  it.answer(it.view(2, ['waiting']), 20);
  it.input({ type: 'tick' }, 350);
  it.answer({ type: 'gone' }, 360);
  expect(it.heard()).toEqual([{ type: 'lost', claim: 1 }]);
  it.answer({ type: 'opened', session: 8 }, 370);
  const acquire = { type: 'acquire', claim: 2, name: 'a' };
  expect(it.last().what).toEqual({ type: 'turn', session: 8, turn: 1, seen: 0, operations: [acquire] });
});

test('sends keep-alives only while it has claims', () => {
  const it = setup();
  it.hold();
  expect(it.machine.wakeAtMs).toBeCloseTo(TTL_MS / 3);
  it.input({ type: 'release', claim: 1 }, 100);
  expect(it.last().what).toMatchObject({ turn: 2, operations: [{ type: 'release', claim: 1 }] });
  it.answer(it.view(2, ['done']), 110);
  expect(it.heard()).toEqual([{ type: 'released', claim: 1 }]);
  expect(it.machine.wakeAtMs).toBe(NEVER);
  // The next one uses the session as long as it has time, and a new one after.
  it.acquire(2, 700);
  expect(it.last().what).toMatchObject({ type: 'turn', session: 7 });
});

test('reports no quorum after a TTL without responses', () => {
  const it = setup();
  it.acquire(1, 0);
  let nowMs = 0;
  for (let attempts = 0; it.machine.claims > 0; attempts++) {
    expect(attempts).toBeLessThan(10);
    nowMs += 250;
    it.fail(nowMs);
    nowMs += 50;
    it.input({ type: 'tick' }, nowMs);
  }
  expect(it.heard()).toMatchObject([{ type: 'refused', claim: 1, code: 'ERR_NO_QUORUM' }, { type: 'released' }]);
  expect(nowMs).toBeLessThanOrEqual(1.5 * TTL_MS);
  // It stops retrying once no claim is waiting.
  expect(it.machine.wakeAtMs).toBe(NEVER);
});

test('a process pause does not count as lost quorum', () => {
  const it = setup();
  it.acquire(1, 0);
  it.fail(60_000);
  expect(it.heard()).toEqual([]);
  it.input({ type: 'tick' }, 60_050);
  // What was opened so long ago is no good any more.
  it.answer({ type: 'opened', session: 6 }, 60_060);
  expect(it.last().what).toMatchObject({ type: 'open', previous: 6 });
  it.answer({ type: 'opened', session: 7 }, 60_070);
  it.answer(it.view(1, [50]), 60_080);
  expect(it.heard()).toEqual([{ type: 'granted', claim: 1, token: 50 }]);
});

test('a timeout names its cause and releases late grants', () => {
  const it = setup();
  it.acquire(1, 0, { timeoutMs: 200 });
  it.input({ type: 'tick' }, 200);
  expect(it.heard()).toEqual([
    { type: 'refused', claim: 1, code: 'ERR_NO_QUORUM' },
    { type: 'released', claim: 1 },
  ]);
  it.acquire(2, 210, { timeoutMs: 200 });
  it.answer({ type: 'opened', session: 7 }, 220);
  it.answer(it.view(1, ['waiting']), 230);
  it.input({ type: 'tick' }, 410);
  expect(it.heard()).toEqual([{ type: 'refused', claim: 2, code: 'ERR_TIMEOUT' }]);
  expect(it.last().what).toMatchObject({ operations: [{ type: 'release', claim: 2 }] });
  // The grant was in flight.
  it.answer(it.view(2, ['done'], [[2, 70]]), 420);
  expect(it.heard()).toEqual([{ type: 'released', claim: 2 }]);
});

test('releases a cancelled in-flight claim in the next call', () => {
  const it = setup();
  it.acquire(1, 0);
  it.answer({ type: 'opened', session: 7 }, 5);
  it.input({ type: 'release', claim: 1 }, 10);
  it.answer(it.view(1, [50]), 20);
  expect(it.heard()).toEqual([]);
  expect(it.last().what).toMatchObject({ turn: 2, operations: [{ type: 'release', claim: 1 }] });
});

test('a try is answered either way', () => {
  const it = setup();
  it.acquire(1, 0, { isTry: true });
  it.answer({ type: 'opened', session: 7 }, 5);
  it.answer(it.view(1, ['held']), 10);
  expect(it.heard()).toEqual([{ type: 'refused', claim: 1, code: 'held' }]);
  expect(it.machine.claims).toBe(0);
});

test('extending waits for a turn that was begun afterwards', () => {
  const it = setup();
  it.hold();
  it.acquire(2, 10);
  it.input({ type: 'extend', claim: 1 }, 20);
  it.answer(it.view(2, ['waiting']), 30);
  expect(it.heard()).toEqual([]);
  it.answer(it.view(3, []), 40);
  expect(it.heard()).toEqual([{ type: 'extended', claim: 1 }]);
  expect(it.machine.untilMs).toBe(30 + 800);
});

test('closing gives everything back and ends the session', () => {
  const it = setup();
  it.hold();
  it.acquire(2, 10);
  it.answer(it.view(2, ['waiting']), 20);
  it.input({ type: 'close' }, 30);
  expect(it.heard()).toEqual([
    { type: 'lost', claim: 1 },
    { type: 'refused', claim: 2, code: 'ERR_CLOSED' },
  ]);
  expect(it.last().what).toMatchObject({ operations: [{ type: 'close' }] });
  it.acquire(3, 35);
  it.answer(it.view(3, ['done']), 40);
  expect(it.heard()).toEqual([{ type: 'refused', claim: 3, code: 'ERR_CLOSED' }, { type: 'closed' }]);
});

test('earlier failed attempts do not count against new claims', () => {
  const it = setup();
  it.hold();
  for (let nowMs = 400; nowMs < 800; nowMs += 100) {
    it.input({ type: 'tick' }, nowMs);
    it.fail(nowMs + 40);
  }
  it.input({ type: 'tick' }, 800);
  expect(it.heard()).toEqual([{ type: 'lost', claim: 1 }]);
  it.acquire(2, 10_000);
  for (let nowMs = 10_000; nowMs < 10_700; nowMs += 300) {
    it.fail(nowMs + 250);
    it.input({ type: 'tick' }, nowMs + 300);
    expect(it.heard()).toEqual([]);
  }
  it.fail(11_150);
  expect(it.heard()).toMatchObject([{ code: 'ERR_NO_QUORUM' }, { type: 'released' }]);
});

test('scans its claims only when a deadline is due', () => {
  const it = setup();
  it.acquire(1, 0, { timeoutMs: 700 });
  for (let claim = 2; claim <= 900; claim++) it.acquire(claim, 0);
  const looks = [vi.spyOn(Map.prototype, Symbol.iterator), vi.spyOn(Map.prototype, 'values')];
  it.input({ type: 'tick' }, 10);
  expect(it.machine.wakeAtMs).toBe(700);
  const looked = looks.map(({ mock }) => mock.calls.length);
  for (const look of looks) look.mockRestore();
  expect(looked).toEqual([0, 0]);
  it.input({ type: 'tick' }, 700);
  expect(it.heard()[0]).toEqual({ type: 'refused', claim: 1, code: 'ERR_NO_QUORUM' });
  expect(it.machine.wakeAtMs).toBe(NEVER);
});

test('a hint of a grant makes the client ask the voters', () => {
  const { acquire, answer, calls, heard, input, last, view } = setup();
  acquire(1, 0);
  answer({ type: 'opened', session: 7 }, 0);
  answer(view(1, ['waiting']), 0);
  const hint = view(1, [], [[1, 99]]);
  input({ type: 'hinted', response: { ...hint, session: 8 } }, 1);
  expect(calls).toHaveLength(2);
  input({ type: 'hinted', response: hint }, 2);
  expect([heard(), last().what]).toMatchObject([[], { turn: 2, operations: [] }]);
  answer(view(2, [], [[1, 50]]), 3);
  expect([heard(), calls.length]).toEqual([[{ type: 'granted', claim: 1, token: 50 }], 3]);
});
