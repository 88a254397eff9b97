/** Delivery order with asynchronous schemas, removed handlers, and several handlers for one message. */
import { describe, expect, test } from 'vitest';
import { type Cluster, defineMessage, defineRequest, type Schema, type SchemaResult } from '../../../src/index.js';
import { code, failing, Harness, pair, recorder, settled } from '../../support/cluster-harness.js';

/** A schema whose results the test supplies, in any order. */
function slowSchema() {
  const open = new Map<unknown, (result: SchemaResult<unknown> | Error) => void>();
  const schema: Schema = {
    '~standard': {
      version: 1,
      vendor: 'slow',
      validate: (value) =>
        new Promise((resolve, reject) => {
          open.set(value, (result) => (result instanceof Error ? reject(result) : resolve(result)));
        }),
    },
  };
  const answer = (value: unknown, result: SchemaResult<unknown> | Error = { value: `checked ${value}` }) =>
    open.get(value)?.(result);
  return { schema, answer, open };
}

async function talking(options: Parameters<Harness['member']>[0] = {}) {
  const [harness, a, b] = await pair({}, options);
  const { schema, answer, open } = slowSchema();
  const heard: unknown[] = [];
  const stop = b.on(defineMessage(129, schema), ({ data }) => heard.push(data));
  const say = async (...data: unknown[]) => {
    for (const one of data) a.broadcast(defineMessage(129), one);
    await harness.clock.advance(50);
  };
  return { harness, a, b, heard, stop, answer, open, say };
}

