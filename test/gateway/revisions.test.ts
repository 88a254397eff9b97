/** Gateways, clients and leaves refuse a peer before 0.10.0, and say what to upgrade. */
import { expect, test } from 'vitest';
import { CLIENT_REVISION, OLDEST_CLIENT_REVISION, OLDEST_REVISION, REVISION } from '../../src/base/features.js';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { msgpack } from '../../src/codec/msgpack.js';
import type { Gateway } from '../../src/gateway/gateway.js';
import { isClientFrame, TO_CLIENT, TO_GATEWAY } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { decodeNativeFrame, encodeNativeFrame } from '../../src/wire/native/frame.js';
import { ALL_PACKETS } from '../../src/wire/native/gateway-packets.js';
import type { NativePacket } from '../../src/wire/packet.js';
import { clientWorld } from '../client/world.js';
import { code } from '../support/cluster-harness.js';
import type { PairSocket } from '../support/socket-pair.js';
import { Stranger } from './stranger.js';
import { gatewayWorld } from './world.js';

const env = { codec: msgpack(), compressBytesMin: Infinity, limits: DEFAULT_LIMITS, packets: ALL_PACKETS };
const decode = (frame: Uint8Array) => decodeNativeFrame(frame, env) as NativePacket;
const hello = (revision: number) =>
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

test('a client of an older revision is refused', async () => {
  const { h, gateways } = await gatewayWorld();
  const client = new Stranger(gateways[0]);
  client.call(hello(OLDEST_CLIENT_REVISION - 1));
  await h.clock.advance(200);
  expect(client.bye).toBe('refused: this client runs isogossip before 0.10.0; upgrade it');
  expect(client.welcome).toBeUndefined();
});

test("a client of 0.10.0 learns the gateway's revision", async () => {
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

test('a client refuses a gateway of an older revision', async () => {
  const w = await clientWorld(1);
  rewrite(w.servers[0].gateway, 'sent', (frame) => {
    const packet = TO_CLIENT.decode(frame);
    if (packet.kind !== 'welcome') return frame;
    return TO_CLIENT.encode({ ...packet, revision: OLDEST_CLIENT_REVISION - 1 }, new Writer());
  });
  await expect(w.wait(w.client('ada').whenReady())).rejects.toEqual(
    code('ERR_REFUSED', /^gateway \S+: the gateway runs isogossip before 0\.10\.0; upgrade it$/),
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
  expect(b.shell.core.members.get(leaf.id)?.revision).toBe(2);
});

test.each([{}, { revision: OLDEST_REVISION - 1 }])('a leaf that announces %j is refused', async (extensions) => {
  const { gateways, leaf: start } = await gatewayWorld();
  rewrite(gateways[0], 'received', (frame) => {
    const packet = decode(frame);
    return packet.type === 'attach' ? (encodeNativeFrame({ ...packet, extensions }, env) as Uint8Array) : frame;
  });
  const { join } = await start();
  await expect(join()).rejects.toThrow('this leaf runs isogossip before 0.10.0; upgrade it');
  expect(gateways[0].leaves).toBe(0);
});

test('a leaf refuses a gateway that sends no terms', async () => {
  const { gateways, leaf: start } = await gatewayWorld();
  rewrite(gateways[0], 'sent', (frame) => {
    const packet = decode(frame);
    return packet.type === 'welcome' ? (encodeNativeFrame({ ...packet, extensions: {} }, env) as Uint8Array) : frame;
  });
  const { join } = await start();
  await expect(join()).rejects.toThrow('the gateway runs isogossip before 0.10.0; upgrade it');
});
