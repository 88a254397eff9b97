/** Calls that a member makes before its first join has ended. */
import { describe, expect, test } from 'vitest';
import {
  type Cluster,
  type ClusterOptions,
  defineMessage,
  defineRequest,
  GossipError,
  type Logger,
} from '../../src/index.js';
import { code, Harness, recorder, settled } from '../support/cluster-harness.js';

const note = defineMessage<unknown>('note');
const double = defineRequest<number, number>('double');

/** Three servers, and what each has received. */
async function servers() {
  const h = new Harness();
  const all = await h.members(3);
  const got = all.map((one) => {
    const own: unknown[] = [];
    one.on(note, ({ data }) => void own.push(data));
    one.handle(double, ({ data }) => data * 2);
    return own;
  });
  return { h, all: all as [Cluster, Cluster, Cluster], got };
}

/** A member whose seed accepts frames and never responds. */
async function withSilentSeed(options: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  const transport = { ...h.network.transport({ address: 'script' }), send: async () => {} };
  const logger = recorder();
  return { h, logger, script: await h.member({ transport, logger, join: 'silent', ...options }) };
}

const warnings = ({ lines }: { lines: string[] }) => lines.filter((line) => /^warn.*reached nobody/.test(line));
const UNKNOWN = '01a2b268-9efd-7b10-925e-0370abdf46d7';

test.each([true, false])('a script broadcasts and leaves, awaiting: %s', async (awaits) => {
  const { h, got } = await servers();
  const logger = recorder();
  const script = await h.member({ join: 'm0', logger });
  const run = async () => {
    for (const n of [1, 2, 3]) {
      const sent = script.broadcast(note, n);
      if (awaits) await sent;
    }
    await script.leave();
  };
  await h.within(run(), 1000);
  await h.clock.advance(3000);
  expect(got).toEqual(Array(3).fill([1, 2, 3]));
  expect(warnings(logger)).toEqual([]);
});

/** A member whose large frames take `delayMs` each, and hold up later frames to the same address. */
async function onSlowLink(h: Harness, delayMs: number, logger = recorder()) {
  const inner = h.network.transport({ address: 'script' });
  const queues = new Map<string, Promise<unknown>>();
  const send: typeof inner.send = async (address, frame, how) => {
    const delay = () => new Promise<void>((done) => (frame.length > 2000 ? h.clock.schedule(delayMs, done) : done()));
    const deliver = () => inner.send(address, frame, how).catch(() => {});
    if (how.reliable) queues.set(address, Promise.resolve(queues.get(address)).then(delay).then(deliver));
    else await deliver();
  };
  return h.member({ join: 'm0', transport: { ...inner, send }, logger });
}

test('leave() waits until a neighbor has a large broadcast', async () => {
  const { h, got } = await servers();
  const script = await onSlowLink(h, 20);
  void script.broadcast(note, new Uint8Array(500_000));
  await h.within(script.leave(), 5000);
  await h.clock.advance(3000);
  expect(got.map(({ length }) => length)).toEqual([1, 1, 1]);
});

test('leave() warns when no neighbor confirms a large broadcast', async () => {
  const { h } = await servers();
  const logger = recorder();
  const script = await onSlowLink(h, 60_000, logger);
  void script.broadcast(note, new Uint8Array(500_000));
  await h.within(script.leave(), 11_000);
  expect(logger.lines.filter((line) => /^warn.*last broadcasts/.test(line))).toHaveLength(1);
});

test('leave() warns of broadcasts when no seed has responded', async () => {
  const { h } = await servers();
  const logger = recorder();
  const script = await h.member({ join: 'nowhere', logger });
  await h.within(script.broadcast(note, new Uint8Array(1)), 11_000);
  await h.within(script.leave(), 1000);
  expect(logger.lines).toContainEqual(expect.stringMatching(/^warn.*leaving before another member has confirmed/));
});

