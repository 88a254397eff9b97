/** The link between core and transport: it keeps order with any cipher, encodes a packet once, and counts failures. */

import { describe, expect, test, vi } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import type { Cipher } from '../../../src/cipher/cipher.js';
import type { FramerOwner } from '../../../src/cluster/framing/framer.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { snappy } from '../../../src/compressor/snappy.js';
import type { Packet } from '../../../src/protocol/input.js';
import { Random } from '../../../src/protocol/random.js';
import type { Transport } from '../../../src/transport/transport.js';
import type { WireEnv } from '../../../src/wire/env.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import { openWire } from '../../../src/wire/native/open-frame.js';
import { Wire } from '../../../src/wire/wire.js';
import { code, failing, settled } from '../../support/cluster-harness.js';
import { recordOf } from '../../support/fake-context.js';
import { linkWith, ME, nack, V1_PING } from '../../support/noted-link.js';

/** A cipher that encrypts nothing. It returns at once, or by promises that the test settles in any order. */
class SlowCipher implements Cipher {
  readonly name = 'slow';
  readonly overheadBytes = 0;
  readonly keyring = { size: 1, add() {}, use() {}, remove() {} };
  seals = 0;
  readonly #waiting: (() => void)[] = [];

  /** @param sync - whether the next call is synchronous. */
  constructor(readonly sync: () => boolean = () => false) {}

  seal(plaintext: Uint8Array): Uint8Array | Promise<Uint8Array> {
    this.seals++;
    return this.#later(() => plaintext.slice());
  }

  open(sealed: Uint8Array): Uint8Array | Promise<Uint8Array> {
    return this.#later(() => sealed.slice());
  }

  #later<T>(make: () => T): T | Promise<T> {
    if (this.sync()) return make();
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(make());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  /** Settles one of those that wait. */
  async settle(at: number): Promise<void> {
    this.#waiting.splice(at, 1)[0]?.();
    await settled();
  }