describe('with an asynchronous schema', () => {
  test('messages are validated concurrently and delivered in order', async () => {
    const { harness, b, heard, answer, open, say } = await talking();
    await say(1, 2, 3, 4);
    expect([...open.keys()]).toEqual([1, 2, 3, 4]);
    answer(4);
    answer(2, { issues: [{ message: 'no' }] });
    await harness.clock.advance(10);
    expect(heard).toEqual([]);
    answer(1);
    await harness.clock.advance(10);
    expect(heard).toEqual(['checked 1']);
    answer(3, new Error('offline'));
    await harness.clock.advance(10);
    expect(heard).toEqual(['checked 1', 'checked 4']);
    expect(b.stats().messagesInvalid).toBe(2);
  });

  test('a hanging validation blocks later messages for requestTimeoutMs', async () => {
    const { harness, b, heard, answer, say } = await talking({ requestTimeoutMs: 3000 });
    b.on('gap', () => heard.push('gap'));
    await say(1, 2);
    answer(2);
    await harness.clock.advance(2900);
    expect(heard).toEqual([]);
    await harness.clock.advance(200);
    expect(heard).toEqual(['checked 2', 'gap']);
    expect(b.stats().messagesInvalid).toBe(1);
  });

  test('a broadcast causes a gap only if its schema throws', async () => {
    const { harness, a, b, heard, answer, say } = await talking();
    b.on('gap', () => heard.push('gap'));
    await say(1);
    await a.send(b.id, defineMessage(129), 2);
    await say(3);
    answer(1, { issues: [{ message: 'no' }] });
    answer(2, new Error('offline'));
    answer(3);
    await say(4);
    expect(heard).toEqual(['checked 3']);
    answer(4, new Error('offline'));
    await harness.clock.advance(10);
    expect(heard).toEqual(['checked 3', 'gap']);
  });

  test("a leaf's data that makes a schema throw causes no gap", async () => {
    const { harness, a, b, heard, answer } = await talking();
    const leaf = await harness.leafAt(a);
    b.on('gap', () => heard.push('gap'));
    await harness.within(leaf.broadcast(defineMessage(129), 'no URL'), 1000);
    await harness.clock.advance(1000);
    answer('no URL', new TypeError('Invalid URL'));
    await harness.clock.advance(10);
    expect([heard, b.stats().messagesInvalid]).toEqual([[], 1]);
  });

  test('a stopped handler or closed member receives nothing more', async () => {
    const { harness, b, heard, stop, answer, say } = await talking();
    await say(1);
    stop();
    stop();
    answer(1);
    const { schema, answer: answerOther } = slowSchema();
    b.on(defineMessage(129, schema), ({ data }) => heard.push(data));
    await say(2);
    await b.close();
    answerOther(2);
    await harness.clock.advance(10);
    expect(heard).toEqual([]);
  });

  test('broadcasts beyond the limit wait for their turn', async () => {
    const { harness, heard, answer, open, say } = await talking({ limits: { incomingRequestsMax: 20 } });
    // A few at a time: the network has the same limit.
    for (let i = 0; i < 30; i += 10) await say(...Array.from({ length: 10 }, (_, at) => i + at));
    for (let i = 0; i < 30; i++) {
      expect(open.size).toBe(Math.min(20 + i, 30));
      answer(i);
      await harness.clock.advance(1);
    }
    expect(heard).toEqual(Array.from({ length: 30 }, (_, i) => `checked ${i}`));
  });

  test('a gap follows the broadcasts before a dropped one', async () => {
    const [harness, a, b] = await pair();
    const gates: (() => void)[] = [];
    const validate = (value: unknown) => new Promise<{ value: unknown }>((done) => gates.push(() => done({ value })));
    const heard: unknown[] = [];
    const large = defineMessage<{ n: number }>(129, { '~standard': { version: 1, vendor: 'x', validate } } as never);
    b.on(large, ({ data }) => heard.push(data.n));
    b.on('gap', () => heard.push('gap'));
    const say = async (n: number) => {
      void a.broadcast(defineMessage(129), { n, filler: new Uint8Array(2 ** 21) });
      await harness.clock.advance(100);
    };
    for (let n = 0; n < 34; n++) await say(n);
    gates.shift()?.();
    await harness.clock.advance(10);
    for (const n of [34, 35]) await say(n);
    expect(heard).toEqual([0]);
    for (const open of gates) open();
    await harness.clock.advance(10);
    expect(heard.filter((one) => one !== 'gap').slice(-3)).toEqual([30, 31, 34]);
    expect(heard.at(-1)).toBe('gap');
    expect(heard.indexOf('gap')).toBeGreaterThan(heard.indexOf(31));
    expect(b.stats().messagesOverLimit).toBe(3);
  });

  test('a failing handler is reported like any other', async () => {
    const { harness, a, b, heard } = await talking();
    const schema: Schema = { '~standard': { version: 1, vendor: 'x', validate: async (value) => ({ value }) } };
    b.on(defineMessage(130, schema), failing('now'));
    b.on(defineMessage(130, schema), async ({ data }) => {
      heard.push(data);
      throw new Error('later');
    });
    a.broadcast(defineMessage(130), 1);
    a.broadcast(defineMessage(130), 2);
    await harness.clock.advance(50);
    expect(heard).toEqual([1, 2]);
    expect(b.stats().handlersFailed).toBe(4);
  });

  test('a request skips a handler that was stopped or timed out', async () => {
    const [harness, a, b] = await pair({}, { requestTimeoutMs: 2000 });
    const asked: unknown[] = [];
    const { schema, answer } = slowSchema();
    const sum = defineRequest(130, { request: schema });
    const stop = b.handle(sum, ({ data }) => asked.push(data));
    const first = a.request(b.id, sum, 1);
    await harness.clock.advance(50);
    stop();
    answer(1);
    await expect(harness.within(first, 1000)).rejects.toEqual(code('ERR_NO_HANDLER'));
    b.handle(sum, ({ data }) => asked.push(data));
    const second = a.request(b.id, sum, 2);
    await expect(harness.within(second, 3000)).rejects.toEqual(code('ERR_HANDLER'));
    answer(2);
    await harness.clock.advance(50);
    expect(asked).toEqual([]);
  });
});

