/** The options `group` and `waitMs` of `open`. */
import { expect, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineStream, RequestError } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createStreams, type OpenStreamOptions } from '../../../src/modules/streams/index.js';
import { RoutedOpen } from '../../../src/modules/streams/server-call.js';
import { collect, streamWorld } from '../../client/streams-world.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import { never, once } from '../group/fleet.js';

/** Sends its worker's index, and then runs for this many milliseconds. */
const job = defineStream<number, number>('job');
const LONG = 3_600_000;
const ONE_JOB = { limits: { incomingRequestsMax: 1 } };

async function world(count: number, options: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  /** The addresses whose outgoing frames vanish. */
  const mute = new Set<string>();
  const members = await h.members(count + 1, (index) => {
    const address = `m${index}`;
    const transport = h.network.transport({ address });
    const { send } = transport;
    transport.send = async (...all) => (mute.has(address) ? undefined : send(...all));
    return { transport, logger: recorder(), ...(index > 0 && { tags: ['worker'], ...options }) };
  });
  const [api, ...workers] = members as [Cluster, Cluster, Cluster, ...Cluster[]];
  const started: number[] = [];
  const broken = new Set<number>();
  const sleep = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
  const serve = (worker: Cluster, index: number) =>
    createStreams(worker).handle(job, async function* ({ data, signal }) {
      started.push(index);
      if (broken.has(index)) throw new Error('its database is down');
      yield index;
      if (data > 0) await Promise.race([sleep(data), new Promise((end) => signal.addEventListener('abort', end))]);
    });
  const removers = workers.map(serve);
  const group = createGroup(api, { tag: 'worker' });
  const streams = createStreams(api);
  const open = (ms: number, more: OpenStreamOptions & { waitMs?: number; user?: string } = {}) =>
    streams.open(job, ms, { group, ...more });
  const wait = <T>(promise: Promise<T>, ms = 1000) => h.within(promise, ms);
  const refusal = (opening: Promise<unknown>, ms?: number) =>
    wait(
      opening.catch((error) => error),
      ms,
    );
  const running = () => workers.map((worker) => worker.stats()['streams.running']);
  /** The caller counts no load, and each live worker takes a request and holds no stream. */
  async function expectIdle() {
    await h.clock.advance(100);
    expect(group.stats().asked).toBe(0);
    for (const worker of workers.filter(({ closed }) => !closed.aborted)) {
      const remove = worker.handle(once, () => 'free');
      expect([await wait(api.request(worker.id, once, 0)), worker.stats()['streams.bytes']]).toEqual(['free', 0]);
      remove();
    }
  }
  const calls = { open, wait, refusal, running, expectIdle, serve, sleep };
  return { h, api, workers, group, streams, started, broken, mute, removers, ...calls };
}

test('long streams spread evenly between other calls', async () => {
  const { workers, group, open, wait, running, expectIdle } = await world(2);
  const removers = workers.map((worker) => worker.handle(once, () => 0));
  const streams = [];
  for (let count = 0; count < 10; count++) {
    await wait(group.requestAny(once, 0));
    streams.push(await wait(open(LONG)));
  }
  expect([running(), group.stats().asked]).toEqual([[5, 5], 10]);
  for (const remove of removers) remove();
  for (const stream of streams) await stream.cancel();
  await expectIdle();
});

test('requests and short streams avoid a worker that streams', async () => {
  const { workers, group, started, open, wait } = await world(2);
  for (const [index, worker] of workers.entries()) worker.handle(once, () => index);
  await wait(open(LONG));
  for (let count = 0; count < 3; count++) {
    const other = 1 - (started[0] as number);
    expect(await wait(group.requestAny(once, 0))).toBe(other);
    expect(await wait(collect(open(0)).done)).toEqual([other, 'END']);
  }
});

test('a worker whose handler fails at once attracts no streams', async () => {
  const { h, started, broken, open } = await world(2);
  broken.add(0);
  for (let count = 0; count < 40; count++) {
    collect(open(150));
    await h.clock.advance(100);
  }
  expect(started.filter((index) => index === 0).length).toBeLessThan(10);
});

