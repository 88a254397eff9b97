/** Members and leaves whose codecs, compressors or ciphers differ. */
import { describe, expect, test } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import type { Codec } from '../../../src/codec/codec.js';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { msgpackRaw } from '../../../src/codec/msgpack-raw.js';
import type { Compressor } from '../../../src/compressor/compressor.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { code, Harness, pair, recorder } from '../../support/cluster-harness.js';

const note = defineMessage<unknown>(129);
const echo = defineRequest<string, string>(130);
const LONG = 'x'.repeat(1000);

function collect(member: Cluster): unknown[] {
  const received: unknown[] = [];
  member.on(note, ({ data }) => received.push(data));
  member.handle(echo, ({ data }) => data);
  return received;
}

describe('codecs', () => {
  const PAIRS = [
    [msgpack, json],
    [json, msgpack],
    [msgpack, msgpackRaw],
    [msgpackRaw, msgpack],
    [msgpackRaw, json],
  ].map((both) => both.map((create) => create()) as [Codec, Codec]);
  const rejected = (existing: Codec, joining: Codec) =>
    code(
      'ERR_JOIN_REJECTED',
      new RegExp(`joining member uses "${joining.name}" and the cluster uses "${existing.name}"`),
    );

  describe.each(PAIRS.map(([existing, joining]) => ({ existing, joining })))(
    '$joining.name joins $existing.name',
    ({ existing, joining }) => {
      test.each([{}, { zone: 'eu' }])('a member with metadata %j is rejected, naming both', async (metadata) => {
        const h = new Harness();
        const seed = await h.member({ codec: existing, metadata });
        const joiner = await h.member({ codec: joining, metadata });
        await expect(h.within(joiner.join('m0'), 5000)).rejects.toEqual(rejected(existing, joining));
        await h.clock.advance(10_000);
        expect([seed.members().length, joiner.members().length]).toEqual([1, 1]);
      });

      test.each([{}, { zone: 'eu' }])('a leaf with metadata %j is rejected, naming both', async (metadata) => {
        const h = new Harness();
        const gateway = await h.member({ codec: existing });
        await expect(h.leafAt(gateway, {}, { codec: joining, metadata })).rejects.toEqual(rejected(existing, joining));
        expect(gateway.members()).toHaveLength(1);
      });
    },
  );

  test('members with the v1 plug-in also learn both names', async () => {
    const h = new Harness();
    await h.member({ v1: gossipV1() });
    const joiner = await h.member({ v1: gossipV1(), codec: json() });
    await expect(h.within(joiner.join('m0'), 5000)).rejects.toEqual(rejected(msgpack(), json()));
  });

  test('the same format under another name joins, as member and leaf', async () => {
    const renamed = { ...msgpack({ depthMax: 8 }), name: 'traced msgpack' };
    const logger = recorder();
    const [h, first, second] = await pair({ logger }, { codec: renamed, logger });
    const received = collect(first);
    const leaf = await h.leafAt(first, { expose: [{ message: note, broadcast: true }] }, { codec: renamed });
    for (const sender of [second, leaf]) await h.within(sender.broadcast(note, 7), 1000);
    await h.until(() => received.length === 2, 1000);
    expect(received).toEqual([7, 7]);
    expect(logger.lines.filter((line) => line.startsWith('warn'))).toEqual([]);
  });

  test('a codec that supports only bytes still joins', async () => {
    const codec: Codec = { name: 'bytes', encode: (value) => (value as Uint8Array).slice(), decode: (bytes) => bytes };
    const [, first] = await pair({ codec });
    expect(first.members()).toHaveLength(2);
  });
});

