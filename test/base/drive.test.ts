/** The state machine driver, with a machine that returns the effects listed in each input. */
import { getEventListeners } from 'node:events';
import { describe, expect, test } from 'vitest';
import { Driver, End, TurnDriver, whenAborted } from '../../src/base/drive.js';
import { failing, settled, VirtualClock } from '../support/cluster-harness.js';

interface Input {
  readonly type: string;
  readonly effects?: readonly Effect[];
}
interface Effect {
  readonly type: string;
  readonly run?: () => Promise<void> | void;
}

interface Options {
  wakeAtMs?: () => number;
  /** What the machine does while it handles an input. */
  within?: (type: string) => void;
}

function machine<D extends typeof Driver | typeof TurnDriver>(Kind: D, options: Options = {}) {
  const { wakeAtMs = () => Number.POSITIVE_INFINITY, within = () => {} } = options;
  const clock = new VirtualClock();
  const heard: string[] = [];
  const done: string[] = [];
  const failed: string[] = [];
  const driven = {
    handle(input: Input) {
      heard.push(input.type);
      if (input.type === 'bad') throw new Error('no');
      within(input.type);
      return [...(input.effects ?? [])];
    },
    wakeAtMs,
    perform({ type, run }: Effect) {
      done.push(type);
      return run?.();
    },
    failed: (error: unknown, { type }: Input | Effect) => void failed.push(`${type}: ${(error as Error).message}`),
    done: () => void done.push('.'),
  };
  const driver = new Kind<Input, Effect>(driven, clock) as InstanceType<typeof Driver<Input, Effect>>;
  return { driver, clock, heard, done, failed };
}

const say = (...types: string[]): Input => ({ type: 'say', effects: types.map((type) => ({ type })) });
const fail = failing('broken');

test('reports a failed effect and performs the rest', () => {
  const { driver, done, failed } = machine(Driver);
  const effects = [{ type: 'a', run: fail }, { type: 'b' }, { type: 'c', run: fail }, { type: 'd' }];
  driver.dispatch({ type: 'all', effects });
  driver.dispatch(say('e'));
  expect(done).toEqual(['a', 'b', 'c', 'd', 'e']);
  expect(failed).toEqual(['a: broken', 'c: broken']);
});

test('handles a nested input at once, and queues its effects', () => {
  const { driver, heard, done } = machine(Driver);
  const run = () => {
    driver.dispatchOrThrow(say('c'));
    expect(heard).toEqual(['first', 'say']);
  };
  driver.dispatchOrThrow({ type: 'first', effects: [{ type: 'a', run }, { type: 'b' }] });
  expect(done).toEqual(['a', 'b', 'c']);
});

test("ask throws the machine's error, and tell reports it", () => {
  const { driver, done, failed } = machine(Driver);
  expect(() => driver.dispatchOrThrow({ type: 'bad' })).toThrow('no');
  expect(failed).toEqual([]);
  expect(driver.dispatch({ type: 'bad' })).toBe(true);
  expect(failed).toEqual(['bad: no']);
  // Within an effect it is that effect's failure, unless it is caught there.
  const effects = [{ type: 'a', run: () => void driver.dispatchOrThrow({ type: 'bad' }) }, { type: 'b' }];
  driver.dispatchOrThrow({ type: 'all', effects });
  expect(failed).toEqual(['bad: no', 'a: no']);
  expect(done).toEqual(['a', 'b']);
});

describe('a machine with asynchronous effects', () => {
  test('queues a limited number of inputs during an effect', async () => {
    const { driver, heard, done } = machine(TurnDriver);
    let saved = () => {};
    const run = () => {
      driver.dispatch(say('b'));
      return new Promise<void>((resolve) => {
        saved = resolve;
      });
    };
    driver.dispatch({ type: 'first', effects: [{ type: 'save', run }, { type: 'a' }] });
    let taken = 1;
    while (driver.dispatch(say('c'))) taken++;
    expect(taken).toBe(1024);
    expect((driver as TurnDriver<Input, Effect>).waiting).toBe(1024);
    await settled();
    expect([heard, done]).toEqual([['first'], ['save']]);
    saved();
    await settled();
    expect(done.slice(0, 7)).toEqual(['save', 'a', '.', 'b', '.', 'c', '.']);
    expect(heard).toHaveLength(1025);
    expect((driver as TurnDriver<Input, Effect>).waiting).toBe(0);
  });

  test('reports synchronous and asynchronous failures, and continues', async () => {
    const { driver, done, failed } = machine(TurnDriver);
    const effects = [{ type: 'a', run: async () => fail() }, { type: 'b', run: fail }, { type: 'c' }];
    driver.dispatch({ type: 'all', effects });
    driver.dispatch({ type: 'bad' });
    driver.dispatch(say('d'));
    await settled();
    expect(done).toEqual(['a', 'b', 'c', '.', '.', 'd', '.']);
    expect(failed).toEqual(['a: broken', 'b: broken', 'bad: no']);
  });

  test('finishes an input before handling a nested one', () => {
    const log: string[] = [];
    const { driver, heard, done } = machine(TurnDriver, {
      within(type) {
        if (type === 'outer') driver.dispatch(say('inner'));
        log.push(`${type} is handled`);
      },
    });
    driver.dispatch({ type: 'outer', effects: [{ type: 'outer' }] });
    expect(log).toEqual(['outer is handled', 'say is handled']);
    expect([heard, done]).toEqual([
      ['outer', 'say'],
      ['outer', '.', 'inner', '.'],
    ]);
  });
});