test.for([
  ['a cancel after a chunk', undefined, true, false],
  ['a cancel before a chunk', undefined, false, true],
  ['a deadline after a chunk', new DOMException('late', 'TimeoutError'), true, true],
] as const)('which aborts count against a worker: %s', async ([, reason, reads, isAvoided]) => {
  const { h, started, open, wait, running } = await world(2);
  const stop = new AbortController();
  const stream = await wait(open(LONG, { signal: stop.signal }));
  if (reads) await wait(stream.getReader().read());
  stop.abort(reason);
  await h.clock.advance(100);
  for (let count = 0; count < 8; count++) await wait(open(LONG));
  const first = running()[started[0] as number] as number;
  expect(first < 4).toBe(isAvoided);
});

test('cancelling a reader without chunks counts against its worker', async () => {
  const { started, open, wait, running } = await world(2);
  await (await wait(open(LONG))).cancel();
  for (let count = 0; count < 8; count++) await wait(open(LONG));
  expect(running()[started[0] as number]).toBeLessThan(4);
});

test('a relay avoids a hung worker whose readers cancel', async () => {
  const { h, workers, streams, removers, open } = await world(2);
  let hung = 0;
  removers[0]?.();
  createStreams(workers[0]).handle(job, () => {
    hung++;
    return new ReadableStream();
  });
  streams.handle(job, ({ signal }) => open(0, { signal }));
  for (let count = 0; count < 20; count++) {
    const stop = new AbortController();
    collect(streams.open(job, 0, { signal: stop.signal }));
    await h.clock.advance(300);
    stop.abort();
    await h.clock.advance(100);
  }
  expect(hung).toBeLessThan(7);
});

test('a worker with long streams recovers from its failures', async () => {
  const { h, workers, group, streams, sleep, running } = await world(2);
  const feed = defineStream<void, number>('feed');
  let isDown = true;
  for (const [index, worker] of workers.entries())
    createStreams(worker).handle(feed, async function* ({ signal }) {
      if (isDown && index === 0) throw new Error('its database is down');
      for (; !signal.aborted; await sleep(2000)) yield index;
    });
  for (let count = 0; count < 100; count++) {
    isDown = count < 20;
    collect(streams.open(feed, undefined, { group }));
    await h.clock.advance(1000);
  }
  const [first, second] = running() as [number, number];
  expect(Math.abs(first - second)).toBeLessThanOrEqual(1);
});

test('a worker with silent streams recovers from its failures', async () => {
  const { h, broken, open, running } = await world(2);
  const openSome = async (count: number) => {
    for (; count > 0; count--, await h.clock.advance(100)) collect(open(LONG));
  };
  await openSome(20);
  broken.add(0);
  await openSome(12);
  broken.clear();
  await h.clock.advance(60_000);
  await openSome(40);
  const [first, second] = running() as [number, number];
  expect(Math.abs(first - second)).toBeLessThanOrEqual(1);
});

test('a broken worker gets few streams beside a busy one', async () => {
  const { h, workers, group, streams, sleep } = await world(2);
  const feed = defineStream<void, number>('feed');
  createStreams(workers[1]).handle(feed, async function* ({ signal }) {
    for (; !signal.aborted; await sleep(2000)) yield 1;
  });
  const open = async (count: number, everyMs: number) => {
    for (; count > 0; count--, await h.clock.advance(everyMs)) collect(streams.open(feed, undefined, { group }));
  };
  await open(50, 20);
  let failures = 0;
  createStreams(workers[0]).handle(feed, () => {
    throw new Error(`failure ${++failures}`);
  });
  await open(70, 500);
  expect(failures).toBeLessThan(20);
});

test("an old stream's chunks give a broken worker only rare trials", async () => {
  const { h, workers, group, streams, sleep } = await world(2);
  const feed = defineStream<void, number>('feed');
  let failures = 0;
  for (const [index, worker] of workers.entries()) {
    createStreams(worker).handle(feed, async function* ({ signal }) {
      for (; !signal.aborted; await sleep(1000)) yield index;
    });
    worker.handle(once, () => index || Promise.reject(new Error(`failure ${++failures}`)));
    collect(streams.open(feed, undefined, { group }));
  }
  for (let count = 0; count < 600; count++, await h.clock.advance(500)) group.requestAny(once, 0).catch(() => {});
  expect(failures).toBeLessThan(15);
});

