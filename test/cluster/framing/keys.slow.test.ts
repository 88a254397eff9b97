/** Encrypted clusters: peers without the key are kept out, and an overused key causes a warning. */
import { describe, expect, test } from 'vitest';
import { aesGcm as aesGcmNode } from '../../../src/cipher/aes-gcm.node.js';
import type { Cipher } from '../../../src/cipher/cipher.js';
import { secretbox } from '../../../src/cipher/secretbox.js';
import { watchKey } from '../../../src/cluster/framing/key-use.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type Cluster, createCluster, defineMessage } from '../../../src/index.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { alone, code, Harness, pair, recorder, VirtualClock } from '../../support/cluster-harness.js';

const key = (fill: number) => new Uint8Array(32).fill(fill);

const ciphers = [
  ['aes-gcm under Node', aesGcmNode],
  ['secretbox', secretbox],
] as const;

describe.each(ciphers)('%s', (_, make) => {
  test.each([
    ['another key', () => make([key(9)])],
    ['another cipher', () => (make === secretbox ? aesGcmNode([key(1)]) : secretbox([key(1)]))],
    ['no cipher', () => undefined],
  ])('a peer with %s is rejected, counted and logged once', async (__, other) => {
    const logger = recorder();
    const [h, a] = await alone({ cipher: make([key(1)]), logger });
    const cipher = other();
    const b = await h.member(cipher ? { cipher } : {});
    await expect(h.within(b.join('m0'), 10_000)).rejects.toEqual(
      code('ERR_JOIN_FAILED', /^m0 did not respond; .* encryption key/),
    );
    await h.clock.advance(20_000);
    expect(a.members()).toHaveLength(1);
    expect(b.members()).toHaveLength(1);
    expect(a.stats().framesNotOpened).toBeGreaterThan(1);
    expect(logger.lines.filter((line) => line.includes('framesNotOpened'))).toHaveLength(1);
    // The reverse: the encrypted member's frames cannot be read either.
    const c = await h.member({ cipher: make([key(1)]) });
    await expect(h.within(c.join('m1'), 10_000)).rejects.toEqual(code('ERR_JOIN_FAILED'));
    const { framesNotOpened, packetsMalformed } = b.stats();
    expect(framesNotOpened + packetsMalformed).toBeGreaterThan(0);
  });
});

test('a frame that decompresses beyond the limit is dropped', async () => {
  const h = new Harness();
  const compressor = snappy();
  const a = await h.member({ compressor });
  const b = await h.member({ compressor, limits: { decompressedBytesMax: 5000 } });
  await h.within(b.join('m0'), 5000);
  await h.clock.advance(1000);
  const heard: string[] = [];
  b.on('message', ({ data }) => heard.push(`${data}`));
  // Only a best-effort message is never split into smaller frames.
  void a.send(b.id, defineMessage(200), 'x'.repeat(6000), { reliable: false });
  await h.clock.advance(10);
  a.broadcast(defineMessage(200), 'small');
  await h.clock.advance(1000);
  expect(heard).toEqual(['small']);
  expect(b.stats().framesNotDecompressed).toBeGreaterThan(0);
});

test('a keyring that throws is logged by the periodic check', async () => {
  const logger = recorder();
  const cipher = aesGcmNode([new Uint8Array(32)]);
  const h = new Harness();
  await h.member({ cipher, logger });
  Object.defineProperty(cipher.keyring, 'sealed', {
    get() {
      throw new Error('boom');
    },
  });
  await h.clock.advance(1_200_001);
  expect(logger.lines.filter((line) => line.includes("could not read the cipher's keyring"))).toHaveLength(2);
});

test("warns at half and all of a key's usage limit", async () => {
  let sealed = 0;
  const keyring = {
    size: 1,
    add() {},
    use() {},
    remove() {},
    get sealed() {
      return sealed;
    },
  };
  const cipher: Cipher = { ...secretbox([key(1)]), name: 'worn', sealsMax: 1000, keyring };
  const log = recorder();
  const [h, member] = await pair({ cipher, logger: log }, { cipher });
  const warnings = async (now: number) => {
    sealed = now;
    await h.clock.advance(600_000);
    return log.lines.filter((line) => line.includes("rotate the cluster's key")).length;
  };
  // Two members, which have each encrypted this many packets.
  const told = [];
  for (const now of [249, 250, 260, 400, 500, 900, 0, 249, 251]) told.push(await warnings(now));
  expect(told).toEqual([0, 1, 1, 1, 2, 2, 2, 2, 3]);
  expect(log.lines).toContain(
    "warn: isogossip: rotate the cluster's key: it has encrypted about 500 packets, and worn is safe for 1000",
  );
  expect(member.stats()).toMatchObject({ keys: 1, packetsSealed: 251 });
});

test('key usage excludes leaves and dead members', async () => {
  const clock = new VirtualClock();
  const lines = recorder();
  const rows = [{ state: 'alive' }, { state: 'alive', via: 'a gateway' }, { state: 'dead' }];
  watchKey({
    logger: lines,
    closed: new AbortController().signal,
    shell: {
      core: { members: { all: () => rows.values() } },
      options: { clock, cipher: { name: 'worn', sealsMax: 1000, keyring: { sealed: 499 } } },
    },
  } as unknown as Cluster);
  await clock.advance(600_000);
  expect(lines.lines).toEqual([]);
  rows.push({ state: 'alive' });
  await clock.advance(600_000);
  expect(lines.lines).toHaveLength(1);
});

test.each([
  [{ sealed: 2 ** 38 - 1, blocks: 2 ** 46 - 1 }, 'native', undefined],
  [{ sealed: 2 ** 38 }, 'native', `${2 ** 39} packets, and aes-gcm is safe for ${2 ** 40}`],
  [{ sealed: 2 ** 32, blocks: 2 ** 46 }, 'native', `${2 ** 47} blocks, and aes-gcm is safe for ${2 ** 48}`],
  [{ sealed: 2 ** 30 - 1 }, 'v1', undefined],
  [{ sealed: 2 ** 30 }, 'v1', `${2 ** 31} packets, and aes-gcm is safe for ${2 ** 32}`],
])('AES-GCM is judged at %j beside a %s member', async (keyring, dialect, warning) => {
  const [clock, logger] = [new VirtualClock(), recorder()];
  const rows = [{ state: 'alive' }, { state: 'alive', dialect }];
  const options = { clock, cipher: { ...aesGcmNode([key(1)]), keyring } };
  const shell = { core: { members: { all: () => rows.values() } }, options };
  watchKey({ logger, closed: new AbortController().signal, shell } as unknown as Cluster);
  await clock.advance(600_000);
  expect(logger.lines).toEqual(warning ? [expect.stringContaining(warning)] : []);
});

test('a keyless cipher or a bare key fails the start', async () => {
  const transport = createMemoryNetwork().transport();
  const wrong = { code: 'ERR_KEY', message: expect.stringContaining('option cipher') };
  const empty = { ...secretbox([key(1)]), keyring: { size: 0, add() {}, use() {}, remove() {} } };
  await expect(createCluster({ transport, cipher: empty })).rejects.toMatchObject(wrong);
  await expect(createCluster({ transport, cipher: key(1) as unknown as Cipher })).rejects.toMatchObject(wrong);
  await using fine = await createCluster({ transport, cipher: secretbox([key(1)]) });
  expect(fine.members()).toHaveLength(1);
});
