/** Background failures, and calls that are pending when a member closes, are always reported. */
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { Failures } from '../../src/base/failures.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { chat, clientWorld } from '../client/world.js';
import { alone, code, failing, Harness, pair, recorder, settled } from '../support/cluster-harness.js';

const note = defineMessage<string>(129);

test('logs an identical failure once a minute, others at once', () => {
  const logger = recorder();
  let nowMs = 0;
  const failures = new Failures({ now: () => nowMs });
  for (let i = 0; i < 130; i++) {
    failures.log(logger.error, 'the disk', new Error('is full'));
    nowMs += 1000;
  }
  expect(logger.lines).toEqual(Array(3).fill('error: the disk'));
  failures.log(logger.error, 'the disk', 'is gone');
  failures.log(logger.warn, 'a clock', 'is gone');
  expect(logger.lines.slice(3)).toEqual(['error: the disk', 'warn: a clock']);
  expect(logger.fields[0]).toMatchObject({ error: 'is full', stack: expect.stringContaining('failures.test') });
});

test('the logger gets a copy of the error without secrets', async () => {
  const logger = recorder();
  const [h, a, b] = await pair({}, { logger });
  const cause = { message: 'refused', code: 401, headers: { authorization: 'hunter2' }, cause: {} };
  cause.cause = cause;
  const thrown = Object.assign(new TypeError('x'.repeat(9000), { cause }), { code: 'E_PAY', password: 'hunter2' });
  b.on(note, () => Promise.reject(thrown));
  await h.within(a.send(b.id, note, 'pay'), 1000);
  await h.until(() => logger.lines.includes('error: isogossip: a handler failed'), 1000);
  const err = logger.fields.at(-1)?.err as Error;
  expect(err).toBeInstanceOf(Error);
  expect(err).toMatchObject({ name: 'TypeError', code: 'E_PAY', cause: { message: 'refused', code: 401 } });
  expect(err.stack).toContain('failures.test');
  expect(inspect(logger.fields, { depth: null, showHidden: true })).not.toMatch(/hunter2|x{1201}/);
});

test('logs the causes of errors, and plain objects', () => {
  const logger = recorder();
  const failures = new Failures({ now: () => 0 });
  const loop = new Error('loop');
  loop.cause = loop;
  const fetchFailed = (cause: Error) => new TypeError('fetch failed', { cause });
  for (const error of [
    { code: 503, message: 'database is down' },
    fetchFailed(new Error('other side closed')),
    fetchFailed(new AggregateError([new Error('connect ECONNREFUSED ::1:5432')])),
    new Error('cannot save: disk full', { cause: new Error('disk full') }),
    new Error('b: c', { cause: new Error('c', { cause: { status: 503 } }) }),
    loop,
    null,
  ])
    failures.log(logger.error, 'a handler failed', error);
  expect(logger.fields.map((fields) => fields?.error)).toEqual([
    'database is down',
    'fetch failed: other side closed',
    'fetch failed: connect ECONNREFUSED ::1:5432',
    'cannot save: disk full',
    'b: c: 503',
    'loop',
    'null',
  ]);
});

test('a handler that rejects with undefined still responds', async () => {
  const logger = recorder();
  const [, a, b] = await pair({ logger }, {});
  const ask = defineRequest(130);
  a.handle(ask, () => Promise.reject());
  await expect(b.request(a.id, ask, 1)).rejects.toEqual(code('ERR_HANDLER'));
  expect(logger.fields).toContainEqual(expect.objectContaining({ handler: 130, error: 'undefined' }));
});

test('counts the failures that one log line stands for', () => {
  let nowMs = 0;
  const failures = new Failures({ now: () => nowMs }, 10);
  const counts = [];
  for (nowMs of [0, 1, 9, 10, 11, 50]) counts.push(failures.record('sending'));
  expect(counts).toEqual([1, 0, 0, 3, 0, 2]);
});

test('remembers only the latest 256 failures', () => {
  const failures = new Failures({ now: () => 0 });
  for (let i = 0; i <= 256; i++) failures.record(`handler ${i}`);
  expect([failures.record('handler 1'), failures.record('handler 0')]).toEqual([0, 1]);
});

test('logs 20 different failures of one source a minute', () => {
  let nowMs = 0;
  const failures = new Failures({ now: () => nowMs });
  for (nowMs of [0, 60_000]) {
    const due = Array.from({ length: 1000 }, (_, i) => failures.record('authorize', `ticket ${nowMs + i}`));
    expect(due.filter(Boolean)).toHaveLength(20);
    expect(failures.record('onPublish', 'another source')).toBe(1);
  }
});

