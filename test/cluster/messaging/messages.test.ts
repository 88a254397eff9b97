/** The application's API for messages and requests: types, schemas, failing handlers and late responses. */
import { getEventListeners } from 'node:events';
import { describe, expect, test } from 'vitest';
import { msgpack } from '../../../src/codec/msgpack.js';
import { type Cluster, defineMessage, defineRequest, type MessageType, type Schema } from '../../../src/index.js';
import { encodeValue, type WireEnv } from '../../../src/wire/env.js';
import { code, failing, pair, recorder, settled } from '../../support/cluster-harness.js';

const chat = defineMessage<{ text: string }>(129);
const add = defineRequest<{ a: number; b: number }, number>(130);

/** A minimal Standard Schema that accepts only numbers, synchronously or after `delay`. */
function numbers(delay?: () => Promise<void>): Schema<number> {
  const check = (value: unknown) =>
    typeof value === 'number' ? { value: value * 10 } : { issues: [{ message: `${typeof value} is no number` }] };
  const validate = delay ? async (value: unknown) => delay().then(() => check(value)) : check;
  return { '~standard': { version: 1, vendor: 'by hand', validate } };
}

const broken: Schema<number> = {
  '~standard': { version: 1, vendor: 'by hand', validate: failing('the schema is broken') },
};

function heardBy(member: Cluster, type: MessageType<unknown> | 'message' = 'message'): unknown[] {
  const heard: unknown[] = [];
  member.on(type as 'message', ({ data }) => heard.push(data));
  return heard;
}

/** Where a handler threw. */
const HERE = expect.stringContaining('messages.test.ts');

describe('broadcast', () => {
  test('is not lost when the member closes in the same turn', async () => {
    const [, ann, ben] = await pair();
    const heard = heardBy(ben, chat);
    void ann.broadcast(chat, { text: 'the last words' });
    void ann.close();
    await settled();
    expect(heard).toEqual([{ text: 'the last words' }]);
  });

  test('a fast sender waits or is refused, without silent loss', async () => {
    const [h, a, b] = await pair({ limits: { broadcastQueueBytesMax: 400_000 } }, {});
    const heard = heardBy(b);
    const text = 'x'.repeat(70_000);
    let waiting = 0;
    const send = async () => {
      waiting++;
      await a.broadcast(chat, { text });
      waiting--;
    };
    await send();
    expect(waiting).toBe(0);
    await h.clock.advance(100);
    const { transport } = a.shell.framer;
    const { send: forward } = transport;
    const held: (() => void)[] = [];
    transport.send = async (...frame) => {
      await new Promise<void>((resolve) => held.push(resolve));
      return forward(...frame);
    };
    const sent = Array.from({ length: 7 }, send);
    await h.clock.advance(2);
    // Two are in flight, the third stayed below a quarter of the limit, and the others wait.
    expect(waiting).toBe(4);
    await expect(a.broadcast(chat, { text })).rejects.toEqual(code('ERR_OVERLOADED'));
    // This promise is deliberately not awaited.
    a.broadcast(chat, { text });
    expect(a.stats()).toMatchObject({ broadcastsSent: 8, broadcastsRefused: 2 });
    expect(a.stats().broadcastsUnsentBytes).toBeGreaterThan(5 * 70_000);
    transport.send = forward;
    for (const release of held) release();
    await h.clock.advance(100);
    await Promise.all(sent);
    expect(heard).toHaveLength(8);
    await a.broadcast(chat, { text });
    await h.clock.advance(100);
    expect(heard).toHaveLength(9);
    expect(a.stats().broadcastsUnsentBytes).toBe(0);
  });

  test.each([{ frameBytesMax: 10_000 }, { decompressedBytesMax: 10_000 }])(
    'rejects an invalid message and sends nothing: %o',
    async (limits) => {
      const [h, a, b] = await pair({ limits });
      const before = a.stats().framesSent;
      const cycle: { self?: unknown } = {};
      cycle.self = cycle;
      const any = defineMessage(200);
      for (const data of [() => {}, Symbol('s'), new Map(), cycle, 2n ** 64n]) {
        expect(() => a.broadcast(any, data)).toThrow(code('ERR_CODEC'));
        await expect(a.send(b.id, any, data)).rejects.toEqual(code('ERR_CODEC'));
      }
      const large = new Uint8Array(8000);
      const tooLarge = code('ERR_TOO_LARGE', /limits.frameBytesMax or decompressedBytesMax/);
      expect(() => a.broadcast(any, large)).toThrow(tooLarge);
      await expect(a.send(b.id, any, large)).rejects.toEqual(tooLarge);
      await expect(a.request(b.id, defineRequest(201), large)).rejects.toEqual(tooLarge);
      expect(() => a.broadcast(any, 1, { tag: 'x'.repeat(2000) })).toThrow(code('ERR_OPTION', /limits.stringBytesMax/));
      expect(a.stats().framesSent).toBe(before);
      const heard = heardBy(b);
      a.broadcast(any, new Uint8Array(7900));
      await h.clock.advance(2);
      expect(heard).toEqual([new Uint8Array(7900)]);
    },
  );

  test("attributes a codec's own exception to the codec", async () => {
    const encode = (value: unknown) => {
      if (value === 'bad') throw new TypeError('what is this');
      return new TextEncoder().encode(JSON.stringify(value));
    };
    const decode = (bytes: Uint8Array) => {
      const text = new TextDecoder().decode(bytes);
      if (text.includes('poison')) throw new TypeError('cannot read this');
      return JSON.parse(text);
    };
    const [h, a, b] = await pair({ codec: { name: 'mine', encode, decode } });
    const any = defineMessage(200);
    const ask = defineRequest<unknown, unknown>(201);
    const refused = code('ERR_CODEC', 'mine: what is this');
    expect(() => a.broadcast(any, 'bad')).toThrow(refused);
    expect(() => a.setMetadata({ one: 'poison' })).toThrow(code('ERR_CODEC'));
    const heard = heardBy(b);
    a.broadcast(any, 'poison');
    a.broadcast(any, 'good');
    a.broadcast(any, undefined);
    await h.clock.advance(2);
    expect(heard).toEqual(['good', null]);
    expect(b.stats().payloadsNotDecoded).toBe(1);
    b.handle(ask, ({ data }) => data);
    await expect(a.request(b.id, ask, 'poison')).rejects.toEqual(code('ERR_HANDLER'));
    expect(b.stats().payloadsNotDecoded).toBe(2);
    b.handle(defineRequest(202), () => 'poison');
    await expect(a.request(b.id, defineRequest(202), 1)).rejects.toEqual(code('ERR_CODEC'));
  });
});

