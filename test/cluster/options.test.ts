/** Options: defaults, presets, and errors that name the option and the fix. */
import { describe, expect, test, vi } from 'vitest';
import { resolveOptions } from '../../src/cluster/options.js';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { type ClusterOptions, createCluster, DEFAULT_LIMITS, PRESETS } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { alone, code, Harness } from '../support/cluster-harness.js';

const transport = createMemoryNetwork().transport();
const resolve = (options: Partial<ClusterOptions> = {}) => resolveOptions({ transport, ...options }, uuidV7);

test('leaves out a reserved tag with a warning', () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  expect(resolve({ tags: ['isogossip:mine', 'isogossip:storeless', 'a'], logger }).tags).toEqual([
    'isogossip:mine',
    'a',
  ]);
  expect(logger.warn.mock.calls).toEqual([[expect.stringContaining('"isogossip:storeless" is reserved')]]);
});

test('only the transport is required, and defaults are as documented', () => {
  const resolved = resolve();
  expect(resolved).toMatchObject({
    transport,
    codec: { name: 'msgpack' },
    compressBytesMin: 256,
    tags: [],
    metadata: {},
    applicationVersion: '',
    requestTimeoutMs: 10_000,
    timing: PRESETS.lan,
    limits: DEFAULT_LIMITS,
  });
  expect(resolved.acceptVersion('any')).toBe(true);
  for (const name of ['cipher', 'compressor', 'v1', 'logger', 'signal'] as const)
    expect(resolved[name]).toBeUndefined();
  expect(resolved.clock.now()).toBeGreaterThan(0);
  expect(Math.abs(resolved.clock.epochMs + resolved.clock.now() - Date.now())).toBeLessThan(1000);
});

test('undefined and null options count as absent', () => {
  for (const nothing of [undefined, null]) {
    const options = { codec: nothing, tags: nothing, limits: { tagsMax: nothing }, timing: { seedRetryMs: nothing } };
    expect(resolve(options as never)).toMatchObject({
      codec: { name: 'msgpack' },
      tags: [],
      limits: DEFAULT_LIMITS,
      timing: PRESETS.lan,
    });
  }
});

test('a logger may be a function with methods', () => {
  const logger = Object.assign(() => {}, { debug() {}, info() {}, warn() {}, error() {} });
  expect(resolve({ logger }).logger).toBe(logger);
});

test('ids and seeds are unique, and given ids are normalized', () => {
  const many = Array.from({ length: 1000 }, () => resolve());
  expect(new Set(many.map(({ id }) => id)).size).toBe(1000);
  expect(new Set(many.map(({ seed }) => seed)).size).toBe(1000);
  for (const { id } of many)
    expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  expect(resolve({ id: '01900000-0000-7000-8000-00000000ABCD' }).id).toBe('01900000-0000-7000-8000-00000000abcd');
});

test('tags and metadata are copied', () => {
  const tags = ['a'];
  const resolved = resolve({ tags });
  tags.push('b');
  expect(resolved.tags).toEqual(['a']);
});

test.each(['local', 'lan', 'wan'] as const)('the preset %s is consistent, and single values override it', (preset) => {
  const { timing } = resolve({ preset, timing: { indirectProbes: 7 } });
  expect(timing).toEqual({ ...PRESETS[preset], indirectProbes: 7 });
  expect(timing.probeTimeoutMs).toBeLessThan(timing.probeIntervalMs);
  expect(timing.gossipIntervalMs).toBeLessThanOrEqual(timing.probeIntervalMs);
  expect(timing.leavingTimeoutMs).toBeLessThan(timing.tombstoneMs);
  expect(Object.keys(timing).sort()).toEqual(Object.keys(PRESETS.lan).sort());
});

