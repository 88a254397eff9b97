/** What people and programs type to the command and write to its input: options, metadata, and JSON lines as any system writes them. */
import { Buffer } from 'node:buffer';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type MemberArgs, readArgs } from '../../src/cli/args.js';
import type { Front } from '../../src/cli/front.js';
import { createJsonFront } from '../../src/cli/json-lines.js';
import { fromJson } from '../../src/cli/values.js';
import { versionRange } from '../../src/cli/version-range.js';
import { type Cluster, createCluster } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';

describe('--meta', () => {
  test.each([
    ['version=1.10', '1.10'],
    ['release=2.0', '2.0'],
    ['commit=8e12345', '8e12345'],
    ['agent=007', '007'],
    ['order=12345678901234567', 12345678901234567n],
    ['far=123456789012345678901234567890', '123456789012345678901234567890'],
    ['load=0.5', 0.5],
    ['n=-12', -12],
    ['on=true', true],
    ['zone=eu', 'eu'],
    ['text="1"', '1'],
    ['list=[1, 2.50]', [1, 2.5]],
    ['id={"n": 1234567890123456789}', { n: 1234567890123456789n }],
    ['empty=', ''],
    ['zones=eu,us', 'eu,us'],
    ['url=http://a/?b=1&c=2', 'http://a/?b=1&c=2'],
    ['name="cn=a,ou=b"', 'cn=a,ou=b'],
  ])('%s', (typed, value) => {
    const { metadata } = readArgs(['member', '--meta', typed]) as MemberArgs;
    expect(Object.values(metadata)).toEqual([value]);
  });

  test('spaces around a key or value are removed', () => {
    expect(readArgs(['member', '--meta', ' zone = eu '])).toMatchObject({ metadata: { zone: 'eu' } });
  });

  test.each(['a=1,b=2', 'a=1, b=2', 'a=1;b=2', 'a=1 b=2'])('%s is refused with the fix', (typed) => {
    expect(() => readArgs(['member', '--meta', typed])).toThrow('several entries; repeat --meta');
  });
});

test('tags and types may be lists with commas', () => {
  const words = ['--tag', 'web, api', '--tag', ' db', '--echo', 'ping,130', '--expose', 'chat, ping'];
  expect(readArgs(['member', ...words, '--gateway', ':0', '--allow-anonymous'])).toMatchObject({
    tags: ['web', 'api', 'db'],
    echoTypes: ['ping', 130],
    exposedTypes: ['chat', 'ping'],
  });
});

test.each([
  ['web,api', 'is one tag with a comma; write "web", "api"'],
  [' api', 'starts or ends with white space; write "api"'],
  ['api\r', 'starts or ends with white space; write "api"'],
])('a server refuses the tag %j with the fix', async (tag, message) => {
  await expect(createCluster({ transport: createMemoryNetwork().transport(), tags: [tag] })).rejects.toThrow(message);
});

test('an error does not show a stray key', () => {
  expect(() => readArgs(['member', '--key', 'ab'.repeat(16), 'cd'.repeat(16)])).toThrow('unexpected "***"');
});

test('one text may list several seeds, or none', () => {
  const joins = (...words: string[]) =>
    (readArgs(['member', ...words.flatMap((word) => ['--join', word])]) as MemberArgs).join;
  expect(joins('a:1, b:2', ' c:3\n')).toEqual(['a:1', 'b:2', 'c:3']);
  expect(joins('')).toEqual([]);
});

test.each(['bind', 'advertise', 'gateway', 'id', 'bearer'])('an empty --%s is named', (name) => {
  expect(() => readArgs(['member', '--transport', 'http', `--${name}`, ''])).toThrow(
    `--${name} is empty; leave it out`,
  );
});

test('version ranges as people write them', () => {
  expect(versionRange('≥1.2')('1.3.0')).toBe(true);
  expect(versionRange('V1.2.3')('1.2.3')).toBe(true);
  expect(versionRange('1.2.3')('V1.2.3')).toBe(true);
  expect(() => versionRange('1,2')).toThrow('not a version range');
});