describe('send', () => {
  test('and request reject unknown, dead and invalid receivers', async () => {
    const [h, a, b] = await pair();
    const id = b.id;
    await b.close();
    await h.until(() => a.member(id)?.state === 'dead', 60_000);
    const before = a.stats().framesSent;
    for (const to of ['01900000-0000-7000-8000-00000000000f', id, 'm1', '']) {
      await expect(a.send(to, chat, { text: '' })).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
      await expect(a.request(to, add, { a: 1, b: 1 })).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
    }
    expect(a.stats()).toMatchObject({ framesSent: before, requestsPending: 0 });
  });

  test.each([
    ['rejects', () => Promise.reject(new Error('no route'))],
    ['throws', failing('no route')],
  ])('rejects when the transport %s, and recovers', async (_, fail) => {
    const [h, a, b] = await pair();
    const { transport } = a.shell.framer;
    const { send } = transport;
    transport.send = fail;
    const unreliable = a.send(b.id, chat, { text: '' }, { reliable: false });
    await expect(unreliable).rejects.toEqual(code('ERR_UNREACHABLE', 'no route'));
    await expect(a.request(b.id, add, { a: 1, b: 1 })).rejects.toEqual(code('ERR_UNREACHABLE'));
    a.broadcast(chat, { text: '' });
    await h.clock.advance(2);
    expect(a.stats().sendsFailed).toBeGreaterThanOrEqual(3);
    transport.send = send;
    const heard = heardBy(b);
    await a.send(b.id, chat, { text: 'again' });
    await h.clock.advance(100);
    // The broadcast is sent again as soon as the transport works.
    expect(heard).toEqual([{ text: 'again' }, { text: '' }]);
  });
});