test('calls wait for a join() that is not awaited', async () => {
  const { h, got } = await servers();
  const script = await h.member();
  void script.join('m0');
  await h.within(script.broadcast(note, 1), 1000);
  await h.clock.advance(1000);
  expect(got).toEqual([[1], [1], [1]]);
});

test('messages and requests to an unknown member wait in order', async () => {
  const { h, all, got } = await servers();
  const script = await h.member({ join: 'm0' });
  const { id } = all[2];
  const data = { n: 1 };
  void script.send(id, note, data);
  data.n = 2;
  script.on('joined', ({ member }) => member.id === id && script.send(id, note, 'later'));
  const failed = expect(script.send(UNKNOWN, note, 0)).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
  expect(await h.within(script.request(id, double, 4), 1000)).toBe(8);
  await h.within(script.leave(), 1000);
  await failed;
  expect(got[2]).toEqual([{ n: 1 }, 'later']);
});

test('a silent seed delays calls once, and causes one warning', async () => {
  const { h, logger, script } = await withSilentSeed({ timing: { joinTimeoutMs: 5000 } });
  let isSent = false;
  void script.broadcast(note, 1).then(() => (isSent = true));
  await h.clock.advance(4900);
  expect(isSent).toBe(false);
  await h.clock.advance(200);
  expect(isSent).toBe(true);
  await script.broadcast(note, 2);
  expect(warnings(logger)).toHaveLength(1);
  expect(script.stats().callsReachedNobody).toBe(2);
});

test.each(['down', 'm0'])('a first member with the seed %s does not wait', async (join) => {
  const h = new Harness();
  const logger = recorder();
  const first = await h.member({ join, logger });
  await h.within(first.broadcast(note, 1), 100);
  await first.broadcast(note, 2);
  expect(first.stats().callsReachedNobody).toBe(join === 'down' ? 2 : 0);
  expect(warnings(logger)).toHaveLength(join === 'down' ? 1 : 0);
});

test('a member without seeds neither waits nor warns', async () => {
  const member = await new Harness().member();
  await member.broadcast(note, 1);
  expect(member.stats().callsReachedNobody).toBe(0);
});

test('leave() and messages to itself do not wait by themselves', async () => {
  const { script } = await withSilentSeed();
  await script.send(script.id, note, 1);
  await script.leave();
  expect(script.status).toBe('closed');
});

test('a waiting request keeps its timeout and its signal', async () => {
  const { h, script } = await withSilentSeed();
  const abort = new AbortController();
  const aborted = script.request(UNKNOWN, double, 1, { signal: abort.signal });
  abort.abort();
  await expect(aborted).rejects.toEqual(code('ERR_ABORTED'));
  const late = script.request(UNKNOWN, double, 1, { timeoutMs: 200 });
  await expect(h.within(late, 250)).rejects.toEqual(code('ERR_TIMEOUT'));
});

test('waiting broadcasts keep their limits and synchronous errors', async () => {
  const { script } = await withSilentSeed({ limits: { broadcastQueueBytesMax: 2 ** 20 } });
  expect(() => script.broadcast(note, () => {})).toThrow(code('ERR_CODEC'));
  const waiting = script.broadcast(note, new Uint8Array(600_000));
  await expect(script.broadcast(note, new Uint8Array(600_000))).rejects.toEqual(code('ERR_OVERLOADED'));
  await settled();
  expect(script.stats().broadcastsRefused).toBe(1);
  await script.close();
  await expect(waiting).rejects.toEqual(code('ERR_CLOSED'));
  expect(() => script.broadcast(note, 1)).toThrow(code('ERR_CLOSED'));
});

test('the timeout of leave() ends the wait with a warning', async () => {
  const { h, logger, script } = await withSilentSeed();
  void script.broadcast(note, 1);
  await h.within(script.leave({ timeoutMs: 200 }), 300);
  expect(warnings(logger)).toHaveLength(1);
});

