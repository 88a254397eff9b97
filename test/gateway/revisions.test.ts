/** Gateways, clients and leaves refuse a peer before 0.9.0, and say what to upgrade. */
import { expect, test } from 'vitest';
import { CLIENT_REVISION, OLDEST_CLIENT_REVISION, REVISION } from '../../src/base/features.js';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { Gateway } from '../../src/gateway/gateway.js';
import { isClientFrame, TO_CLIENT, TO_GATEWAY } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { decodeNativeFrame, encodeNativeFrame } from '../../src/wire/native/frame.js';
import { ALL_PACKETS } from '../../src/wire/native/gateway-packets.js';
import type { LeafTerms, NativePacket } from '../../src/wire/packet.js';
import { clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import type { PairSocket } from '../support/socket-pair.js';
import { Stranger } from './stranger.js';
import { gatewayWorld } from './world.js';

const env = { codec: msgpack(), compressBytesMin: Infinity, limits: DEFAULT_LIMITS, packets: ALL_PACKETS };
const decode = (frame: Uint8Array) => decodeNativeFrame(frame, env) as NativePacket;
const hello = (revision: number | undefined) =>
  ({ kind: 'hello', secret: new Uint8Array(16).fill(1), codec: 'msgpack', ticket: '', revision }) as const;

type Change = (frame: Uint8Array) => Uint8Array;

/** Passes the frames that a gateway sends, or those that it receives, through `change`. */
function rewrite(gateway: Gateway, way: 'sent' | 'received', change: Change): void {
  const accept = gateway.accept.bind(gateway);
  gateway.accept = (socket, info) => {
    const end = (way === 'sent' ? socket : (socket as PairSocket).peer) as PairSocket;
    const send = end.send.bind(end);
    end.send = (data) => send(typeof data === 'string' ? data : (change(data as Uint8Array).slice() as typeof data));
    accept(socket, info);
  };
}

test.each([undefined, OLDEST_CLIENT_REVISION - 1])('a client of revision %s is refused', async (revision) => {
  const { h, gateways } = await gatewayWorld();
  const client = new Stranger(gateways[0]);
  client.call(hello(revision));
  await h.clock.advance(200);
  expect(client.bye).toBe('refused: this client runs isogossip before 0.9.0; upgrade it');
  expect(client.welcome).toBeUndefined();
});

test("a client of 0.9.0 learns the gateway's revision", async () => {
  const { h, gateways } = await gatewayWorld();
  const client = new Stranger(gateways[0]);
  client.call(hello(OLDEST_CLIENT_REVISION));
  await h.clock.advance(200);
  expect(client.gotAsClient[0]).toMatchObject({ kind: 'welcome', revision: CLIENT_REVISION });
});

test('a client announces its revision in the hello', async () => {
  const w = await clientWorld(1);
  const seen: unknown[] = [];
  rewrite(w.servers[0].gateway, 'received', (frame) => {
    seen.push(TO_GATEWAY.decode(frame));
    return frame;
  });
  await w.wait(w.client('ada').whenReady());
  expect(seen[0]).toMatchObject({ kind: 'hello', revision: CLIENT_REVISION });
});

test('a client refuses a gateway without a frame limit', async () => {
  const w = await clientWorld(1);
  rewrite(w.servers[0].gateway, 'sent', (frame) => {
    const packet = TO_CLIENT.decode(frame);
    if (packet.kind !== 'welcome') return frame;
    return TO_CLIENT.encode({ ...packet, payloadOption: undefined, frameBytesMax: undefined } as never, new Writer());
  });
  await expect(w.wait(w.client('ada').whenReady())).rejects.toEqual(
    code('ERR_REFUSED', /^gateway \S+: the gateway runs isogossip before 0\.9\.0; upgrade it$/),
  );
});

test('a leaf announces its revision only to its gateway', async () => {
  const { b, h, gateways, leaf: start } = await gatewayWorld();
  const seen: NativePacket[] = [];
  rewrite(gateways[0], 'received', (frame) => {
    if (!isClientFrame(frame)) seen.push(decode(frame));
    return frame;
  });
  const { leaf, join } = await start();
  await join();
  await h.clock.advance(2000);
  expect(seen[0]).toMatchObject({ type: 'attach', extensions: { revision: REVISION } });
  // With more, members of 0.9.0 would send it what only full members handle.
  expect(b.shell.core.members.get(leaf.id)?.revision).toBe(2);
});

test('a leaf of 0.9.0 is admitted without a revision', async () => {
  const client = await (await gatewayWorld()).client();
  expect(client.welcome).toBe(client.id);
});

test('a leaf that names no codec is refused', async () => {
  const { gateways, leaf: start } = await gatewayWorld();
  rewrite(gateways[0], 'received', (frame) => {
    const changed = frame.slice();
    const at = Buffer.from(frame).indexOf('codec ');
    if (at >= 0) changed[at] = 0x78;
    return changed;
  });
  const { join } = await start();
  await expect(join()).rejects.toThrow('this leaf runs isogossip before 0.9.0; upgrade it');
  expect(gateways[0].leaves).toBe(0);
});

test('a leaf with an old channel session is refused', async () => {
  const { h, gateways } = await gatewayWorld();
  const leaf = new Stranger(gateways[0]);
  leaf.attach(uuidV7());
  await h.clock.advance(200);
  leaf.call(hello(OLDEST_CLIENT_REVISION - 1));
  await h.clock.advance(200);
  expect(leaf.bye).toBe('refused: this leaf runs isogossip before 0.9.0; upgrade it');
});

test.each<[string, (terms: LeafTerms) => object | undefined]>([
  ['no terms', () => undefined],
  ['no burst', (terms) => ({ ...terms, payloadOption: undefined, frameBytesMax: undefined, burst: undefined })],
])('a leaf refuses a gateway that sends %s', async (_, shorten) => {
  const { gateways, leaf: start } = await gatewayWorld();
  rewrite(gateways[0], 'sent', (frame) => {
    const packet = decode(frame);
    if (packet.type !== 'welcome') return frame;
    const terms = shorten(packet.extensions?.terms as LeafTerms) as LeafTerms;
    return encodeNativeFrame({ ...packet, extensions: { terms } }, env) as Uint8Array;
  });
  const { join } = await start();
  await expect(join()).rejects.toThrow('the gateway runs isogossip before 0.9.0; upgrade it');
});