describe('schemas', () => {
  test.each([
    ['at once', undefined],
    ['later', () => settled()],
  ])(
    'that answer %s give the handler what they made of the data; the rest is dropped and counted',
    async (_, delay) => {
      const [h, a, b] = await pair();
      const logger = recorder();
      const c = await h.member({ logger });
      await h.within(c.join('m0'), 5000);
      await h.clock.advance(1000);
      const checked = defineMessage(300, numbers(delay));
      const raw = defineMessage(300);
      const [atB, atC, unchecked] = [heardBy(b, checked), heardBy(c, checked), heardBy(c)];
      for (const data of ['text', 1, null, 2]) a.broadcast(raw, data);
      await h.clock.advance(2);
      await h.clock.advance(2);
      await h.clock.advance(2);
      expect([atB, atC]).toEqual([
        [10, 20],
        [10, 20],
      ]);
      expect(unchecked).toEqual(['text', 1, null, 2]);
      expect(c.stats().messagesInvalid).toBe(2);
      const told = logger.lines.filter((line) => line.includes('messagesInvalid'));
      expect(told).toEqual(['warn: isogossip: dropped: messagesInvalid']);
      expect(logger.fields[logger.lines.indexOf(told[0] as string)]).toEqual({
        counter: 'messagesInvalid',
        detail: 'type 300: string is no number',
      });
    },
  );

  test('validate requests at the handler and responses at the caller', async () => {
    const [, a, b] = await pair();
    const checked = defineRequest(301, { request: numbers(), response: numbers(() => settled()) });
    const raw = defineRequest(301);
    const asked: unknown[] = [];
    let answer: unknown = 1;
    b.handle(defineRequest(301, { request: numbers() }), ({ data }) => {
      asked.push(data);
      return answer;
    });
    expect(await a.request(b.id, checked, 7)).toBe(10);
    await expect(a.request(b.id, raw, 'seven')).rejects.toEqual(code('ERR_INVALID_DATA', /string is no number/));
    expect(asked).toEqual([70]);
    expect(b.stats()).toMatchObject({ requestsInvalid: 1 });
    expect(b.stats().handlersFailed ?? 0).toBe(0);
    answer = 'one';
    expect(await a.request(b.id, raw, 7)).toBe('one');
    const invalid = (why: string) => `request 301 to ${b.id}: the response does not match the caller's schema: ${why}`;
    await expect(a.request(b.id, checked, 7)).rejects.toEqual(code('ERR_INVALID_DATA', invalid('string is no number')));
    const mine = defineRequest(301, { response: broken });
    await expect(a.request(b.id, mine, 7)).rejects.toEqual(code('ERR_INVALID_DATA', invalid('the schema is broken')));
  });
});

describe('handlers', () => {
  test('that throw or reject are reported and isolated', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({}, { logger });
    const poison = Object.create(null);
    const thrown: unknown[] = [new Error('one'), 'two', undefined, poison];
    for (const error of thrown) {
      b.on(chat, () => {
        throw error;
      });
      b.on(chat, () => Promise.reject(error));
    }
    b.on('message', () => {
      throw new Error('by name');
    });
    b.on('metadata', async () => {
      throw new Error('metadata');
    });
    const heard = heardBy(b, chat);
    const byName = heardBy(b);
    a.broadcast(chat, { text: 'x' });
    a.setMetadata({ x: 1 });
    await h.clock.advance(1000);
    expect(heard).toEqual([{ text: 'x' }]);
    expect(byName).toEqual([{ text: 'x' }]);
    expect(b.stats().handlersFailed).toBe(10);
    const errors = logger.lines.flatMap((line, i) => (line.startsWith('error') ? [logger.fields[i]] : []));
    expect(errors).toHaveLength(10);
    expect(errors).toContainEqual({ handler: 129, error: 'one', stack: HERE, err: expect.any(Error) });
    expect(errors).toContainEqual({ handler: 129, error: 'two', err: expect.any(Error) });
    expect(errors).toContainEqual({ handler: 'message', error: 'by name', stack: HERE, err: expect.any(Error) });
    expect(errors).toContainEqual({ handler: 'metadata', error: 'metadata', stack: HERE, err: expect.any(Error) });
    expect(a.member(b.id)?.state).toBe('alive');
  });

  test('run in registration order until they are removed', async () => {
    const [h, a, b] = await pair();
    const heard: string[] = [];
    const twice = () => heard.push('twice');
    const stopFirst = b.on(chat, twice);
    b.on(chat, () => {
      heard.push('stops the last');
      stopLast();
    });
    b.on(chat, twice);
    const stopLast = b.on(chat, () => heard.push('last'));
    a.broadcast(chat, { text: '' });
    await h.clock.advance(2);
    expect(heard).toEqual(['twice', 'stops the last', 'twice']);
    heard.length = 0;
    stopFirst();
    stopFirst();
    a.broadcast(chat, { text: '' });
    await h.clock.advance(2);
    expect(heard).toEqual(['stops the last', 'twice']);
  });

  test('receive nothing after leaving', async () => {
    const [h, a, b] = await pair();
    const heard = heardBy(b);
    const leaving = b.leave();
    a.broadcast(chat, { text: 'late' });
    await leaving;
    await h.clock.advance(2);
    expect(heard).toEqual([]);
  });
});

