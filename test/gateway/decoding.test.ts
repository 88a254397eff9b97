/** A gateway decodes each value once, and knows its size before a handler has it. */
import { expect, test } from 'vitest';
import { decodedSize, PayloadSizes } from '../../src/codec/decoded-size.js';
import { json } from '../../src/codec/json.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { msgpackRaw } from '../../src/codec/msgpack-raw.js';
import { ask, chat, clientWorld, range } from '../client/world.js';

const VALUES = [
  Array(2000).fill({}),
  range(2000),
  'a "quoted" {text}, '.repeat(200),
  range(300).map((id) => ({ id, text: `note ${id}`, at: [id + 0.5, 0.25] })),
  range(300).map((id) => ({ [`key${id}`]: [] })),
];

test.each([msgpack(), msgpackRaw(), json()])('$name values are measured without being built', (codec) => {
  const sizes = new PayloadSizes(codec);
  for (const value of VALUES) {
    const payload = codec.encode(value);
    expect(Math.abs(Math.log(sizes.measure(payload) / decodedSize(value)))).toBeLessThan(0.2);
    expect(sizes.take(payload)).toBeUndefined();
  }
});

test("a user's own codec decodes each value once", async () => {
  const base = msgpack();
  let decodes = 0;
  const decode = (bytes: Uint8Array) => {
    if (bytes.length > 2000) decodes++;
    return base.decode(bytes);
  };
  const lengths: number[] = [];
  const see = ({ data }: { data: unknown }) => lengths.push((data as unknown[]).length);
  const onPublish = (message: { data: unknown }) =>
    new Promise<void>((done) => see(message) && w.h.clock.schedule(10, done));
  const w = await clientWorld(
    1,
    { onPublish, authorizeChannel: () => ({ write: true }) },
    { codec: { ...base, decode } },
  );
  const [{ cluster }] = w.servers;
  cluster.handle(ask, see);
  const client = w.client('ada');
  await w.wait(Promise.all([2000, 2001].map((length) => client.publish('room', chat, Array(length).fill({})))));
  await w.wait(client.request(ask, Array(2002).fill({})));
  await w.wait((await w.leaf('ben')).leaf.request(cluster.id, ask, Array(2003).fill({})));
  expect([lengths, decodes]).toEqual([[2000, 2001, 2002, 2003], 4]);
});