test('a slow lookup delays calls by joinTimeoutMs at most', async () => {
  const h = new Harness();
  const transport = { ...h.network.transport({ address: 'script' }), send: async () => {} };
  transport.lookup = (name) => new Promise((resolve) => h.clock.schedule(4000, () => resolve([name])));
  const script = await h.member({ transport, join: 'silent', timing: { joinTimeoutMs: 5000 } });
  await h.within(script.broadcast(note, 1), 5100);
  expect(script.stats().callsReachedNobody).toBe(1);
});

/** A member whose first lookup or dial takes 300 ms of its event loop, and fails after `timeoutMs` of any time. */
async function withSlowStart(h: Harness, slow: 'lookup' | 'dial', timeoutMs: number, logger: Logger) {
  const inner = h.network.transport({ address: 'script' });
  const wait = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
  const attempt = async () => {
    const startMs = h.clock.now();
    for (let i = 0; i < 3; i++) await wait(100);
    if (h.clock.now() - startMs < timeoutMs) return;
    ready = undefined;
    throw new GossipError('ERR_UNREACHABLE', 'timed out');
  };
  let ready: Promise<void> | undefined;
  const open = () => (ready ??= attempt());
  const transport: typeof inner = { ...inner };
  if (slow === 'dial') transport.send = (...all) => open().then(() => inner.send(...all));
  else transport.lookup = (name) => open().then(() => [name]);
  const script = await h.member({ join: 'm0', transport, logger, timing: { joinTimeoutMs: 5000 } });
  await settled();
  return script;
}

describe.each(['before', 'after'])('with calls %s the pause', (order) => {
  test.each([
    [4900, 'dial', 10_000],
    [6000, 'dial', 10_000],
    [6000, 'dial', 5000],
    [60_000, 'dial', 10_000],
    [12_000, 'lookup', 10_000],
  ] as const)('the join survives %i ms of work, %s timeout %i ms', async (ms, slow, timeoutMs) => {
    const h = new Harness();
    const seed = await h.member();
    const got: unknown[] = [];
    seed.on(note, ({ data }) => void got.push(data));
    const logger = recorder();
    const script = await withSlowStart(h, slow, timeoutMs, logger);
    if (order === 'after') h.clock.block(ms);
    const sent = Promise.all([script.broadcast(note, 1), script.send(seed.id, note, 2)]);
    if (order === 'before') h.clock.block(ms);
    await h.within(sent, 1500);
    await h.clock.advance(1000);
    expect(got.sort()).toEqual([1, 2]);
    expect(logger.lines.filter((line) => /reached nobody|could not join/.test(line))).toEqual([]);
  });
});

test('a pause does not shorten the wait for a response', async () => {
  const { h, logger } = await withSilentSeed({ timing: { joinTimeoutMs: 5000 } });
  await settled();
  h.clock.block(6000);
  await h.clock.advance(3900);
  const failures = () => logger.lines.filter((line) => line.includes('joining silent failed'));
  expect(failures()).toEqual([]);
  await h.clock.advance(200);
  expect(failures()).toHaveLength(1);
});

test('endless pauses do not keep a silent seed from failing', async () => {
  const { h, logger, script } = await withSilentSeed({ timing: { joinTimeoutMs: 5000 } });
  void script.broadcast(note, 1);
  for (let turn = 0; turn < 30; turn++) {
    h.clock.block(3000);
    await h.clock.advance(0);
    if (turn === 9) expect(warnings(logger)).toHaveLength(1);
  }
  expect(logger.lines.filter((line) => line.includes('could not join'))).toHaveLength(1);
});

test('a waiting request times out on time despite a pause', async () => {
  const { h, script } = await withSilentSeed({ timing: { joinTimeoutMs: 5000 } });
  const late = script.request(UNKNOWN, double, 1, { timeoutMs: 7000 });
  h.clock.block(6000);
  await expect(h.within(late, 1100)).rejects.toEqual(code('ERR_TIMEOUT'));
});