describe('requests', () => {
  test('have one handler per type, and stop() spares its successor', async () => {
    const [, a, b] = await pair();
    const stop = b.handle(add, () => 1);
    expect(() => b.handle(add, () => 2)).toThrow(code('ERR_OPTION', 'request type 130 already has a handler'));
    stop();
    await expect(a.request(b.id, add, { a: 1, b: 1 })).rejects.toEqual(code('ERR_NO_HANDLER'));
    expect(b.stats().requestsWithoutHandler).toBe(1);
    b.handle(add, () => 3);
    stop();
    expect(await a.request(b.id, add, { a: 1, b: 1 })).toBe(3);
  });

  test.each([
    [
      'throws',
      () => {
        throw new Error('no sums today');
      },
    ],
    ['rejects', () => Promise.reject(new Error('no sums today'))],
  ])('end in ERR_HANDLER when the handler %s', async (_, handler) => {
    const logger = recorder();
    const [, a, b] = await pair({}, { logger });
    b.handle(add, handler);
    await expect(a.request(b.id, add, { a: 1, b: 1 })).rejects.toEqual(code('ERR_HANDLER'));
    expect(b.stats().handlersFailed).toBe(1);
    expect(logger.lines.at(-1)).toBe('error: isogossip: a handler failed');
    expect(logger.fields.at(-1)).toEqual({ handler: 130, error: 'no sums today', stack: HERE, err: expect.any(Error) });
  });

  test.each([
    ['no encoding', () => Symbol('x')],
    ['no room in a frame', () => new Uint8Array(9000)],
  ])('end in ERR_HANDLER when the response has %s', async (_, answer) => {
    const [, a, b] = await pair({ limits: { frameBytesMax: 10_000 } });
    b.handle(defineRequest(301), answer);
    await expect(a.request(b.id, defineRequest(301), 1)).rejects.toEqual(code('ERR_HANDLER'));
    expect(b.stats().handlersFailed).toBe(1);
  });

  test('time out by either deadline, and ignore late responses', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 3000 }, {});
    const answers: ((sum: number) => void)[] = [];
    b.handle(add, () => new Promise<number>((resolve) => answers.push(resolve)));
    const outcomes: string[] = [];
    const ask = (label: string, timeoutMs?: number) =>
      void a.request(b.id, add, { a: 1, b: 1 }, timeoutMs === undefined ? {} : { timeoutMs }).catch((error) => {
        outcomes.push(`${label} ${error.code}`);
      });
    ask('default');
    ask('short', 500);
    await h.clock.advance(499);
    expect(outcomes).toEqual([]);
    await h.clock.advance(2);
    expect(outcomes).toEqual(['short ERR_TIMEOUT']);
    answers[1]?.(2);
    await h.clock.advance(2);
    expect(a.stats()).toMatchObject({ repliesNobodyAskedFor: 1, requestsPending: 1 });
    await h.clock.advance(3000);
    expect(outcomes).toEqual(['short ERR_TIMEOUT', 'default ERR_TIMEOUT']);
    expect(a.stats().requestsPending).toBe(0);
  });

  test('reject an invalid deadline', async () => {
    const [, a, b] = await pair();
    for (const timeoutMs of [0, -1, Number.NaN]) {
      await expect(a.request(b.id, add, { a: 1, b: 1 }, { timeoutMs })).rejects.toEqual(
        code('ERR_OPTION', /timeoutMs/),
      );
    }
    b.handle(add, () => 5);
    expect(await a.request(b.id, add, { a: 1, b: 1 }, { timeoutMs: Number.POSITIVE_INFINITY })).toBe(5);
  });

  test('a handler may wrap its request and replace the signal', async () => {
    const [, a, b] = await pair();
    const other = new AbortController().signal;
    b.handle(add, (question) => {
      const { signal } = question;
      const wrapped = [new Proxy(question, {}), Object.create(question) as typeof question];
      expect(wrapped.map((one) => one.signal === signal)).toEqual([true, true]);
      question.signal = other;
      expect([question.signal, { ...question }.signal]).toEqual([other, other]);
      return question.data.a;
    });
    expect(await a.request(b.id, add, { a: 1, b: 1 })).toBe(1);
  });

  test('a hanging handler is aborted, reported and released', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ requestTimeoutMs: 1000 }, { requestTimeoutMs: 1000, logger });
    let signal: AbortSignal | undefined;
    b.handle(add, (question) => {
      // A copy has it as well.
      signal = { ...question }.signal;
      return new Promise(() => {});
    });
    const asked = a.request(b.id, add, { a: 1, b: 1 }, { timeoutMs: 5000 }).catch((error) => error);
    await h.clock.advance(2);
    expect(b.stats().requestsIncoming).toBe(1);
    await h.clock.advance(1001);
    expect(signal?.aborted).toBe(true);
    expect(signal?.reason).toEqual(code('ERR_TIMEOUT'));
    expect(await asked).toEqual(code('ERR_HANDLER'));
    expect(b.stats()).toMatchObject({ requestsIncoming: 0, handlersFailed: 1 });
    expect(logger.lines.at(-1)).toBe('error: isogossip: a handler failed');
  });

  test('are aborted by a signal, and ignore late responses', async () => {
    const [h, a, b] = await pair();
    let answer: (sum: number) => void = () => {};
    b.handle(add, () => new Promise<number>((resolve) => (answer = resolve)));
    const before = a.stats().framesSent;
    const why = new Error('changed my mind');
    await expect(a.request(b.id, add, { a: 1, b: 1 }, { signal: AbortSignal.abort(why) })).rejects.toMatchObject({
      code: 'ERR_ABORTED',
      cause: why,
    });
    expect(a.stats().framesSent).toBe(before);
    const controller = new AbortController();
    const asked = a.request(b.id, add, { a: 1, b: 1 }, { signal: controller.signal });
    await h.clock.advance(2);
    controller.abort(why);
    await expect(asked).rejects.toMatchObject({ code: 'ERR_ABORTED', cause: why });
    expect(a.stats().requestsPending).toBe(0);
    answer(2);
    await h.clock.advance(2);
    expect(a.stats().repliesNobodyAskedFor).toBe(1);
  });

  test('an abort after the response changes nothing', async () => {
    const [h, a, b] = await pair();
    b.handle(add, ({ data }) => data.a + data.b);
    const controller = new AbortController();
    expect(await a.request(b.id, add, { a: 1, b: 1 }, { signal: controller.signal })).toBe(2);
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
    controller.abort();
    await h.clock.advance(2);
    expect(a.member(b.id)?.state).toBe('alive');
  });

  test('reject when the receiver dies, and abort its handler', async () => {
    const [h, a, b] = await pair();
    const signals: AbortSignal[] = [];
    b.handle(add, ({ signal }) => {
      signals.push(signal);
      return new Promise(() => {});
    });
    const dying = a.request(b.id, add, { a: 1, b: 1 }, { timeoutMs: 100_000 }).catch((error) => error);
    await h.clock.advance(2);
    await b.close();
    expect(signals[0]?.reason).toEqual(code('ERR_CLOSED'));
    expect(await h.within(dying, 60_000)).toEqual(code('ERR_UNREACHABLE'));
  });

  test('a leaving member finishes running requests and refuses new ones', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({}, { logger });
    let answer: (sum: number) => void = () => {};
    b.handle(add, () => new Promise<number>((resolve) => (answer = resolve)));
    const asked = a.request(b.id, add, { a: 1, b: 1 });
    await h.clock.advance(2);
    let left = false;
    const leaving = b.leave().then(() => (left = true));
    await expect(h.within(a.request(b.id, add, { a: 1, b: 1 }), 5)).rejects.toEqual(code('ERR_UNREACHABLE'));
    await h.clock.advance(5000);
    expect([left, a.member(b.id)?.state]).toEqual([false, 'alive']);
    // It is not ready, so it gets no new traffic, but live, so it is not restarted.
    expect(b.health()).toMatchObject({ status: 'leaving', ready: false, live: true });
    // Its handlers may still use the cluster.
    expect(await h.within(b.send(a.id, defineMessage<string>(129), 'soon'), 5)).toBeUndefined();
    answer(2);
    expect(await h.within(asked, 5)).toBe(2);
    await leaving;
    await h.clock.advance(2);
    expect(a.member(b.id)?.state).toBe('leaving');
    await expect(a.request(b.id, add, { a: 1, b: 1 })).rejects.toEqual(code('ERR_UNREACHABLE'));
    expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  });

  test('leave() waits for handlers until its timeout, then notifies callers', async () => {
    for (const timeoutMs of [0, 300]) {
      const logger = recorder();
      const [h, a, b] = await pair({}, { logger });
      const signals: AbortSignal[] = [];
      b.handle(add, ({ signal }) => {
        signals.push(signal);
        return new Promise<number>(() => {});
      });
      const asked = a.request(b.id, add, { a: 1, b: 1 }).catch((error) => error.code);
      await h.clock.advance(2);
      const leaving = b.leave({ timeoutMs });
      await h.clock.advance(timeoutMs - 10);
      expect(signals.map(({ aborted }) => aborted)).toEqual([timeoutMs === 0]);
      await h.within(leaving, 11);
      expect(await h.within(asked, 5)).toBe('ERR_UNREACHABLE');
      expect(b.stats().handlersFailed ?? 0).toBe(0);
      expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([]);
    }
  });

  test('close() ends a leave() that waits, and so does leave({ timeoutMs: 0 })', async () => {
    for (const end of [(b: Cluster) => b.close(), (b: Cluster) => b.leave({ timeoutMs: 0 })]) {
      const [h, a, b] = await pair();
      b.handle(add, () => new Promise<number>(() => {}));
      a.request(b.id, add, { a: 1, b: 1 }).catch(() => {});
      await h.clock.advance(2);
      const leaving = b.leave();
      await h.clock.advance(1000);
      await end(b);
      await leaving;
      await a.close();
      expect(h.clock.pending).toBe(0);
    }
  });

  test('have a limit on both sides', async () => {
    const [h, a, b] = await pair({ limits: { pendingRequestsMax: 3 } }, { limits: { incomingRequestsMax: 2 } });
    b.handle(add, () => new Promise(() => {}));
    const codes: string[] = [];
    for (let n = 0; n < 4; n++) {
      a.request(b.id, add, { a: n, b: n }, { timeoutMs: 1000 }).catch((error) => codes.push(error.code));
    }
    await h.clock.advance(2);
    expect(codes).toEqual(['ERR_OVERLOADED', 'ERR_OVERLOADED']);
    expect(a.stats()).toMatchObject({ requestsOverLimit: 1, requestsPending: 2 });
    expect(b.stats()).toMatchObject({ incomingRequestsOverLimit: 1, requestsIncoming: 2 });
    await h.clock.advance(1000);
    expect(codes).toEqual(['ERR_OVERLOADED', 'ERR_OVERLOADED', 'ERR_TIMEOUT', 'ERR_TIMEOUT']);
  });
});