describe('compressors', () => {
  /** A format that nobody else can read, and that counts its uses. */
  function custom(): Compressor & { uses: number } {
    const inner = snappy();
    const flip = (bytes: Uint8Array) => bytes.map((byte) => byte ^ 0xff);
    return {
      name: 'custom',
      uses: 0,
      compress(bytes) {
        this.uses++;
        return flip(inner.compress(bytes));
      },
      decompress: (bytes, bytesMax) => inner.decompress(flip(bytes), bytesMax),
    };
  }

  test('everything arrives among members with different compressors and leaves', async () => {
    const compressors = [custom(), undefined, snappy(), deflate(), custom(), snappy(), undefined, deflate()];
    const h = new Harness();
    const members = await h.members(8, (i) => ({ compressor: compressors[i], metadata: { text: LONG }, tags: ['a'] }));
    const all = [...members, await h.leafAt(members[0] as Cluster), await h.leafAt(members[1] as Cluster)];
    await h.clock.advance(2000);
    const received = all.map(collect);
    for (const sender of all) {
      await h.within(sender.broadcast(note, LONG), 1000);
      const calls = all.filter((to) => to !== sender).map(({ id }) => sender.request(id, echo, LONG));
      expect(await h.within(Promise.all(calls), 1000)).toEqual(Array(9).fill(LONG));
    }
    await h.clock.advance(2000);
    expect(received.map(({ length }) => length)).toEqual(Array(10).fill(9));
    for (const member of members) expect(member.stats().framesNotDecompressed).toBe(0);
    for (const one of all) expect(members.map(({ id }) => one.member(id)?.tags)).toEqual(Array(8).fill(['a']));
  });

  test('compresses only toward members with the same compressor', async () => {
    const compressor = custom();
    const h = new Harness();
    const options = [{ compressor }, {}, { compressor: custom() }];
    const [sender, without, same] = (await h.members(3, (i) => options[i] ?? {})) as [Cluster, Cluster, Cluster];
    compressor.uses = 0;
    await h.within(sender.send(without.id, note, LONG), 1000);
    expect(compressor.uses).toBe(0);
    await h.within(sender.send(same.id, note, LONG), 1000);
    expect(compressor.uses).toBe(1);
  });

  test('stops compressing toward a member restarted without the compressor', async () => {
    const [h, first, second] = await pair({ compressor: custom() });
    collect(second);
    await h.within(first.request(second.id, echo, LONG), 1000);
    await second.close();
    const restarted = await h.member({ id: second.id, transport: h.network.transport({ address: 'm1' }) });
    collect(restarted);
    await h.within(restarted.join('m0'), 5000);
    expect(await h.within(first.request(second.id, echo, LONG), 1000)).toBe(LONG);
    expect(restarted.stats().framesNotDecompressed).toBe(0);
  });

  test('a member with the most tags allowed still joins', async () => {
    const options = { compressor: snappy(), tags: ['a', 'b'], clusterName: 'c', limits: { tagsMax: 3 } };
    const [, first, second] = await pair(options);
    expect(first.member(second.id)?.tags).toEqual(['a', 'b']);
  });

  test.each<Partial<ClusterOptions>>([
    { tags: ['a', 'b', 'c'] },
    { tags: ['a', 'b'], clusterName: 'c' },
    { tags: ['a', 'b'], keepsStores: false },
  ])('a member without spare tags receives requests by name: %o', async (options) => {
    const [h, first, second] = await pair({ ...options, limits: { tagsMax: 3 } });
    const named = defineRequest<string, string>('echo');
    second.handle(named, ({ data }) => data);
    expect(await h.within(first.request(second.id, named, 'hello'), 1000)).toBe('hello');
  });
});

describe('ciphers', () => {
  const cipher = () => aesGcm([new Uint8Array(32)]);

  test.each<[string, Partial<ClusterOptions>, Partial<ClusterOptions>]>([
    ['no key', { cipher: cipher() }, {}],
    ['no key, with v1', { cipher: cipher() }, { v1: gossipV1() }],
    ['no key, both with v1', { cipher: cipher(), v1: gossipV1() }, { v1: gossipV1() }],
    ['an extra key, with v1', {}, { cipher: cipher(), v1: gossipV1() }],
  ])('the error of a joiner with %s mentions the key', async (_what, existing, joining) => {
    const h = new Harness();
    await h.member(existing);
    const joiner = await h.member(joining);
    await expect(h.within(joiner.join('m0'), 10_000)).rejects.toEqual(code('ERR_JOIN_FAILED', /encryption key/));
  });
});

describe('strings', () => {
  const marked = `\ufeff${'x'.repeat(20)}`;

  test('tags, names and versions keep a leading U+FEFF', async () => {
    const metadata = { [marked.repeat(20)]: marked.repeat(20) };
    const options = { clusterName: marked, applicationVersion: marked, metadata };
    const [h, first, second] = await pair(options);
    // Only a leaf may have such a tag.
    const leaf = await h.leafAt(first, {}, { clusterName: marked, tags: [marked] });
    for (const viewer of [first, leaf]) {
      expect(viewer.member(second.id)).toMatchObject({ applicationVersion: marked, metadata });
    }
    await h.until(() => second.member(leaf.id) !== undefined, 1000);
    expect(second.member(leaf.id)?.tags).toEqual([marked]);
    const received = collect(leaf);
    await second.broadcast(note, 1, { tag: marked });
    await h.until(() => received.length === 1, 1000);
  });

  test.each([{ tags: ['\ud800'] }, { clusterName: 'a\udc00' }, { applicationVersion: '\ud83d' }])(
    'option %j is rejected for its unpaired surrogate',
    async (options) => {
      await expect(new Harness().member(options)).rejects.toEqual(code('ERR_OPTION', /unpaired surrogate/));
    },
  );

  test.each(['\ud800', marked, 'constructor'])('the metadata key %j is deleted everywhere', async (key) => {
    const [h, first, second] = await pair({ metadata: { [key]: 1, rest: LONG } });
    second.deleteMetadata(key);
    await h.clock.advance(2000);
    expect(Object.keys(first.member(second.id)?.metadata ?? {})).toEqual(['rest']);
  });
});