describe('an error names the option and the fix', () => {
  const cases: [message: RegExp, options: Partial<ClusterOptions> | Record<string, unknown>][] = [
    [/^option transport is missing: pass socketTransport/, { transport: undefined }],
    [/^option preset moon is unknown; valid names: lan, local, wan$/, { preset: 'moon' }],
    [/^option id is "me", not a UUID$/, { id: 'me' }],
    [/^option tags has 2 entries, above limits.tagsMax \(1\)$/, { tags: ['a', 'b'], limits: { tagsMax: 1 } }],
    [/^option tags must be non-empty strings$/, { tags: [''] }],
    [/^option tags is an object \(Array\); it must be an array of strings$/, { tags: [1] }],
    [/^option tags .* limits.stringBytesMax \(1024 bytes\)$/, { tags: ['ü'.repeat(513)] }],
    [/^option applicationVersion .* limits.stringBytesMax/, { applicationVersion: 'x'.repeat(1025) }],
    [/^option requestTimeoutMs is 0; it must be a number above 0$/, { requestTimeoutMs: 0 }],
    [/^option requestTimeoutMs is the string "5"; it must be a number above 0$/, { requestTimeoutMs: '5' }],
    [/^option ciper is unknown; did you mean cipher\? Valid names: transport, codec, /, { ciper: {} }],
    [/^option compressor is a function; it must be an object$/, { compressor: () => {} }],
    [/^option tags is the string "web"; it must be an array of strings$/, { tags: 'web' }],
    [/^option logger is a function; it must be an object$/, { logger: () => {} }],
    [/^option metadata is the string "zone=eu"; it must be a plain object$/, { metadata: 'zone=eu' }],
    [/^option acceptVersion is the string "1"; it must be a function$/, { acceptVersion: '1' }],
    [/^option id is 7; it must be a string$/, { id: 7 }],
    [/^option limits.depthMax is the string "10"; it must be a number/, { limits: { depthMax: '10' } }],
    [/^option timing.seedRetryMs is the string "5"; it must be/, { timing: { seedRetryMs: '5' } }],
    [/^option limits is the string "few"; it must be an object$/, { limits: 'few' }],
    [/^option signal is an object \(AbortController\); /, { signal: new AbortController() }],
    [/^option compressBytesMin is -1; it must be a number of bytes$/, { compressBytesMin: -1 }],
    [/^option limits.membersMax is 0; it must be a number above 0$/, { limits: { membersMax: 0 } }],
    [/^option limits.depthMax is NaN; it must be/, { limits: { depthMax: Number.NaN } }],
    [/^option limits.memberMax is unknown; did you mean membersMax\? Valid names: /, { limits: { memberMax: 1 } }],
    [/^option timing.probeIntervalMs is -5; it must be/, { timing: { probeIntervalMs: -5 } }],
    [/^option timing.pingMs is unknown; valid names: .*probeIntervalMs/, { timing: { pingMs: 5 } }],
    [/^option timing.probeTimeoutMs .* timing.probeIntervalMs/, { timing: { probeTimeoutMs: 1000 } }],
    [/^option limits.datagramBytesMax .* limits.frameBytesMax/, { limits: { frameBytesMax: 1000 } }],
  ];
  test.each(cases)('%s', async (message, options) => {
    const error = expect.objectContaining({
      name: 'GossipError',
      code: 'ERR_OPTION',
      message: expect.stringMatching(message),
    });
    expect(() => resolve(options as Partial<ClusterOptions>)).toThrow(error);
    await expect(createCluster({ transport, ...options } as ClusterOptions)).rejects.toEqual(error);
  });

  test.each([[['zone']], [new Map([['zone', 'eu']])], [new Uint8Array(4)]])(
    'metadata %j, of which others would take nothing',
    async (metadata) => {
      const member = createCluster({ transport, metadata: metadata as never });
      await expect(member).rejects.toMatchObject({
        code: 'ERR_OPTION',
        message: expect.stringMatching(
          /^option metadata is an object \((Array|Map|Uint8Array)\); it must be a plain object$/,
        ),
      });
    },
  );

  test('no options at all', () => {
    expect(() => resolveOptions(undefined as never, uuidV7)).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  });
});

test('a leaf needs at least one gateway', () => {
  expect(webSocketTransport({ gateways: 'wss://gateway/' }).gateways?.urls).toEqual(['wss://gateway/']);
  for (const gateways of [[], ' ', 5])
    expect(() => webSocketTransport({ gateways: gateways as never })).toThrow(
      expect.objectContaining({ code: 'ERR_OPTION', message: 'option gateways must be a non-empty array of URLs' }),
    );
});

test('the transport can still start after an error', async () => {
  const network = createMemoryNetwork();
  const own = network.transport({ address: 'own' });
  await expect(createCluster({ transport: own, id: 'me' })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(createCluster({ transport: own, metadata: { text: 'x'.repeat(100_000) } })).rejects.toMatchObject({
    code: 'ERR_TOO_LARGE',
  });
  const started = network.transport({ address: 'own' });
  const { clock } = new Harness();
  const schedule = vi.spyOn(clock, 'schedule');
  await expect(createCluster({ transport: started, clock, signal: { aborted: false } as never })).rejects.toThrow(
    'addEventListener',
  );
  expect(schedule).not.toHaveBeenCalled();
  await using first = await createCluster({ transport: own });
  await expect(createCluster({ transport: network.transport({ address: 'own' }) })).rejects.toMatchObject({
    code: 'ERR_ADDRESS_IN_USE',
  });
  expect(first.address).toBe('own');
});

test('limits.depthMax applies to the default codec', async () => {
  const [, member] = await alone({ limits: { depthMax: 3 } });
  member.setMetadata({ a: [[1]] });
  expect(() => member.setMetadata({ a: [[[1]]] })).toThrow(code('ERR_CODEC', /3 levels/));
});