  async settleAll(random?: Random): Promise<void> {
    while (this.#waiting.length > 0) await this.settle(random ? random.below(this.#waiting.length) : 0);
  }
}

/** Sequence number of a nack's frame that no cipher has changed. */
const seqOf = (frame: Uint8Array) => new DataView(frame.buffer, frame.byteOffset).getUint32(3, true);

function frameOf(packet: Packet, env: Partial<WireEnv> = {}): Uint8Array {
  return linkWith(env).wire.encode(packet, false) as Uint8Array;
}

describe('order', () => {
  test.each([1, 2, 3, 4, 5])('toward each address is kept, sync and async mixed, seed %i', async (seed) => {
    const random = new Random(seed);
    const cipher = new SlowCipher(() => random.below(2) === 0);
    const { link, sent } = linkWith({ cipher });
    for (let seq = 0; seq < 60; seq++) {
      const to = [['a'], ['b'], ['a', 'b'], ['b', 'c', 'a']][random.below(4)] as string[];
      link.send(to, nack(seq), false);
      if (random.below(3) === 0) await cipher.settle(random.below(cipher.waiting + 1));
    }
    await cipher.settleAll(random);
    for (const address of ['a', 'b', 'c']) {
      const seqs = sent.filter((one) => one.address === address).map(({ frame }) => seqOf(frame));
      expect(seqs.length).toBeGreaterThan(5);
      expect(seqs).toEqual([...seqs].sort((x, y) => x - y));
    }
  });

  test.each([1, 2, 3, 4, 5])('of what arrives is kept, sync and async and refused mixed, seed %i', async (seed) => {
    const random = new Random(seed);
    const cipher = new SlowCipher(() => random.below(2) === 0);
    const { host, seqs, counted } = linkWith({ cipher });
    const bad = Uint8Array.of(1, 0, 99);
    for (let seq = 0; seq < 60; seq++) {
      void host.receive(frameOf(nack(seq)), { reliable: false });
      if (seq % 7 === 0) void host.receive(bad.slice(), { reliable: false });
      if (random.below(3) === 0) await cipher.settle(random.below(cipher.waiting + 1));
    }
    await cipher.settleAll(random);
    expect(seqs()).toEqual(Array.from({ length: 60 }, (_, i) => i));
    expect(counted.get('packetsMalformed')).toBe(9);
    expect(counted.get('framesReceived')).toBe(69);
  });

  test('is kept behind a packet that fails to encrypt', async () => {
    const cipher = new SlowCipher();
    const { link, sent, counted } = linkWith({ cipher });
    const outcomes: string[] = [];
    const done = (name: string) => (error?: GossipError) => void outcomes.push(`${name} ${error?.code ?? 'ok'}`);
    link.send(['a'], nack(1), false, done('1'));
    const seal = cipher.seal;
    cipher.seal = () => Promise.reject(new Error('no entropy'));
    link.send(['a'], nack(2), false, done('2'));
    cipher.seal = (plaintext) => plaintext.slice();
    await settled();
    link.send(['a'], nack(3), false, done('3'));
    cipher.seal = seal;
    await settled();
    expect(sent).toEqual([]);
    await cipher.settleAll();
    expect(sent.map(({ frame }) => seqOf(frame))).toEqual([1, 3]);
    expect(outcomes.sort()).toEqual(['1 ok', '2 ERR_CIPHER', '3 ok']);
    expect(counted.get('packetsNotEncoded')).toBe(1);
  });

  test('one address does not wait for another', async () => {
    const cipher = new SlowCipher();
    const { link, sent } = linkWith({ cipher });
    link.send(['a'], nack(1), false);
    link.send(['b'], nack(2), false);
    await cipher.settle(1);
    expect(sent.map(({ address }) => address)).toEqual(['b']);
    await cipher.settle(0);
    expect(sent.map(({ address }) => address)).toEqual(['b', 'a']);
  });
});

describe('sending', () => {
  test('encodes, compresses and encrypts once for all recipients', async () => {
    const cipher = new SlowCipher(() => true);
    const encode = vi.fn(msgpack().encode);
    const compress = vi.fn(snappy().compress);
    const plugIns = { codec: { ...msgpack(), encode }, compressor: { ...snappy(), compress } };
    const { link, sent, counted } = linkWith({ cipher, ...plugIns });
    const record = recordOf(1, { metadata: { text: 'x'.repeat(1000) }, metadataBytes: 1007 });
    const to = Array.from({ length: 50 }, (_, i) => `a${i}`);
    link.send(to, { type: 'news', from: ME, news: [{ kind: 'record', record }], compress: true }, false);
    expect(sent.map(({ address }) => address)).toEqual(to);
    expect([encode.mock.calls.length, compress.mock.calls.length, cipher.seals]).toEqual([1, 1, 1]);
    expect(sent[0]?.frame.length).toBeLessThan(300);
    expect(counted.get('framesSent')).toBe(50);
  });

  test('passes send options, with single connections for v1 peers', () => {
    const { link, sent } = linkWith({}, { v1: true });
    link.send(['a'], nack(1), false);
    link.send(['a'], nack(2), true);
    for (const reliable of [false, true]) link.send(['a'], V1_PING, reliable);
    expect(sent.map(({ options }) => options)).toEqual([
      { reliable: false, connection: 'shared' },
      { reliable: true, connection: 'shared' },
      { reliable: false, connection: 'single' },
      { reliable: true, connection: 'single' },
    ]);
  });

  test('reports a transport error to the core and the caller', async () => {
    const error = new GossipError('ERR_OVERLOADED', 'full');
    const fails: [Transport['send'], string][] = [
      [() => Promise.reject(error), 'ERR_OVERLOADED'],
      [() => Promise.reject(new Error('odd')), 'ERR_UNREACHABLE'],
      [() => Promise.reject('text'), 'ERR_UNREACHABLE'],
      [failing('at once'), 'ERR_UNREACHABLE'],
    ];
    for (const [send, code] of fails) {
      const { link, failures } = linkWith({}, { transport: { send } });
      const told: unknown[] = [];
      link.send(['a', 'b'], nack(1), true, (failure) => told.push(failure?.code));
      await settled();
      expect(failures).toEqual([`a true ${code}`, `b true ${code}`]);
      expect(told).toEqual([code, code]);
    }
  });

  test('counts and reports a packet that cannot be encoded', () => {
    const { link, sent, counted } = linkWith({ limits: { ...DEFAULT_LIMITS, decompressedBytesMax: 10 } });
    const told: unknown[] = [];
    link.send(['a'], { type: 'native-only', from: ME }, true, (failure) => told.push(failure?.code));
    expect(told).toEqual(['ERR_TOO_LARGE']);
    expect(sent).toEqual([]);
    expect(counted.get('packetsNotEncoded')).toBe(1);
  });

  test('flush() waits for all pending frames, also failing ones', async () => {
    const cipher = new SlowCipher();
    const take: ((value: undefined) => void)[] = [];
    const send = (address: string) =>
      address === 'bad' ? Promise.reject(new Error('no')) : new Promise<undefined>((resolve) => take.push(resolve));
    const { link } = linkWith({ cipher }, { transport: { send } });
    let flushed = false;
    link.send(['a', 'bad'], nack(1), true);
    void link.flush().then(() => {
      flushed = true;
    });
    await settled();
    expect(flushed).toBe(false);
    await cipher.settleAll();
    expect(take).toHaveLength(1);
    expect(flushed).toBe(false);
    take[0]?.(undefined);
    await settled();
    expect(flushed).toBe(true);
    await link.flush();
  });
});

describe('decoding', () => {
  test('drops and counts frames above the limit', async () => {
    const cipher = new SlowCipher();
    const { host, seqs, counted } = linkWith({ cipher });
    const frame = frameOf(nack(0));
    for (let i = 0; i < 4100; i++) void host.receive(frame.slice(), { reliable: false, address: 'flood' });
    expect(counted.get('framesOverLimit')).toBe(4);
    expect(cipher.waiting).toBe(4096);
    while (cipher.waiting > 1) void cipher.settle(0);
    await cipher.settleAll();
    expect(seqs()).toHaveLength(4096);
    void host.receive(frameOf(nack(7)), { reliable: false });
    await cipher.settleAll();
    expect(seqs()).toHaveLength(4097);
  });

  test('each failure has its own counter and never throws', async () => {
    const throwing = (what: string) => failing(what);
    const cipher = new SlowCipher(() => true);
    const plain = linkWith();
    const good = frameOf(nack(1));
    const cases: [string, Partial<WireEnv>, Uint8Array][] = [
      ['framesMalformed', {}, Uint8Array.of()],
      ['framesMalformed', {}, Uint8Array.of(9, 0, 0)],
      ['packetsMalformed', {}, good.subarray(0, 10)],
      ['packetsMalformed', {}, Uint8Array.of(1, 0, 200)],
      ['framesNotOpened', { cipher: { ...cipher, seal: cipher.seal, open: () => undefined } }, good],
      ['framesNotOpened', { cipher: { ...cipher, seal: cipher.seal, open: async () => undefined } }, good],
      ['framesNotOpened', { cipher: { ...cipher, seal: cipher.seal, open: throwing('boom') } }, good],
      ['framesNotOpened', { cipher: { ...cipher, seal: cipher.seal, open: async () => throwing('boom')() } }, good],
      ['framesNotDecompressed', {}, Uint8Array.of(1, 0x80, 1, 2, 3)],
      [
        'framesNotDecompressed',
        { compressor: { ...snappy(), decompress: throwing('boom') } },
        Uint8Array.of(1, 0x80, 1, 2, 3),
      ],
      ['framesTooLarge', { limits: { ...DEFAULT_LIMITS, frameBytesMax: 20 } }, good],
      ['packetsNotDecoded', { codec: { ...msgpack(), decode: throwing('boom') } }, stateFrame()],
    ];
    for (const [name, env, frame] of cases) {
      const { link, host, packets, counted, dropped } = linkWith(env);
      expect(host.receive(frame.slice(), { reliable: false, address: 'x' })).toBeUndefined();
      await link.flush();
      expect([...counted], `${name} ${dropped}`).toEqual([
        ['framesReceived', 1],
        [name, 1],
      ]);
      expect(packets).toEqual([]);
    }
    expect(plain.packets).toEqual([]);
  });

  test('a leaf reads and writes only plain frames', () => {
    const { wire } = linkWith();
    const env = { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS };
    const leaf = openWire(env);
    const payload = new Uint8Array(1000);
    const long: Packet = { type: 'message', from: ME, to: ME, messageId: 1n, messageType: 200, payload };
    const good = leaf.encode(nack(1), false) as Uint8Array;
    expect(good).toEqual(frameOf(nack(1)));
    expect(leaf.decode(good, false)).toEqual(nack(1));
    expect(wire.decode(good, false)).toEqual(nack(1));
    const compressed = new Wire({ ...env, compressor: snappy(), compressBytesMin: 0 }, undefined).encode(
      { ...long, compress: true },
      false,
    );
    expect((compressed as Uint8Array)[1]).toBe(0x80);
    for (const [frame, code] of [
      [compressed, 'ERR_FRAME'],
      [Uint8Array.of(1, 0, 255), 'ERR_PACKET'],
      [Uint8Array.of(2, 0, ...good.subarray(2)), 'ERR_FRAME'],
      [Uint8Array.of(1, 1, ...good.subarray(2)), 'ERR_FRAME'],
      [good.subarray(0, 2), 'ERR_FRAME'],
      [new Uint8Array(DEFAULT_LIMITS.frameBytesMax + 1), 'ERR_TOO_LARGE'],
    ] as const) {
      expect(() => leaf.decode(frame as Uint8Array, false), code).toThrow(expect.objectContaining({ code }));
    }
  });

  test('counts an internal error and handles the next packet', async () => {
    const { host, link, packets, dropped } = linkWith();
    const owner = link.owner as FramerOwner;
    link.owner = { ...owner, input: failing('a bug') };
    void host.receive(frameOf(nack(1)), { reliable: false });
    link.owner = owner;
    void host.receive(frameOf(nack(2)), { reliable: false });
    expect(dropped).toEqual(['packetsFailed: a bug']);
    expect(packets.map(({ packet }) => packet)).toEqual([nack(2)]);
  });

  test("passes the transport's source and counters to the core", () => {
    const { host, packets, failures, counted, dropped } = linkWith();
    void host.receive(frameOf(nack(1)), { reliable: false, address: 'there' });
    void host.receive(frameOf(nack(2)), { reliable: true });
    expect(packets.map(({ source }) => source)).toEqual([{ reliable: false, address: 'there' }, { reliable: true }]);
    host.disconnected('there');
    expect(failures).toEqual(['disconnected there']);
    host.count('oversizedFrames', 'by there');
    host.count('busy');
    expect(counted.get('transport.oversizedFrames')).toBe(1);
    expect(dropped).toEqual(['transport.oversizedFrames: by there', 'transport.busy: ']);
    expect(host.limits).toBe(DEFAULT_LIMITS);
  });
});

describe('backpressure', () => {
  test('reaches the sender with a synchronously decoded frame', async () => {
    const room: (() => void)[] = [];
    const { host, link, packets } = linkWith();
    const owner = link.owner as FramerOwner;
    link.owner = {
      ...owner,
      input: (input) => {
        owner.input(input);
        return new Promise((resolve) => room.push(() => resolve(undefined)));
      },
    };
    let taken = 0;
    for (const seq of [1, 2]) void host.receive(frameOf(nack(seq)), { reliable: true })?.then(() => taken++);
    await settled();
    // The second frame is decoded although the sender of the first is waiting.
    expect([packets.length, taken]).toEqual([2, 0]);
    for (const go of room) go();
    await settled();
    expect(taken).toBe(2);
  });

  test('is not applied for a cipher, or with spare capacity', () => {
    const cipher = new SlowCipher(() => false);
    for (const { host } of [linkWith({ cipher }), linkWith()]) {
      expect(host.receive(frameOf(nack(1)), { reliable: true })).toBeUndefined();
    }
  });
});

describe('v1 frames', () => {
  const head = (flags: number) => Uint8Array.of(flags & 0xff, flags >> 8, 1, 2, 3);

  test('without the plug-in get a native-only response', async () => {
    const { host, packets, counted, wire } = linkWith();
    expect(host.receive(head(200), { reliable: true })).toBeUndefined();
    const answer = await host.receive(head(200 | 0x4000), { reliable: true });
    expect(wire.decode(answer as Uint8Array, false)).toEqual({ type: 'native-only', from: ME });
    expect(packets).toEqual([]);
    expect(counted.get('v1FramesRefused')).toBe(2);
  });

  test('the response is encrypted, or omitted if encryption fails', async () => {
    const cipher = new SlowCipher(() => true);
    const { host, counted } = linkWith({ cipher });
    expect(await host.receive(head(200 | 0x4000), { reliable: true })).toBeInstanceOf(Uint8Array);
    expect(cipher.seals).toBe(1);
    cipher.seal = failing('boom');
    expect(await host.receive(head(200 | 0x4000), { reliable: true })).toBeUndefined();
    expect(counted.get('packetsNotEncoded')).toBe(1);
  });

  test('an undecodable request gets no response', async () => {
    const { host, counted, packets } = linkWith({}, { v1: true });
    expect(await host.receive(head(200 | 0x4000), { reliable: true })).toBeUndefined();
    expect(packets).toEqual([]);
    expect([...counted.keys()]).toEqual(['framesReceived', 'framesMalformed']);
  });

  test('a failed exchange always rejects with a code', async () => {
    const join = { type: 'join', seq: 1, from: ME } as unknown as Packet;
    const lost = linkWith({}, { v1: true, transport: { request: () => Promise.reject(new Error('reset')) } });
    await expect(lost.exchanges.sendRequest('a', nack(1), 100)).rejects.toEqual(code('ERR_UNREACHABLE', 'reset'));
    const garbled = linkWith({}, { v1: true, transport: { request: async () => Uint8Array.of(9, 0, 1) } });
    await expect(garbled.exchanges.sendRequest('a', nack(1), 100)).rejects.toEqual(code('ERR_FRAME'));
    expect(garbled.counted.get('framesMalformed')).toBe(1);
    await expect(lost.exchanges.sendRequest('a', join, 100)).rejects.toBeInstanceOf(GossipError);
  });
});

/** A frame whose metadata only the codec can read. */
function stateFrame(): Uint8Array {
  const records = [recordOf(1, { metadata: { a: 1 }, metadataBytes: 4 })];
  return frameOf({ type: 'state', from: ME, last: true, whole: true, records });
}