test("a cancel ends no other caller's stream", async () => {
  const { h, api, running, wait } = await world(1);
  // Tickets start from the time, so theirs are equal.
  const callers = [await h.member({ join: api.address }), await h.member({ join: api.address })];
  await h.clock.advance(2000);
  const open = (caller: Cluster) =>
    createStreams(caller).open(job, LONG, { group: createGroup(caller, { tag: 'worker' }) });
  const [first] = await wait(Promise.all(callers.map(open)));
  await first?.cancel();
  await h.clock.advance(200);
  expect(running()).toEqual([1]);
});

test('a worker rests briefly after a long stream has failed', async () => {
  const { h, workers, group, streams, started, sleep, open, wait } = await world(2);
  const long = defineStream<void, number>('long');
  for (const worker of workers)
    createStreams(worker).handle(long, async function* () {
      yield 0;
      await sleep(60_000);
      throw new RequestError('QUOTA', 'the quota is used up');
    });
  expect(await wait(collect(streams.open(long, undefined, { group })).done, 61_000)).toEqual([0, 'QUOTA']);
  await h.clock.advance(31_000);
  for (let count = 0; count < 4; count++) await wait(collect(open(0)).done);
  expect(new Set(started).size).toBe(2);
});

test.for(['opens', 'is read', 'is cancelled'])('a cut while a stream %s leaves no slot taken', async (when) => {
  // A worker that declared its caller dead would end the stream by itself.
  const patient = { ...ONE_JOB, timing: { suspicionMult: 100 } };
  const { h, api, workers, group, started, mute, open, wait, running, expectIdle } = await world(1, patient);
  const stop = new AbortController();
  if (when === 'opens') mute.add(workers[0].address);
  const { done } = collect(open(LONG, { signal: stop.signal }));
  await h.clock.advance(100);
  mute.add(workers[0].address);
  await h.until(() => api.member(workers[0].id)?.state === 'suspect', 30_000);
  if (when === 'is cancelled') {
    mute.add(api.address);
    stop.abort();
  }
  await h.until(() => group.size === 0, 30_000);
  expect((await wait(done)).at(-1)).toBe(when === 'is cancelled' ? 'ERR_ABORTED' : 'ERR_UNREACHABLE');
  expect([started, running()]).toEqual([[0], [1]]);
  mute.clear();
  await h.until(() => group.size === 1, 30_000);
  await h.clock.advance(1000);
  await expectIdle();
});

test('a cancel ends no other stream of its caller', async () => {
  const { h, open, wait, running } = await world(1);
  const [first] = await wait(Promise.all([open(LONG), open(LONG)]));
  await first.cancel();
  await h.clock.advance(100);
  expect(running()).toEqual([1]);
});

test('a full worker refuses before it runs the schema', async () => {
  const { workers, group, streams, open, wait, refusal, expectIdle } = await world(1, ONE_JOB);
  let runs = 0;
  const validate = () => ({ issues: [{ message: `run ${++runs}` }] });
  const request = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  createStreams(workers[0]).handle(defineStream('checked', { request }), async function* () {});
  const checked = () => refusal(streams.open(defineStream('checked'), 0, { group }));
  const stream = await wait(open(LONG));
  expect([await checked(), runs]).toEqual([code('ERR_OVERLOADED'), 0]);
  await stream.cancel();
  await expectIdle();
  expect([await checked(), runs]).toEqual([code('ERR_INVALID_DATA'), 1]);
  await expectIdle();
});

test("a worker's shutdown fails a relayed stream temporarily", async () => {
  const { h, workers, streams, open, wait, refusal } = await world(1);
  streams.handle(job, () => open(LONG));
  const reading = (await wait(streams.open(job, 0))).pipeTo(new WritableStream()).catch((error) => error);
  await h.clock.advance(100);
  void workers[0].leave();
  expect(await refusal(reading, 60_000)).toMatchObject({ code: 'ERR_HANDLER', temporary: true });
});