test('logs alternating handlers and exceptions once each, and counts all', async () => {
  const logger = recorder();
  const [h, a] = await alone({ logger });
  const other = defineMessage<string>(130);
  const fail = ({ data }: { data: string }) => {
    throw new Error(data);
  };
  a.on(note, fail);
  a.on(other, fail);
  a.on(note, ({ data }) => Promise.reject(new Error(data)));
  const lines = () => logger.lines.filter((line) => line.endsWith('a handler failed')).length;
  for (const minute of [1, 2]) {
    for (let i = 0; i < 50; i++) for (const type of [note, other]) a.send(a.id, type, i % 2 ? 'odd' : 'even');
    await h.clock.advance(60_000);
    expect([lines(), a.stats().handlersFailed]).toEqual([6 * minute, 150 * minute]);
  }
});

const { proxy: revoked, revoke } = Proxy.revocable({}, {});
revoke();
const UNUSUAL = [
  Object.assign(new Error('a'), { stack: Object.create(null) }),
  Object.defineProperty(new Error('b'), 'stack', { get: failing('no stack') }),
  revoked,
  null,
];

test.each([...UNUSUAL.keys()])('logs unusual exception %i at members, modules and clients', async (at) => {
  const fail = () => Promise.reject(UNUSUAL[at]);
  const w = await clientWorld(1);
  const [{ cluster, channels, log }] = w.servers;
  const ask = defineRequest<string, string>(131);
  const ada = w.client('ada');
  cluster.on(note, fail);
  cluster.handle(ask, fail);
  for (const side of [channels, ada]) (await w.wait(side.subscribe('room'))).on(chat, fail);
  await w.wait(Promise.all([cluster.send(cluster.id, note, ''), channels.publish('room', chat, '')]));
  await expect(w.wait(cluster.request(cluster.id, ask, ''))).rejects.toEqual(code('ERR_HANDLER'));
  await w.h.clock.advance(100);
  expect([log, ada.log].map(({ lines }) => lines.filter((line) => /^error.*failed/.test(line)).length)).toEqual([3, 1]);
});

test('logs two channel handlers that fail in the same function', async () => {
  const logger = recorder();
  const [h, a] = await alone({ logger });
  const channels = createChannels(a);
  const room = await h.within(channels.subscribe('room'), 6000);
  const query = failing('the database is down');
  room.on(note, () => query());
  room.on(note, () => query());
  for (let i = 0; i < 20; i++) await h.within(channels.publish('room', note, 'x'), 1000);
  await h.clock.advance(1000);
  expect([logger.lines.filter((line) => line.startsWith('error')).length, a.stats().handlersFailed]).toEqual([2, 40]);
});

describe('a member', () => {
  test('counts and logs a failed effect, and continues', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ logger }, {});
    a.shell.extend({ perform: failing('a carrier of our own') });
    const { core } = a.shell;
    core.emit({ type: 'disconnect', address: 'm1' });
    core.emit({ type: 'log', level: 'info', message: 'behind it' });
    a.shell.input({ type: 'tick' });
    expect(logger.lines.at(-1)).toBe('info: isogossip: behind it');
    a.shell.input({ type: 'tick' });
    expect(logger.lines.at(-1)).toBe('warn: isogossip: dropped: effectsFailed');
    expect(logger.fields.at(-1)).toEqual({ counter: 'effectsFailed', detail: 'disconnect: a carrier of our own' });
    expect(a.stats().effectsFailed).toBe(1);
    const heard: string[] = [];
    b.on(note, ({ data }) => heard.push(data));
    a.broadcast(note, 'still here');
    await h.clock.advance(10);
    expect(heard).toEqual(['still here']);
  });

  test('passes a state machine error to the caller', async () => {
    const [, a, b] = await pair();
    const { core } = a.shell;
    core.requests.send = failing('a fault of ours');
    await expect(a.send(b.id, note, 'x')).rejects.toMatchObject({ message: 'a fault of ours' });
    core.handle = failing('another one');
    expect(() => a.setMetadata({ a: 1 })).toThrow('another one');
    expect(a.shell.core.counted('effectsFailed')).toBe(1);
  });

  test('counts and logs a failed send that nobody awaits', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ logger }, {});
    await b.leave();
    await h.clock.advance(100);
    // The harness fails a test that leaves a rejection unhandled.
    a.send(b.id, note, 'too late');
    a.send(b.id, note, (() => {}) as never);
    await settled();
    expect(a.stats().messagesNotSent).toBe(2);
    const line = 'info: isogossip: dropped: messagesNotSent';
    expect(logger.lines.filter((one) => one.includes('messagesNotSent'))).toEqual([line]);
    await a.close();
    a.send(b.id, note, 'far too late');
    await settled();
    expect(logger.lines.at(-1)).toBe('info: isogossip: a message was not sent');
  });

  test('rejects waiting broadcasts when it closes under backpressure', async () => {
    const [h, a] = await pair({ limits: { broadcastQueueBytesMax: 10_000 } }, {});
    a.shell.framer.transport.send = () => new Promise(() => {});
    a.broadcast(note, 'x'.repeat(5000));
    await h.clock.advance(1);
    const waiting = a.broadcast(note, 'x');
    a.broadcast(note, 'nobody waits for this');
    await a.close();
    await expect(waiting).rejects.toEqual(code('ERR_CLOSED'));
  });
});

