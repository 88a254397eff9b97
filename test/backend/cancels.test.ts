import { expect, test } from 'vitest';
import { defineRequest } from '../../src/index.js';
import { pass, withBackend } from './world.js';

const world = withBackend();

test("a cancel reaches a request's handler over the relay", async () => {
  const [caller, worker] = [await world.start({ latencyMs: 5 }), await world.start({ latencyMs: 5 })];
  await pass(3000);
  const report = defineRequest<null, null>('report', { cancellable: true });
  const signals: AbortSignal[] = [];
  worker.handle(report, ({ signal }) => new Promise(() => signals.push(signal)));
  const result = caller.request(worker.id, report, null, { timeoutMs: 1000 }).catch(({ code }) => code);
  await pass(900);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  await pass(400);
  expect([await result, signals[0]?.reason?.code]).toEqual(['ERR_TIMEOUT', 'ERR_ABORTED']);
});
