/** Released members beside today's, with different codecs and compressors. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import { TRUSTING } from '../../support/trusting.js';
import { describeReleases, today, type Version } from './versions.js';

const note = defineMessage<string>(129);
const echo = defineRequest<string, string>(130);
const LONG = 'x'.repeat(2000);

async function start(version: Version, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', ...options });
  onTestFinished(() => cluster.close());
  cluster.handle(echo, ({ data }) => data);
  return cluster;
}

await describeReleases('formats', (released) => {
  test.each([
    ['json', json, msgpack],
    ['msgpack', msgpack, json],
  ])('a released member with %s and a new one do not join', async (_name, theirs, ours) => {
    const old = await start(released, { codec: theirs() });
    const fresh = await start(today, { codec: ours() });
    const both = /"json".*"msgpack"|"msgpack".*"json"/;
    await expect(fresh.join(old.address)).rejects.toThrow(both);
    await expect(old.join(fresh.address)).rejects.toThrow(both);
    expect([old.members().length, fresh.members().length]).toEqual([1, 1]);
  });

  test.each([
    ['released', released, today],
    ['new', today, released],
  ])('a %s leaf attaches only to a gateway with its codec', async (_name, ofLeaf, ofGateway) => {
    const member = await start(ofGateway);
    const listen = ofGateway['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
    const { url } = await ofGateway['./gateway'].createGateway(member, { ...TRUSTING, listen });
    const transport = () => ofLeaf['./transport/websocket'].webSocketTransport({ gateways: [url] });
    const same = await start(ofLeaf, { transport: transport() });
    await same.join();
    const other = await start(ofLeaf, { transport: transport(), codec: json() });
    await expect(other.join()).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED' });
  });

  test.each([
    ['none', 'snappy'],
    ['snappy', 'none'],
    ['snappy', 'deflate'],
    ['deflate', 'none'],
    ['deflate', 'snappy'],
  ] as const)('all arrives between a released member with %s and new ones with %s', async (theirs, ours) => {
    const create = { none: () => undefined, snappy, deflate };
    const old = await start(released, { compressor: create[theirs](), metadata: { text: LONG } });
    const all = [old];
    for (let i = 0; i < 2; i++) {
      const fresh = await start(today, { compressor: create[ours](), metadata: { text: LONG } });
      await fresh.join(old.address);
      all.push(fresh);
    }
    await expect.poll(() => all.map((one) => one.members().length), { timeout: 10_000 }).toEqual([3, 3, 3]);
    let received = 0;
    for (const one of all) one.on(note, ({ data }) => (received += Number(data === LONG)));
    for (const one of all) {
      await one.broadcast(note, LONG);
      for (const other of all) if (other !== one) expect(await one.request(other.id, echo, LONG)).toBe(LONG);
    }
    await expect.poll(() => received, { timeout: 10_000 }).toBe(6);
  });

  test('compresses toward a released member that has sent compressed frames', async () => {
    const compressor = snappy();
    const compress = vi.spyOn(compressor, 'compress');
    const old = await start(released, { compressor: snappy() });
    const fresh = await start(today, { compressor });
    await fresh.join(old.address);
    await fresh.request(old.id, echo, LONG);
    compress.mockClear();
    expect(await fresh.request(old.id, echo, LONG)).toBe(LONG);
    expect(compress).toHaveBeenCalled();
  });
});