test('a deadline frees the slot of an unread relayed stream', async () => {
  const { h, streams, open, wait, refusal, running, expectIdle } = await world(1, ONE_JOB);
  const deadline = new AbortController();
  streams.handle(job, () => open(LONG, { signal: deadline.signal }));
  const stream = await wait(streams.open(job, 0));
  await h.clock.advance(1000);
  expect(running()).toEqual([1]);
  deadline.abort(new DOMException('late', 'TimeoutError'));
  await expectIdle();
  expect(await refusal(stream.pipeTo(new WritableStream()))).toMatchObject({ code: 'ERR_HANDLER', temporary: false });
});

test('callStats counts only the result of open', async () => {
  const { api, broken, open, wait } = await world(1);
  broken.add(0);
  expect(await wait(collect(open(0)).done)).toEqual(['ERR_HANDLER']);
  expect(api.callStats()).toEqual([{ request: 'job', calls: 1, failures: {} }]);
});

test('no stream is opened at a Go peer', async () => {
  const { api, workers, refusal } = await world(1);
  const data = { action: 'open', type: 'job', n: '', owner: '' } as const;
  const call = new RoutedOpen(api, data, { kind: 'role', tag: 'worker' }, new Promise(() => {}));
  expect(await refusal(call.attempt({ ...workers[0].self, protocol: 'v1' }))).toEqual(
    code('ERR_NO_HANDLER', /Go peer/),
  );
});

test('streams and requests share the limit of a worker', async () => {
  const { h, workers, group, started, open, wait, refusal } = await world(1, ONE_JOB);
  workers[0].handle(once, never);
  const stream = await wait(open(LONG));
  const full = code('ERR_OVERLOADED', /incomingRequestsMax/);
  expect([await refusal(open(0)), await refusal(group.requestAny(once, 0))]).toEqual([full, full]);
  await stream.cancel();
  group.requestAny(once, 0, { waitMs: 1000 }).catch(() => {});
  await h.clock.advance(500);
  expect([await refusal(open(0)), started]).toEqual([full, [0]]);
});

test('a stream opened with member takes no slot', async () => {
  const { workers, streams, open, wait, running } = await world(1, ONE_JOB);
  for (const _ of [0, 1]) await wait(streams.open(job, LONG, { member: workers[0].id }));
  await wait(open(LONG));
  expect(running()).toEqual([3]);
});

test('waiting streams run one at a time on each worker', async () => {
  const { h, open, wait, running, expectIdle } = await world(2, ONE_JOB);
  const readers = Array.from({ length: 6 }, () => collect(open(1000, { waitMs: 10_000 })).done);
  for (const _ of [0, 1, 2]) {
    await h.clock.advance(600);
    expect(running()).toEqual([1, 1]);
    await h.clock.advance(600);
  }
  expect((await wait(Promise.all(readers))).map((seen) => seen[1])).toEqual(Array(6).fill('END'));
  await expectIdle();
});

test('a slot is free when its reader sees the end', async () => {
  const { open, wait } = await world(1, ONE_JOB);
  const twice = async () => [await collect(open(0)).done, await collect(open(0)).done].flat();
  expect(await wait(twice())).toEqual([0, 'END', 0, 'END']);
});

test('a cancelled handler keeps its slot while it saves', async () => {
  const { h, workers, removers, sleep, open, wait, refusal, expectIdle } = await world(1, ONE_JOB);
  removers[0]?.();
  createStreams(workers[0]).handle(job, async function* () {
    try {
      yield 0;
    } finally {
      await sleep(2000);
    }
  });
  await (await wait(open(0))).cancel();
  await h.clock.advance(1000);
  expect(await refusal(open(0))).toEqual(code('ERR_OVERLOADED'));
  await h.clock.advance(1000);
  await expectIdle();
});