test.each([
  ['2026-01-02T03:04:05Z', '2026-01-02T03:04:05.000Z'],
  ['2026-01-02 03:04:05.5+00:00', '2026-01-02T03:04:05.500Z'],
  ['2026-01-02T03:04:05+0130', '2026-01-02T01:34:05.000Z'],
  ['2026-01-02T03:04:05', undefined],
  ['2026-02-31T03:04:05Z', undefined],
  ['2026-01-02', undefined],
])('$time %s', (text, time) => {
  if (time) expect((fromJson({ $time: text }) as Date).toISOString()).toBe(time);
  else expect(() => fromJson({ $time: text })).toThrow(`with a time zone, such as 2026-01-02T03:04:05Z`);
});

describe('JSON lines', () => {
  let cluster: Cluster;
  let peer: Cluster;
  let heard: unknown[] = [];
  beforeAll(async () => {
    const network = createMemoryNetwork();
    cluster = await createCluster({ transport: network.transport({ address: 'a' }) });
    peer = await createCluster({ transport: network.transport({ address: 'b' }) });
    await peer.join('a');
    peer.on('message', ({ data }) => heard.push(data));
  });
  afterAll(() => Promise.all([cluster.close(), peer.close()]));

  /** Writes bytes to the input of a front, and returns the response lines once the input has ended. */
  async function answers(written: Uint8Array | string): Promise<string[]> {
    heard = [];
    const [input, output, errors] = [new PassThrough(), new PassThrough(), new PassThrough()];
    const front: Front = createJsonFront({ input, output, errors });
    const ended = new Promise<void>((resolve) => front.attach(cluster, resolve));
    input.end(written);
    await ended;
    await front.stopped();
    const lines = (await output.end().toArray()).join('').trim().split('\n');
    return lines.filter((line) => /"event":"(ok|error)"/.test(line));
  }

  const line = '{"cmd":"broadcast","type":129,"data":"grüß dich 🎈","ref":1}\r\n';
  const utf16be = Buffer.from(`\uFEFF${line}`, 'utf16le').swap16();
  test.each([
    ['UTF-8', Buffer.from(line)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${line}`)],
    ['UTF-16', Buffer.from(`\uFEFF${line}`, 'utf16le')],
    ['UTF-16, big-endian', utf16be],
    ['UTF-8 without an end', Buffer.from(line.trim())],
  ])('in %s are read', async (_name, bytes) => {
    expect(await answers(bytes)).toEqual(['{"event":"ok","ref":1}']);
    await expect.poll(() => heard).toEqual(['grüß dich 🎈']);
  });

  test('in a code page of Windows are refused, with their ref', async () => {
    const [answer] = await answers(Buffer.from('{"cmd":"broadcast","type":129,"data":"café","ref":"r"}\n', 'latin1'));
    expect(JSON.parse(answer as string)).toMatchObject({
      event: 'error',
      ref: 'r',
      message: expect.stringMatching('not UTF-8'),
    });
  });

  test.each([
    ['{"cmd":"broadcast","type":129,"tags":["web"]}', 'tags of broadcast is unknown; did you mean tag?'],
    [
      '{"cmd":"broadcast","type":129,"message":"x"}',
      'message of broadcast is unknown; valid names: cmd, ref, type, data',
    ],
    ['{"cmd":"meta","zone":"eu"}', 'zone of meta is unknown; valid names: cmd, ref, set, delete'],
    ['{"cmd":"broadcast","type":129,"data":123456789012345678901234}', '$int must be a 64-bit decimal integer'],
  ])('%s is refused', async (command, message) => {
    const [answer] = await answers(`${command}\n`);
    expect(JSON.parse(answer as string)).toMatchObject({ event: 'error', message: expect.stringContaining(message) });
  });

  test('large integers stay exact, also in ref', async () => {
    const digits = '1234567890123456789';
    const command = `{"cmd":"broadcast","type":129,"data":{"id":${digits},"f":0.${digits},"t":"\\"${digits}"},"ref":${digits}}`;
    expect(await answers(`${command}\n`)).toEqual([`{"event":"ok","ref":${digits}}`]);
    await expect.poll(() => heard).toEqual([{ id: BigInt(digits), f: Number(`0.${digits}`), t: `"${digits}` }]);
  });
});
