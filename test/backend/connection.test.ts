import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test, vi } from 'vitest';
import type { Backend, SavingRisk } from '../../src/backend/backend.js';
import type { Cluster } from '../../src/index.js';
// `createStore` loads it on demand, which takes real time.
import '../../src/modules/store/durable.js';
import { type LogItem, type Logs, logsOf } from '../../src/modules/backend-logs.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { recordsOf } from '../../src/modules/lock/record.js';
import type { StoreOptions } from '../../src/modules/store/options.js';
import { createStore } from '../../src/modules/store/store.js';
import { pass, withBackend } from './world.js';

const world = withBackend();

test('statistics show latency, an outage and its end', async () => {
  const records = recordsOf(await world.start({ latencyMs: 10 }));
  expect(records?.stats()).toEqual({ connected: false, calls: 0, errors: 0, totalMs: 0, latencyMs: 0 });
  await pass(500);
  expect(records?.stats()).toEqual({ connected: true, calls: 2, errors: 0, totalMs: 40, latencyMs: 20 });
  world.backend.stop();
  await pass(3000);
  expect(records?.stats()).toMatchObject({ connected: false, calls: 2, errors: expect.toSatisfy((n) => n > 0) });
  world.backend.fault = undefined;
  await pass(2000);
  expect(records?.stats().connected).toBe(true);
});

test('a trim goes on until all its pieces are deleted', async () => {
  const { logs } = world.backend;
  for (let count = 0; count < 20; count++) await logs.appendLog('log', new Uint8Array());
  const last = logs.items.get('log')?.at(-1) as LogItem;
  await Promise.all([(logsOf(await world.start()) as Logs).trimLog('log', last), pass(500)]);
  expect(logs.items.get('log')).toEqual([last]);
});

test('every connect and command runs inside the tracing hook', async () => {
  const kind = new AsyncLocalStorage<string>();
  const seen = new Set<string>();
  const note = (method: string | symbol) => seen.add(`${String(method)} in ${kind.getStore()}`);
  const backend = world.backend.client();
  const connect: Backend['connect'] = async (options) => {
    note('connect');
    return new Proxy(await backend.connect(options), {
      get: (database, method) => method !== 'then' && note(method) && Reflect.get(database, method),
    });
  };
  vi.spyOn(world.backend, 'client').mockReturnValue({ ...backend, connect });
  const member = await world.start({ tracing: { around: (call, run) => kind.run(call.kind, run) } });
  await createLocks(member);
  await pass(6000);
  for (const link of world.backend.links) link.reset();
  await pass(6000);
  await Promise.all([member.leave(), pass(3000)]);
  const methods = ['connect', 'listen', 'publish', 'read', 'register', 'registered', 'write'];
  expect([...seen].sort()).toEqual(methods.map((method) => `${method} in backend`));
});

/** Makes the backend of the next members report its settings. */
function reportRisk(risk: SavingRisk) {
  const backend = world.backend.client();
  const checkSaving = vi.fn(async (): Promise<SavingRisk | undefined> => risk);
  const connect: Backend['connect'] = async (options) => Object.assign(await backend.connect(options), { checkSaving });
  vi.spyOn(world.backend, 'client').mockReturnValue({ ...backend, connect });
  return checkSaving;
}

const LOSSY = { cause: 'it has no file', isLossy: true };
const REFUSAL = /^ERR_OPTION .*it has no file.*allowLossyBackend: true/;

/** @returns `open`, or the error. */
async function openStore(member: Cluster, options: StoreOptions = {}, withinMs = 1000): Promise<string> {
  const result = createStore(member, { durable: true, ...options }).then(
    () => 'open',
    ({ code, message }) => `${code} ${message}`,
  );
  await pass(withinMs);
  return result;
}

test('a lossy backend is refused until it is allowed or fixed', async () => {
  const checkSaving = reportRisk(LOSSY);
  const member = await world.start();
  expect(await openStore(member, { name: 'allowed', allowLossyBackend: true })).toBe('open');
  expect(await openStore(member)).toMatch(REFUSAL);
  // The open store polls meanwhile.
  await pass(20_000);
  checkSaving.mockResolvedValue({ ...LOSSY, isLossy: false });
  expect(await openStore(member)).toBe('open');
});

test('stores that retry together share one check', async () => {
  const checkSaving = reportRisk(LOSSY);
  const member = await world.start();
  await openStore(member);
  expect(checkSaving).toHaveBeenCalledOnce();
  checkSaving.mockImplementation(() => new Promise((resolve) => setTimeout(resolve, 200, LOSSY)));
  for (const result of await Promise.all(['a', 'b', 'c'].map((name) => openStore(member, { name }))))
    expect(result).toMatch(REFUSAL);
  expect(checkSaving).toHaveBeenCalledTimes(2);
});

test('a lossy backend is refused when it first responds', async () => {
  reportRisk(LOSSY);
  world.backend.stop();
  setTimeout(() => Object.assign(world.backend, { fault: undefined }), 20_000);
  expect(await openStore(await world.start(), {}, 25_000)).toMatch(REFUSAL);
});

test('a check that an outage interrupts is repeated', async () => {
  reportRisk(LOSSY).mockImplementationOnce(async () => {
    await new Promise((resolve) => setTimeout(resolve, 100));
    world.backend.stop();
    await new Promise((resolve) => setTimeout(resolve, 100));
    world.backend.fault = undefined;
    return undefined;
  });
  expect(await openStore(await world.start(), {}, 8000)).toMatch(REFUSAL);
});

test('advice about saving is logged once, and ends when fixed', async () => {
  const checkSaving = reportRisk({ cause: 'it only takes snapshots', isLossy: false });
  const warn = vi.fn();
  const member = await world.start({ logger: { debug() {}, info() {}, warn, error() {} } });
  const read = (waitMs: number) => Promise.all([logsOf(member)?.readLog('log', undefined), pass(waitMs)]);
  await pass(1000);
  expect(checkSaving).not.toHaveBeenCalled();
  for (const waitMs of [1000, 60_000, 61_000]) await read(waitMs);
  expect(warn.mock.calls.filter((call) => /snapshots/.test(call.join()))).toHaveLength(1);
  expect(member.shell.status.reasons([])).toMatchObject([{ kind: 'advice' }]);
  checkSaving.mockResolvedValue(undefined);
  for (const waitMs of [61_000, 1000]) await read(waitMs);
  expect(member.shell.status.reasons([])).toEqual([]);
  expect(checkSaving).toHaveBeenCalledTimes(3);
});