describe('the signal of a member that is closed', () => {
  test.each(['leave', 'close'] as const)('fires once, with a reason, at %s()', async (end) => {
    const [, a] = await alone();
    let fired = 0;
    a.closed.addEventListener('abort', () => {
      fired++;
      expect(a.status).not.toBe('connecting');
    });
    expect(a.closed.aborted).toBe(false);
    const ended = a[end]();
    expect(a.closed).toMatchObject({ aborted: true, reason: { code: 'ERR_CLOSED' } });
    await ended;
    await a.close();
    expect(fired).toBe(1);
  });

  test('lets listeners send during leave(), but not during close()', async () => {
    for (const end of ['leave', 'close'] as const) {
      const [h, a, b] = await pair();
      const heard: string[] = [];
      b.on(note, ({ data }) => heard.push(data));
      let code = '';
      a.closed.addEventListener('abort', () => {
        a.send(b.id, note, 'and').catch(() => {});
        try {
          a.broadcast(note, 'farewell');
        } catch (error) {
          code = (error as { code: string }).code;
        }
      });
      await h.within(a[end](), 1000);
      await h.clock.advance(10);
      expect([heard.sort(), code]).toEqual(end === 'leave' ? [['and', 'farewell'], ''] : [[], 'ERR_CLOSED']);
      expect(() => a.broadcast(note, 'x')).toThrow('closed');
    }
  });

  test('may end the member again, as may a leave listener', async () => {
    const [h, a, b] = await pair();
    const work = defineRequest<null, string>(130);
    a.handle(work, async () => {
      await new Promise((resolve) => void h.clock.schedule(500, () => resolve(undefined)));
      return 'done';
    });
    const asked = b.request(a.id, work, null);
    await h.clock.advance(10);
    const ends: Promise<void>[] = [];
    a.on('status', () => void ends.push(a.leave()));
    a.closed.addEventListener('abort', () => void ends.push(a.leave(), a.close()));
    const left = a.leave();
    expect(ends).toEqual([left]);
    expect(await h.within(asked, 1000)).toBe('done');
    await h.within(left, 2000);
    expect(ends.length).toBeGreaterThan(3);
    await Promise.all(ends);
    expect(b.member(a.id)?.state).toBe('leaving');
  });
});

test('a leaf without a gateway queues 256 calls, and rejects more', async () => {
  const h = new Harness();
  const leaf = await h.leaf(new Map([['wss://a/', undefined as never]]));
  const outcomes = Array.from({ length: 260 }, (_, i) =>
    leaf.broadcast(note, `${i}`).then(
      () => 'arrived',
      ({ code }) => code,
    ),
  );
  // Nobody waits for this one.
  leaf.broadcast(note, 'x');
  expect(await Promise.all(outcomes.slice(256))).toEqual(Array(4).fill('ERR_OVERLOADED'));
  expect(leaf.stats()).toMatchObject({ waiting: 256, waitingOverLimit: 5 });
  // The queued calls end when the leaf closes.
  await leaf.close();
  expect(new Set(await Promise.all(outcomes.slice(0, 256)))).toEqual(new Set(['ERR_CLOSED']));
});

test('counts and logs a refused leaf broadcast that nobody awaits', async () => {
  const harness = new Harness();
  const [member] = (await harness.members(1)) as [Cluster];
  const logger = recorder();
  const leaf = await harness.leafAt(member, { policy: { send: () => false } }, { logger });
  void leaf.broadcast(note, 'not for you');
  await harness.until(() => leaf.stats().broadcastsRefused === 1, 1000);
  await harness.clock.advance(1000);
  expect(logger.lines.join()).toContain('broadcastsRefused');
});
