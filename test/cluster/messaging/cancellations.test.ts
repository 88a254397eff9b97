/** Requests with `cancellable: true`: a handler learns that its caller has gone. */
import { describe, expect, test, vi } from 'vitest';
import {
  type Cluster,
  type ClusterOptions,
  defineMessage,
  defineRequest,
  defineStream,
  GossipError,
  RequestError,
  type RequestType,
} from '../../../src/index.js';
import { TYPES } from '../../../src/messages/message-types.js';
import { createGroup } from '../../../src/modules/group/index.js';
import type { Core } from '../../../src/protocol/member.js';
import { code, Harness, pair, recorder, settled } from '../../support/cluster-harness.js';

const report = defineRequest<unknown, unknown>('report', { cancellable: true, idempotent: true });
const plain = defineRequest<unknown, unknown>('report');
const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', resolve));

/** Handles a request until its signal aborts, and then rejects. @returns the signals of its calls. */
function hang(member: Cluster, request = report, errorOf = (signal: AbortSignal): unknown => signal.reason) {
  const signals: AbortSignal[] = [];
  member.handle(request, async ({ signal }) => {
    signals.push(signal);
    await aborted(signal);
    throw errorOf(signal);
  });
  return signals;
}

function start(from: Cluster, to: Cluster, request: RequestType<unknown, unknown> = report, data: unknown = null) {
  const user = new AbortController();
  const result = from.request(to.id, request, data, { signal: user.signal }).catch((error) => error.code);
  return { abort: () => user.abort(), result };
}

async function withLog(options: Partial<ClusterOptions> = {}) {
  const logger = recorder();
  const [h, a, b] = await pair({}, { logger, ...options });
  return { h, a, b, problems: () => logger.lines.filter((line) => /^(warn|error)/.test(line)) };
}

/** Passes a member a cancel for the latest request that it has received. */
function cancelLatest(from: Cluster, to: Cluster) {
  const { requests } = to.shell.core;
  const messageId = requests.handling(requests.lastExchange)?.messageId as bigint;
  const cancel = { messageId, messageType: TYPES.cancel.type, payload: new Uint8Array() };
  requests.receive({ type: 'message', from: from.id, to: to.id, ...cancel });
  to.shell.input({ type: 'flush-log' });
}

const states = (signals: AbortSignal[]) => signals.map((signal) => signal.aborted);