test("a stream above its user's limit leaves no slot taken", async () => {
  const { open, wait, refusal } = await world(1, { limits: { incomingRequestsMax: 101 } });
  await wait(Promise.all(Array.from({ length: 100 }, () => open(LONG, { user: 'ada' }))));
  expect(await refusal(open(0, { user: 'ada' }))).toEqual(code('ERR_OVERLOADED', /for one user/));
  expect(await wait(collect(open(0, { user: 'bob' })).done)).toEqual([0, 'END']);
});

test('a kept stream holds one slot without a reader', async () => {
  const { h, group, streams, started, open, wait, refusal } = await world(1, ONE_JOB);
  await (await wait(open(LONG, { id: 'a' }))).cancel();
  await h.clock.advance(100);
  expect([group.stats().asked, await refusal(open(0))]).toEqual([0, code('ERR_OVERLOADED')]);
  const again = collect(await wait(open(LONG, { id: 'a' })));
  await wait(streams.cancel(job, 'a'));
  expect([await wait(again.done), started]).toEqual([[0, 'ERR_ABORTED'], [0]]);
  expect(await wait(collect(open(0, { waitMs: 100 })).done)).toEqual([0, 'END']);
});

test('a graceful deploy of all workers fails no stream', async () => {
  const { h, api, workers, group, started, serve, open, wait, expectIdle } = await world(2);
  const readers: Promise<unknown[]>[] = [];
  for (let step = 0; step < 30; step++) {
    // The second worker leaves before a new one exists.
    if (step === 5 || step === 10) void workers[step / 5 - 1]?.leave();
    if (step === 20) {
      const worker = await h.member({ tags: ['worker'], join: api.address });
      serve(worker, workers.push(worker) - 1);
    }
    readers.push(collect(open(500, { waitMs: 10_000 })).done);
    await h.clock.advance(100);
  }
  expect((await wait(Promise.all(readers), 5000)).map((seen) => seen[1])).toEqual(Array(30).fill('END'));
  expect([started.length, new Set(started).size, group.size]).toEqual([30, 3, 1]);
  await expectIdle();
});

test('a crash fails a running stream and repeats nothing', async () => {
  const { h, workers, started, open, wait, expectIdle } = await world(2, ONE_JOB);
  const { done } = collect(open(LONG, { waitMs: 60_000 }));
  await h.clock.advance(100);
  await workers[started[0] as number]?.close();
  expect([await wait(done, 30_000), started.length]).toEqual([[started[0], 'ERR_UNREACHABLE'], 1]);
  await expectIdle();
});

test('a stream whose start is unconfirmed never runs twice', async () => {
  const { h, workers, started, mute, open, refusal, expectIdle } = await world(2, ONE_JOB);
  for (const { address } of workers) mute.add(address);
  const opening = open(LONG, { waitMs: 60_000 }).catch((error) => error);
  await h.until(() => started.length > 0, 100);
  await workers[started[0] as number]?.close();
  mute.clear();
  const error = await refusal(opening, 30_000);
  expect(error).toEqual(code('ERR_UNREACHABLE', /the stream may have run, so no other member was tried$/));
  expect(started.length).toBe(1);
  await expectIdle();
});

test('a stream passes over a worker that has crashed before', async () => {
  const { workers, open, wait } = await world(2);
  await workers[0].close();
  const seen = await wait(Promise.all([collect(open(0)).done, collect(open(0)).done]));
  expect(seen.flat()).toEqual([1, 'END', 1, 'END']);
});

test("the crash of a caller frees its worker's slot", async () => {
  const { h, api, workers, open, wait } = await world(2, ONE_JOB);
  await wait(Promise.all([open(LONG), open(LONG)]));
  await api.close();
  const group = createGroup(workers[0], { tag: 'worker' });
  const { done } = collect(createStreams(workers[0]).open(job, 0, { group, waitMs: 30_000 }));
  expect(await h.within(done, 30_000)).toEqual([1, 'END']);
});

