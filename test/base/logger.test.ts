/** Loggers: silent by default, compatible with common libraries, and harmless when they fail. */
import { describe, expect, test, vi } from 'vitest';
import { resolveLogger } from '../../src/base/logger.js';
import { createCluster, defineMessage, type Logger } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { alone, failing, Harness, recorder, settled } from '../support/cluster-harness.js';

/** Calls of a logger's methods, in order, as `[level, ...arguments]`. */
function methods(names: readonly string[]) {
  const calls: unknown[][] = [];
  const logger = Object.fromEntries(
    names.map((name) => [
      name,
      function (this: unknown, ...line: unknown[]) {
        expect(this).toBe(logger);
        calls.push([name, ...line]);
      },
    ]),
  );
  return { calls, logger: logger as unknown as Logger & Record<string, unknown> };
}

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error'] as const;

test('without a logger nothing is written, not even by the platform', async () => {
  const written = [vi.spyOn(process.stdout, 'write'), vi.spyOn(process.stderr, 'write')];
  try {
    const log = resolveLogger().withGroup('a').with({ b: 1 });
    for (const level of LEVELS) log[level]('nothing', { c: 2 });
    await using a = await createCluster({ transport: createMemoryNetwork().transport() });
    a.on('metadata', failing('unheard'));
    a.setMetadata({ x: 1 });
    await settled();
    expect(a.stats().handlersFailed).toBe(1);
    for (const spy of written) expect(spy).not.toHaveBeenCalled();
  } finally {
    for (const spy of written) spy.mockRestore();
  }
});

test('each level gets its message, fields and `this`', () => {
  const { calls, logger } = methods(LEVELS);
  const log = resolveLogger(logger);
  for (const level of LEVELS) log[level](`at ${level}`);
  log.info('with', { a: 1 });
  log.info('without', {});
  expect(calls).toEqual([
    ...LEVELS.map((level) => [level, `at ${level}`]),
    ['info', 'with', { a: 1 }],
    ['info', 'without'],
  ]);
});

test('trace may be missing: then it is silent', () => {
  const { calls, logger } = methods(['debug', 'info', 'warn', 'error']);
  resolveLogger(logger).trace('nothing');
  expect(calls).toEqual([]);
});

test('without with and withGroup, each line gets names and fields', () => {
  const { calls, logger } = methods(LEVELS);
  const log = resolveLogger(logger).withGroup('iso').with({ id: 1 }).withGroup('tcp').with({ port: 2 });
  log.warn('closed', { port: 3, why: 'idle' });
  log.info('plain');
  expect(calls).toEqual([
    ['warn', 'iso.tcp: closed', { id: 1, port: 3, why: 'idle' }],
    ['info', 'iso.tcp: plain', { id: 1, port: 2 }],
  ]);
});

test('uses the child loggers that with and withGroup return', () => {
  const lines: unknown[][] = [];
  const structured = (group: string, fields: object): Logger => ({
    debug: (...line) => lines.push([group, fields, ...line]),
    info: (...line) => lines.push([group, fields, ...line]),
    warn: (...line) => lines.push([group, fields, ...line]),
    error: (...line) => lines.push([group, fields, ...line]),
    with: (more) => structured(group, { ...fields, ...more }),
    withGroup: (name) => structured(`${group}/${name}`, fields),
  });
  resolveLogger(structured('', {})).withGroup('iso').with({ id: 1 }).info('hello', { n: 2 });
  expect(lines).toEqual([['/iso', { id: 1 }, 'hello', { n: 2 }]]);
});

test('one of the two may be missing, or return nothing', () => {
  const { calls, logger } = methods(LEVELS);
  logger.with = () => {};
  resolveLogger(logger).withGroup('iso').with({ id: 1 }).info('hello');
  expect(calls).toEqual([['info', 'iso: hello', { id: 1 }]]);
});

test('pino, which has bindings, gets the fields first', () => {
  const { calls, logger } = methods(LEVELS);
  logger.bindings = () => ({});
  const log = resolveLogger(logger).withGroup('iso');
  log.info('plain');
  log.warn('dropped', { detail: 'x' });
  expect(calls).toEqual([
    ['info', 'iso: plain'],
    ['warn', { detail: 'x' }, 'iso: dropped'],
  ]);
});

describe('in a cluster', () => {
  test('logs the start', async () => {
    const logger = recorder();
    const [, a] = await alone({ logger });
    expect(logger.lines[0]).toBe('info: isogossip: member started');
    expect(logger.fields[0]).toEqual({ id: a.id, address: 'm0' });
  });

  test('a throwing logger is harmless', async () => {
    const h = new Harness();
    let calls = 0;
    const throwing = () => {
      calls++;
      throw new Error('disk full');
    };
    const logger = { trace: throwing, debug: throwing, info: throwing, warn: throwing, error: throwing };
    const [a, b] = await h.pair({ logger });
    const heard: unknown[] = [];
    b.on('message', failing('a handler too'));
    b.on('message', ({ data }) => heard.push(data));
    a.broadcast(defineMessage(129), 1);
    await settled();
    expect(heard).toEqual([1]);
    expect(calls).toBeGreaterThanOrEqual(3);
    await b.leave();
    await settled();
    expect(a.member(b.id)?.state).toBe('leaving');
  });
});