describe("a cancellable handler's signal", () => {
  test.each(['another member', 'itself'])('aborts when a call to %s is aborted', async (whom) => {
    const { h, a, b, problems } = await withLog();
    const caller = whom === 'itself' ? b : a;
    const signals = hang(b);
    const [first] = [start(caller, b), start(caller, b)];
    await h.clock.advance(10);
    first.abort();
    await h.clock.advance(10);
    expect(await first.result).toBe('ERR_ABORTED');
    expect(states(signals)).toEqual([true, false]);
    expect(signals[0]?.reason).toBeInstanceOf(GossipError);
    expect(signals[0]?.reason).toMatchObject({ name: 'AbortError', code: 'ERR_ABORTED' });
    expect(b.stats()).toMatchObject({ requestsIncoming: 1, handlersFailed: 0 });
    expect(caller.stats().repliesNobodyAskedFor).toBe(0);
    expect(problems()).toEqual([]);
  });

  test('aborts when the caller times out', async () => {
    const { h, a, b } = await withLog();
    const signals = hang(b);
    const failed = expect(a.request(b.id, report, null, { timeoutMs: 300 })).rejects.toEqual(code('ERR_TIMEOUT'));
    await h.clock.advance(290);
    expect(states(signals)).toEqual([false]);
    await h.clock.advance(20);
    expect(states(signals)).toEqual([true]);
    await failed;
  });

  test.each([
    ['close', 'declared dead'],
    ['leave', 'has left'],
  ] as const)("aborts after the caller's %s()", async (end, why) => {
    const h = new Harness();
    const [a, b, c] = (await h.members(3, () => ({ requestTimeoutMs: 120_000 }))) as [Cluster, Cluster, Cluster];
    const signals = hang(b);
    const others = hang(b, defineRequest('other'));
    start(a, b);
    start(a, b, defineRequest('other'));
    await h.clock.advance(10);
    start(c, b);
    await h.within(a[end](), 1000);
    await h.until(() => signals[0]?.aborted === true, 30_000);
    expect(signals[0]?.reason.message).toContain(why);
    expect(states([...signals, ...others])).toEqual([true, false, false]);
    expect(b.stats().handlersFailed).toBe(0);
  });

  test.each([
    ['ERR_UNREACHABLE', undefined],
    ['ERR_ABORTED', () => new RequestError('ERR_ABORTED', "the handler's own code")],
  ])('a caller that was wrongly declared dead gets %s', async (expected, errorOf) => {
    const { h, a, b } = await withLog();
    hang(b, report, errorOf);
    const call = start(a, b);
    await h.clock.advance(10);
    const { core } = b.shell;
    core.requests.changed({ ...core.members.get(a.id), id: a.id, state: 'dead' } as never);
    b.shell.input({ type: 'flush-log' });
    expect(await h.within(call.result, 100)).toBe(expected);
  });

  test.each([
    ['caller', plain, report],
    ['handler', report, plain],
  ])("stays as it is without the %s's option", async (_, sent, handled) => {
    const { h, a, b } = await withLog();
    const signals = hang(b, handled);
    const call = start(a, b, sent);
    await h.clock.advance(10);
    call.abort();
    await h.clock.advance(1000);
    expect(states(signals)).toEqual([false]);
  });

  test('cancels a chain of calls without a log line', async () => {
    const h = new Harness();
    const [a, b, c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
    b.handle(report, ({ signal }) => b.request(c.id, report, null, { signal }));
    const signals = hang(c);
    const call = start(a, b);
    await h.clock.advance(10);
    call.abort();
    await h.clock.advance(10);
    expect(states(signals)).toEqual([true]);
    for (const one of [b, c]) expect(one.stats()).toMatchObject({ requestsIncoming: 0, handlersFailed: 0 });
  });

  test("another member cannot cancel a caller's request", async () => {
    const h = new Harness();
    const [a, b, c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
    const signals = hang(b);
    start(a, b);
    await h.clock.advance(10);
    cancelLatest(c, b);
    expect(states(signals)).toEqual([false]);
    cancelLatest(a, b);
    expect(states(signals)).toEqual([true]);
  });

  test('requests from and to a leaf are not cancelled', async () => {
    const h = new Harness();
    const server = await h.member({ requestTimeoutMs: 120_000 });
    const leaf = await h.leafAt(server, { expose: [report, { request: report, receiveOnly: true }] });
    const [atServer, atLeaf] = [hang(server), hang(leaf)];
    const calls = [start(leaf, server), start(server, leaf)];
    await h.clock.advance(500);
    for (const call of calls) call.abort();
    cancelLatest(leaf, server);
    await h.clock.advance(500);
    expect(states([...atServer, ...atLeaf])).toEqual([false, false]);
    expect(leaf.stats().payloadsNotDecoded ?? 0).toBe(0);
    await h.within(leaf.leave({ timeoutMs: 0 }), 5000);
    await h.until(() => server.member(leaf.id)?.state !== 'alive', 5000);
    expect(states(atServer)).toEqual([false]);
  });

  test("no cancel goes to another gateway's leaf", async () => {
    const { h, a, b } = await withLog();
    const leaf = await h.leafAt(b, { expose: [{ request: report, receiveOnly: true }] });
    const signals = hang(leaf);
    await h.until(() => !!a.member(leaf.id), 5000);
    const call = start(a, leaf);
    await h.clock.advance(500);
    const queued = vi.spyOn((a.shell.core as Core).delivery, 'add');
    call.abort();
    await h.clock.advance(10);
    expect([states(signals), queued.mock.calls.length]).toEqual([[false], 0]);
  });
});

describe('after a cancel', () => {
  test.each([
    ['an AbortError', new DOMException('stopped', 'AbortError'), 0],
    ['ERR_ABORTED', new GossipError('ERR_ABORTED', 'stopped'), 0],
    ['another error', new Error('the database is down'), 1],
    ['undefined', undefined, 1],
  ])('a rejection with %s', async (_, error, failures) => {
    const traced: unknown[] = [];
    const around = async <T>(_: unknown, run: () => T) => {
      try {
        return await run();
      } catch (thrown) {
        traced.push(thrown);
        throw thrown;
      }
    };
    const { h, a, b, problems } = await withLog({ tracing: { around } as never });
    hang(b, report, () => error);
    const call = start(a, b);
    await h.clock.advance(10);
    call.abort();
    await h.clock.advance(10);
    expect([b.stats().handlersFailed, problems().length, traced.length]).toEqual([failures, failures, failures]);
    expect(b.stats().requestsIncoming).toBe(0);
  });

  test('an AbortError without a cancel is still a failure', async () => {
    const { h, a, b } = await withLog();
    b.handle(report, () => Promise.reject(new DOMException('stopped', 'AbortError')));
    expect(await h.within(start(a, b).result, 100)).toBe('ERR_HANDLER');
    expect(b.stats().handlersFailed).toBe(1);
  });

  test('the slot is held, and leave() waits for the handler', async () => {
    const { h, a, b } = await withLog({ limits: { incomingRequestsMax: 1 } });
    let finish = () => {};
    b.handle(report, () => new Promise<void>((resolve) => (finish = resolve)));
    const call = start(a, b);
    await h.clock.advance(10);
    call.abort();
    expect(await h.within(start(a, b).result, 100)).toBe('ERR_OVERLOADED');
    const left = b.leave();
    await h.clock.advance(3000);
    expect(b.closed.aborted).toBe(false);
    finish();
    await h.within(left, 200);
  });

  test('a handler that hangs is reported at its deadline', async () => {
    const { h, a, b, problems } = await withLog({ requestTimeoutMs: 2000 });
    let request: { signal: AbortSignal } | undefined;
    b.handle(report, (given) => new Promise(() => (request = given)));
    const call = start(a, b);
    await h.clock.advance(10);
    call.abort();
    await h.clock.advance(1900);
    expect(request?.signal.aborted).toBe(true);
    expect(b.stats().requestsIncoming).toBe(1);
    await h.clock.advance(200);
    expect(b.stats().requestsIncoming).toBe(0);
    expect(problems()).toEqual(['error: isogossip: a handler failed']);
  });
});

describe('a cancelled request does not start', () => {
  test.each([0, 1_000_000])('if it has not been sent: %i bytes', async (bytes) => {
    const { h, a, b, problems } = await withLog();
    const signals = hang(b);
    start(a, b, report, new Uint8Array(bytes)).abort();
    await h.clock.advance(2000);
    expect([signals, problems()]).toEqual([[], []]);
    expect(a.stats().streamItems).toBe(0);
  });

  test('if its schema is still running', async () => {
    const { h, a, b, problems } = await withLog();
    const validate = (value: unknown) =>
      new Promise<{ value: unknown }>((resolve) => h.clock.schedule(100, () => resolve({ value })));
    const checked = defineRequest('checked', {
      cancellable: true,
      request: { '~standard': { version: 1, vendor: 'test', validate } },
    });
    const signals = hang(b, checked);
    const call = start(a, b, checked);
    await h.clock.advance(10);
    expect(b.stats().requestsIncoming).toBe(1);
    call.abort();
    await h.clock.advance(200);
    expect([signals, problems(), b.stats().requestsIncoming]).toEqual([[], [], 0]);
  });

  test("if it waits behind messages that use up the sender's credit", async () => {
    const { h, a, b } = await withLog();
    const note = defineMessage<number>('note');
    b.on(note, () => {});
    const signals = hang(b);
    const { backlog } = b.shell;
    const waiting: (() => unknown)[] = [];
    backlog.add = (_, run) => void waiting.push(run);
    const call = start(a, b);
    for (let index = 0; index < 1500; index++) void a.send(b.id, note, index).catch(() => {});
    await h.clock.advance(100);
    expect(waiting).toHaveLength(1000);
    call.abort();
    await h.clock.advance(10);
    waiting[0]?.();
    await settled();
    expect([signals, b.stats().requestsIncoming]).toEqual([[], 0]);
  });
});

describe('a group', () => {
  async function fleet() {
    const h = new Harness();
    const [api, ...workers] = (await h.members(3, (index) => ({ tags: index ? ['worker'] : [] }))) as [
      Cluster,
      Cluster,
      Cluster,
    ];
    const signals = workers.map((worker) => hang(worker));
    return { h, group: createGroup(api, { tag: 'worker' }), all: () => states(signals.flat()).sort() };
  }

  test('cancels an attempt when it tries the next member', async () => {
    const { h, group, all } = await fleet();
    const user = new AbortController();
    const result = group.requestAny(report, null, { timeoutMs: 300, signal: user.signal }).catch((error) => error.code);
    await h.clock.advance(400);
    expect(all()).toEqual([false, true]);
    user.abort();
    await h.clock.advance(10);
    expect([await result, all()]).toEqual(['ERR_ABORTED', [true, true]]);
  });

  test('cancels its requests to all members', async () => {
    const { h, group, all } = await fleet();
    const result = group.request(report, null, { timeoutMs: 300 });
    await h.clock.advance(400);
    expect([(await result).length, all()]).toEqual([2, [true, true]]);
  });
});

test('defineStream refuses the option, and defineRequest checks it', () => {
  expect(() => defineStream('tokens', { cancellable: true } as never)).toThrow(code('ERR_OPTION', /cancellable/));
  expect(() => defineRequest('report', { cancellable: 'yes' as never })).toThrow(code('ERR_OPTION', /cancellable/));
});