test('an invalid definition cannot be sent or handled', async () => {
  const [, a, b] = await pair();
  for (const none of ['chat', 500, {}, { type: 1.5 }, { type: 65_536 }] as never[]) {
    const wrong = code('ERR_OPTION');
    expect(() => a.broadcast(none, 1)).toThrow(wrong);
    expect(() => a.handle(none, () => 1)).toThrow(wrong);
    if (none !== 'chat') expect(() => a.on(none, () => {})).toThrow(wrong);
    await expect(a.send(b.id, none, 1)).rejects.toEqual(wrong);
    await expect(a.request(b.id, none, 1)).rejects.toEqual(wrong);
  }
  for (const nobody of [undefined, null, {}] as never[])
    await expect(a.send(nobody, chat, { text: 'hello' })).rejects.toEqual(code('ERR_UNKNOWN_MEMBER'));
});

test.each([1, 1n])('an oversized value with %o is not read to its end', async (first) => {
  const [, a, b] = await pair({ limits: { frameBytesMax: 100_000 } });
  let reads = 0;
  const row = { toJSON: () => (++reads === 1 ? first : 'x'.repeat(100)) };
  await expect(a.send(b.id, defineMessage(200), new Array(100_000).fill(row))).rejects.toEqual(
    code('ERR_TOO_LARGE', /^data of at least \d+ bytes exceeds limits.frameBytesMax/),
  );
  expect(reads).toBeLessThan(10_000);
});

test("the fast encoder also stops at a value's limit", () => {
  let reads = 0;
  const rows = new Array(100_000).fill({ toJSON: () => ++reads });
  const checkSize = (bytes: number) => bytes > 10_000 && expect.unreachable('too large');
  expect(() => encodeValue(rows, { codec: msgpack() } as WireEnv, checkSize)).toThrow('too large');
  expect(reads).toBeLessThan(30_000);
});