test('a stream that is cancelled while it waits never starts', async () => {
  const { h, started, open, wait, refusal, expectIdle } = await world(1, ONE_JOB);
  const first = await wait(open(LONG));
  const stop = new AbortController();
  const waiting = open(LONG, { waitMs: 60_000, signal: stop.signal });
  await h.clock.advance(1000);
  stop.abort();
  expect(await refusal(waiting, 1)).toEqual(code('ERR_ABORTED'));
  await first.cancel();
  await h.clock.advance(2000);
  expect(started).toEqual([0]);
  await expectIdle();
});

test('an abort during an attempt leaves no handler', async () => {
  const { started, open, refusal, expectIdle } = await world(2, ONE_JOB);
  const stop = new AbortController();
  const opening = open(LONG, { signal: stop.signal });
  stop.abort();
  expect(await refusal(opening)).toEqual(code('ERR_ABORTED'));
  await expectIdle();
  expect(started.length).toBe(1);
});

test('no further worker is tried after an abort', async () => {
  const { h, workers, open, wait, refusal } = await world(2, ONE_JOB);
  await wait(Promise.all([open(LONG), open(LONG)]));
  const stop = new AbortController();
  const opening = open(LONG, { signal: stop.signal });
  stop.abort();
  await refusal(opening);
  await h.clock.advance(100);
  expect(workers.flatMap((worker) => worker.stats()['streams.overLimit'] || [])).toEqual([1]);
});

test('closing a group ends waits, but no running stream', async () => {
  const { h, group, open, wait } = await world(1, ONE_JOB);
  const readers = [collect(open(1000)).done, collect(open(0, { waitMs: 60_000 })).done];
  await h.clock.advance(500);
  group.close();
  expect(await wait(Promise.all(readers))).toEqual([[0, 'END'], ['ERR_CLOSED']]);
});

test('a stream waits for a handler that is registered late', async () => {
  const { h, workers, removers, serve, open, wait, refusal } = await world(1);
  removers[0]?.();
  expect(await refusal(open(0))).toMatchObject({ code: 'ERR_NO_HANDLER', temporary: true });
  const { done } = collect(open(0, { waitMs: 5000 }));
  await h.clock.advance(300);
  serve(workers[0], 0);
  expect(await wait(done)).toEqual([0, 'END']);
});

test('errors and counters name the stream and the role', async () => {
  const { h, api, streams, wait, refusal } = await world(1);
  const open = (tag: string) => refusal(streams.open(job, 0, { group: createGroup(api, { tag }) }));
  expect(await open('wroker')).toEqual(code('ERR_UNKNOWN_MEMBER', /^stream "job" to role "wroker": no other member/));
  await wait((await h.member({ tags: ['plain'] })).join(api.address));
  expect(await open('plain')).toEqual(code('ERR_NO_HANDLER', /it needs createStreams/));
  expect(api.callStats()).toEqual([
    { request: 'job', calls: 2, failures: { ERR_UNKNOWN_MEMBER: 1, ERR_NO_HANDLER: 1 } },
  ]);
});

test('wrong options get errors that name the fix', async () => {
  const { workers, group, streams, started, refusal } = await world(1);
  const mistakes: [object, RegExp][] = [
    [{ group: 'worker' }, /pass createGroup/],
    [{ group, member: workers[0].id }, /omit the option member/],
    [{ waitMs: 1000 }, /needs the option group/],
    [{ group, waitMs: -1 }, /number from 0/],
    [{ group: createGroup(workers[0]) }, /belongs to another member/],
  ];
  for (const [options, fix] of mistakes)
    expect(await refusal(streams.open(job, 0, options))).toEqual(code('ERR_OPTION', fix));
  expect(started).toEqual([]);
});

test('a leaf neither chooses a worker nor serves as one', async () => {
  const w = await streamWorld(1, undefined, { authorize: () => ({ user: 'ada', tags: ['worker'] }) });
  const { leaf } = await w.leaf('ada');
  const open = (member: Cluster) =>
    w.wait(
      createStreams(member)
        .open(job, 0, { group: createGroup(member, { tag: 'worker' }) })
        .catch((error) => error),
    );
  expect(await open(leaf)).toEqual(code('ERR_OPTION', /only servers/));
  expect(await open(w.servers[0].cluster)).toEqual(code('ERR_NO_HANDLER', /a leaf or Go peer/));
});