test('one timer wakes a machine, however long the delay', async () => {
  /** Longer than platform timers support: they would fire at once. */
  const farMs = 2 ** 32;
  let atMs = 50;
  const { driver, clock, heard } = machine(Driver, { wakeAtMs: () => atMs });
  const delays: number[] = [];
  const { schedule } = clock;
  clock.schedule = (delayMs, run) => {
    delays.push(delayMs);
    return schedule.call(clock, delayMs, run);
  };
  for (let i = 0; i < 3; i++) driver.dispatch(say());
  expect(clock.pending).toBe(1);
  atMs = farMs;
  await clock.advance(50);
  expect(heard).toEqual(['say', 'say', 'say', 'tick']);
  expect(clock.pending).toBe(1);
  await clock.advance(farMs - 51);
  expect(Math.max(...delays)).toBeLessThan(2 ** 31);
  const early = heard.length;
  atMs = Number.POSITIVE_INFINITY;
  await clock.advance(1);
  expect(heard).toHaveLength(early + 1);
  expect(clock.pending).toBe(0);
});

test.each([Driver, TurnDriver])(
  '%o: a machine that fails at every tick does not keep the processor busy',
  async (Kind) => {
    const clock = new VirtualClock();
    const failures: number[] = [];
    const failed = () => void failures.push(clock.now());
    const driven = { handle: fail, wakeAtMs: () => 10, perform() {}, failed, done() {} };
    const driver = new Kind(driven, clock);
    driver.arm();
    await clock.advance(3500);
    expect(failures).toEqual([10, 1010, 2010, 3010]);
  },
);

test.each([Driver, TurnDriver])('%o: once stopped, it rejects inputs but finishes accepted ones', async (Kind) => {
  const { driver, clock, heard, done } = machine(Kind, { wakeAtMs: () => 100 });
  const run = () => driver.stop();
  driver.dispatch({ type: 'all', effects: [{ type: 'a', run }, { type: 'b' }] });
  expect(driver.dispatch(say('c'))).toBe(false);
  await clock.advance(1000);
  expect([heard, done.slice(0, 2), clock.pending]).toEqual([['all'], ['a', 'b'], 0]);
});

test('a shutdown runs once, even when called from within', async () => {
  const end = new End();
  let runs = 0;
  let within: Promise<void> | undefined;
  const run = async () => {
    runs++;
    expect(end.begun).toBe(true);
    within ??= end.begin(run);
  };
  expect(end.begun).toBe(false);
  const first = end.begin(run);
  expect(within).toBe(first);
  expect(end.begin(run)).toBe(first);
  await first;
  expect(runs).toBe(1);
  const broken = new End();
  await expect(broken.begin(async () => fail())).rejects.toThrow('broken');
});

test('all abort callbacks of a signal share one listener', async () => {
  const controller = new AbortController();
  const { signal } = controller;
  const ended: number[] = [];
  const stops = Array.from({ length: 20 }, (_, i) => whenAborted(signal, () => void ended.push(i)));
  expect(getEventListeners(signal, 'abort')).toHaveLength(1);
  for (const stop of stops) stop();
  expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  for (let i = 0; i < 20; i++) stops[i] = whenAborted(signal, () => void ended.push(i));
  stops.forEach((stop, i) => void (i % 2 && stop()));
  controller.abort();
  expect(ended).toEqual([0, 2, 4, 6, 8, 10, 12, 14, 16, 18]);
  // After the abort, the callback runs soon, but never synchronously.
  whenAborted(signal, () => void ended.push(20));
  whenAborted(signal, () => void ended.push(21))();
  expect(ended).toHaveLength(10);
  await settled();
  expect(ended.slice(10)).toEqual([20]);
  whenAborted(signal, () => void ended.push(22));
  await settled();
  expect(ended.slice(10)).toEqual([20, 22]);
});