test('each handler gets its own copy of the data', async () => {
  const [harness, a, b] = await pair();
  const note = defineMessage<{ list: number[]; bytes: Uint8Array }>(129);
  const heard: unknown[] = [];
  const spoil = ({ data, ...rest }: { data: unknown }) => {
    const { list, bytes } = data as { list: number[]; bytes: Uint8Array };
    heard.push([...list, ...bytes]);
    list.push(9);
    bytes[0] = 9;
    Object.assign(rest, { tag: 'x' });
  };
  b.on(note, spoil);
  b.on(note, spoil);
  b.on('message', spoil);
  const given = { list: [1], bytes: Uint8Array.of(2) };
  a.broadcast(note, given);
  given.list.push(8);
  await harness.clock.advance(50);
  expect(heard).toEqual(Array(3).fill([1, 2]));
});

describe('one number with two definitions', () => {
  const schema = (vendor: string): Schema => ({
    '~standard': { version: 1, vendor, validate: (value) => ({ value }) },
  });

  /** A member, and a function that returns its warnings. */
  async function alone(): Promise<[Cluster, () => Promise<string[]>]> {
    const logger = recorder();
    const cluster = await new Harness().member({ logger });
    const warnings = async () => {
      // The comparison is loaded on demand.
      await import('../../../src/cluster/messaging/two-definitions.js');
      await settled();
      return logger.lines.filter((line) => line.startsWith('warn'));
    };
    return [cluster, warnings];
  }

  const both = (how: string) =>
    new RegExp(
      `^warn: isogossip: message type 129 has two definitions: it is received by the one at \\S+order.test.ts:\\d+:\\d+ ` +
        `\\(a schema of zod\\) and ${how} by the one at \\S+order.test.ts:\\d+:\\d+ \\((a schema of valibot|no schema)\\); `,
    );

  test('warns once, naming both, when two schemas receive it', async () => {
    const [cluster, warnings] = await alone();
    cluster.on(defineMessage(129, schema('zod')), () => {});
    for (let i = 0; i < 3; i++) cluster.on(defineMessage(129, schema('valibot')), () => {});
    expect(await warnings()).toEqual([expect.stringMatching(both('received'))]);
  });

  test.each([schema('valibot'), undefined])('warns when one receives and the other sends it', async (other) => {
    const heard = defineMessage(129, schema('zod'));
    const sent = defineMessage(129, other);
    const [first, second, third] = [await alone(), await alone(), await alone()];
    first[0].on(heard, () => {});
    first[0].broadcast(sent, 1);
    second[0].broadcast(sent, 1);
    second[0].on(heard, () => {});
    third[0].on(heard, () => {});
    await third[0].send(third[0].id, sent, 1).catch(() => {});
    for (const [, warnings] of [first, second, third]) {
      expect((await warnings())[0]).toMatch(both('sent'));
    }
  });

  test('warns when neither definition has a schema', async () => {
    const [cluster, warnings] = await alone();
    const [chat, cursor] = [defineMessage(129), defineMessage(129)];
    for (const kind of [chat, cursor]) {
      cluster.on(kind, () => {});
      cluster.broadcast(kind, 1);
    }
    expect(await warnings()).toHaveLength(1);
  });

  test('warns when only one request definition has a schema', async () => {
    const [cluster, warnings] = await alone();
    cluster.handle(defineRequest(129, { request: schema('zod') }), () => {});
    await cluster.request(cluster.id, defineRequest(129), 1).catch(() => {});
    expect(await warnings()).toEqual([expect.stringContaining('request type 129 has two definitions')]);
  });

  test('allows shared definitions, shared schemas, reloads and loggers', async () => {
    const [cluster, warnings] = await alone();
    const chat = defineMessage(129, schema('zod'));
    cluster.on(chat, () => {});
    cluster.broadcast(defineMessage(129, chat.schema), 1);
    for (let i = 0; i < 3; i++) {
      const drawn = defineMessage(130, schema('zod'));
      cluster.on(drawn, () => {});
      cluster.broadcast(drawn, 1);
    }
    cluster.on(defineMessage(132, schema('zod')), () => {});
    cluster.on(defineMessage(132), () => {});
    cluster.handle(defineRequest(129), () => {});
    await cluster.request(cluster.id, defineRequest(129), 1).catch(() => {});
    expect(await warnings()).toEqual([]);
  });
});
