/** Hooks of the option `tracing` only observe, whatever they do. */
import { describe, expect, test, vi } from 'vitest';
import { createTracer, type Tracing } from '../../src/base/tracing.js';

const settled = () => new Promise((resolve) => setImmediate(resolve));
const own = new Error('from the handler');
const fail = (error: unknown = new Error('from the hook')): never => {
  throw error;
};
const quietly = async (run: () => unknown) => (async () => run())().catch(() => {});

describe.each<[string, number, NonNullable<Tracing['around']>]>([
  ['returns the result', 0, (_, run) => run()],
  ['awaits the result', 0, async (_, run) => await run()],
  ['replaces the result', 0, (_, run) => quietly(run).then(() => true)],
  ['calls run twice', 0, (_, run) => quietly(run).then(run)],
  ['never ends', 0, (_, run) => quietly(run).then(() => new Promise(() => {}))],
  ['omits run', 1, () => true],
  ['calls run late', 1, (_, run) => Promise.resolve().then(run)],
  ['throws first', 1, () => fail()],
  ['throws afterwards', 1, (_, run) => [quietly(run), fail()]],
  ['rejects afterwards', 1, (_, run) => quietly(run).then(() => fail())],
])('a hook that %s', (_, reports, around) => {
  test.each<[string, () => unknown, unknown]>([
    ['returns', () => false, { value: false }],
    ['resolves', () => settled().then(() => false), { value: false }],
    ['throws', () => fail(own), { reason: own }],
    ['rejects', () => settled().then(() => fail(own)), { reason: own }],
  ])('does not affect a handler that %s', async (_, body, outcome) => {
    const [failed, handler] = [vi.fn(), vi.fn(body)];
    const result = (async () => createTracer({ around }, failed).run('request', 'save', handler))();
    expect(handler).toHaveBeenCalledTimes(1);
    expect(await Promise.allSettled([result])).toMatchObject([outcome]);
    await settled();
    expect(handler).toHaveBeenCalledTimes(1);
    expect(failed).toHaveBeenCalledTimes(reports);
  });
});

test('a returned query builder runs its query once', async () => {
  const then = vi.fn((resolve) => resolve(1));
  const tracer = createTracer({ around: async (_, run) => await run() }, fail);
  expect(await tracer.run('request', 'save', () => ({ then }) as PromiseLike<number>)).toBe(1);
  expect(then).toHaveBeenCalledTimes(1);
});

test.each([() => 'x'.repeat(256), () => 'a\n', () => 'é', () => ({}), async () => fail(), () => fail()])(
  'a faulty inject is reported, and sends nothing: %#',
  (inject) => {
    const failed = vi.fn();
    expect(createTracer({ inject } as Tracing, failed).inject?.()).toBeUndefined();
    expect(failed).toHaveBeenCalledExactlyOnceWith(expect.any(Error), 'tracing.inject');
  },
);

test('an invalid received context never reaches the hook', () => {
  const around = vi.fn((_, run) => run());
  createTracer({ around }, fail).run('request', 130, () => {}, { context: [] as never, browserContext: 'a\nb' });
  expect(around.mock.calls[0]?.[0]).toEqual({ kind: 'request', name: '130' });
});
