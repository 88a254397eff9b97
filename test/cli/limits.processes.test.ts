/** The CLI's memory stays bounded with slow readers, long lines and floods of commands. */
import { PassThrough, Readable } from 'node:stream';
import type { WriteStream } from 'node:tty';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { createJsonFront } from '../../src/cli/json-lines.js';
import { createPersonFront } from '../../src/cli/person.js';
import { type Cluster, createCluster } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { retainedMiB } from '../support/io/retained.js';

vi.setConfig({ testTimeout: 60_000 });

let cluster: Cluster;
beforeEach(async () => {
  cluster = await createCluster({ transport: createMemoryNetwork().transport() });
});
afterEach(() => cluster.close());

/** Starts a front whose output nobody reads until `finish`, which returns all lines. */
function start(mode: 'json' | 'person', input: Readable = new PassThrough()) {
  const [output, errors] = [new PassThrough(), new PassThrough()];
  const front =
    mode === 'json'
      ? createJsonFront({ input, output, errors })
      : createPersonFront(output as unknown as WriteStream, errors);
  const stopping = new Promise<void>((resolve) => front.attach(cluster, resolve));
  const finish = async (after?: Promise<void>) => {
    const chunks = output.toArray();
    await after;
    await front.stopped();
    output.end();
    return Buffer.concat(await chunks)
      .toString()
      .trim()
      .split('\n');
  };
  const message = (data: unknown) => front.message({ type: 129, from: cluster.self, data, tag: '' });
  return { front, output, errors, stopping, finish, message };
}

const streamOf = (parts: Iterable<string>) => Readable.from(parts).map((part) => Buffer.from(part));

async function answersTo(parts: Iterable<string>): Promise<Record<string, unknown>[]> {
  const { finish, stopping } = start('json', streamOf(parts));
  return (await finish(stopping)).slice(1, -1).map((line) => JSON.parse(line));
}

describe('a reader that has stopped', () => {
  test.each([
    ['json', 1, 300_000],
    ['json', 200_000, 300],
    ['person', 1, 300_000],
    ['person', 1000, 80_000],
  ] as const)('%s output of %i-character messages is bounded, and gaps are reported', async (mode, size, count) => {
    const { message, finish } = start(mode);
    const before = await retainedMiB();
    for (let n = 0; n < count; n++) message('x'.repeat(size));
    expect((await retainedMiB()) - before).toBeLessThan(20);
    const lines = await finish();
    const dropped = Number(/dropped\D+(\d+)/.exec(lines.at(-2) ?? '')?.[1]);
    expect(lines.filter((line) => line.includes('message')).length + dropped).toBe(count);
    expect(lines.at(-1)).toContain('stopped');
  });

  test.each(['json', 'person'] as const)('log lines in %s mode are bounded', async (mode) => {
    const { front, errors } = start(mode);
    const before = await retainedMiB();
    for (let n = 0; n < 50_000; n++) front.logger.warn(`${n}`.padEnd(1000, 'x'));
    expect((await retainedMiB()) - before).toBeLessThan(20);
    for await (const chunk of errors) if (String(chunk).includes('log lines were dropped')) break;
  });

  test('still gets answers, and stats count the drops', async () => {
    const input = new PassThrough();
    const { message, finish, stopping } = start('json', input);
    for (let n = 0; n < 20; n++) message('x'.repeat(2 ** 20));
    input.end('{"cmd":"stats"}\n');
    await stopping;
    const [gap, answer] = (await finish()).slice(-3).map((line) => JSON.parse(line));
    expect(gap).toEqual({ event: 'dropped', count: 4 });
    expect(answer.stats.eventsDropped).toBe(4);
  });

  test('pauses the input instead of losing answers', async () => {
    const ref = 'r'.repeat(100_000);
    const input = streamOf(Array(600).fill(`{"cmd":"members","ref":"${ref}"}\n`));
    const members = vi.spyOn(cluster, 'members');
    const { finish, stopping } = start('json', input);
    await vi.waitFor(() => expect(members.mock.calls.length).toBeGreaterThan(240), 30_000);
    await retainedMiB();
    expect(members.mock.calls.length).toBeLessThan(300);
    expect(await finish(stopping)).toHaveLength(602);
  });
});

test.each([10, 500_000])('unanswered commands of %i characters pause the input', async (size) => {
  let calls = 0;
  const never = new Promise<never>(() => {});
  cluster.request = (_to, _type, data) => {
    calls++;
    return never.then(() => data as never);
  };
  const before = await retainedMiB();
  const line = `{"cmd":"request","to":"a","type":129,"data":"${'x'.repeat(size)}"}\n`;
  start('json', streamOf(Array(Math.min(100_000, 1e8 / size)).fill(line)));
  await vi.waitFor(() => expect(calls * (size + 2300)).toBeGreaterThan(12 * 2 ** 20), 30_000);
  expect((await retainedMiB()) - before).toBeLessThan(48);
  expect(calls * (size + 2000)).toBeLessThan(13 * 2 ** 20);
});

describe('a line above the limits', () => {
  const megabytes = (count: number, of = 'x') => Array<string>(count).fill(of.repeat(2 ** 20 / of.length));
  const next = '{"cmd":"members","ref":"next"}\n';

  test.each([
    ['ref first', ['{"cmd":"broadcast", "ref": "a\\"b","data":"', ...megabytes(17), '"}\n'], 'a"b'],
    ['ref last', ['{"cmd":"broadcast","data":"', ...megabytes(17), '","ref":7,', '"type":129}\r\n'], 7],
    ['a ref only in its data', ['{"data":{"ref":1,"a":"', ...megabytes(17), '","ref":2}}\n'], undefined],
    ['too many values', ['{"ref":3,"cmd":"broadcast","data":[', ...megabytes(4, '{}, '), '1]}\n'], 3],
  ])('with %s gets one error and is skipped', async (_name, parts, ref) => {
    const answers = await answersTo([...parts, next]);
    expect(answers).toMatchObject([{ code: 'ERR_TOO_LARGE' }, { event: 'members', ref: 'next' }]);
    expect(answers[0]?.ref).toBe(ref);
  });

  test('is not kept while it arrives', async () => {
    const input = new PassThrough();
    const { finish, stopping } = start('json', input);
    const before = await retainedMiB();
    for (const part of megabytes(60)) await new Promise((resolve) => input.write(part, resolve));
    expect((await retainedMiB()) - before).toBeLessThan(8);
    input.end();
    expect((await finish(stopping))[1]).toContain('longer than 16777216 bytes');
  });
});

test('UTF-16 that arrives byte by byte is read', async () => {
  const bytes = Buffer.from('\uFEFF{"cmd":"members","ref":"é"}\r', 'utf16le');
  const { finish, stopping } = start('json', Readable.from(Array.from(bytes, (byte) => Buffer.of(byte))));
  expect((await finish(stopping))[1]).toContain('"ref":"é"');
});

test.each(['json', 'person'] as const)('broken pipes in %s mode make the member leave', async (mode) => {
  const { front, output, errors, stopping, message } = start(mode);
  for (let n = 0; n < 1000; n++) message('x'.repeat(200));
  const flushing = front.stopped();
  for (const stream of [errors, output]) expect(() => stream.emit('error', new Error('EPIPE'))).not.toThrow();
  await Promise.all([stopping, flushing]);
});

test('an input that fails is logged, and the member leaves', async () => {
  const input = new PassThrough();
  const { errors, stopping } = start('json', input);
  input.destroy(new Error('EIO'));
  await stopping;
  expect(String(errors.read())).toContain('cannot read standard input: EIO');
});
