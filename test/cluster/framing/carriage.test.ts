/**
 * The link over transports with different wire formats. A v1 frame is encrypted, plain or rejected depending on its destination or source. Also
 * covers lists of addresses.
 */
import { expect, test } from 'vitest';
import { NOBODY } from '../../../src/base/member-id.js';
import { secretbox } from '../../../src/cipher/secretbox.js';
import type { Carriage } from '../../../src/transport/transport.js';
import { failing } from '../../support/cluster-harness.js';
import { linkWith, nack, V1_PING } from '../../support/noted-link.js';

const FORMS: Record<string, Carriage> = { socket: 'v1', http: 'v1-plain', ws: 'native' };

/** A link over a transport whose addresses are `socket:…`, `http:…` and `ws:…`. */
function linked() {
  const transport = {
    carriage: (address: string) => FORMS[address.split(':')[0] as string],
    request: async (address: string) => failing(`${address} was asked`)(),
  };
  const keyless = linkWith({}, { v1: true }).wire;
  const isPlain = (frame: Uint8Array) => {
    try {
      keyless.decode(frame, true);
      return true;
    } catch {
      return false;
    }
  };
  return { ...linkWith({ cipher: secretbox([new Uint8Array(32).fill(7)]) }, { v1: true, transport }), isPlain };
}

test('v1 encryption depends on each destination', async () => {
  const { link, sent, isPlain } = linked();
  link.send(['socket:a', 'http:b', 'http:c', 'socket:d'], V1_PING, true);
  await link.flush();
  const found = sent.map(({ address, frame }) => `${address} ${isPlain(frame)}`);
  expect(found).toEqual(['socket:a false', 'http:b true', 'http:c true', 'socket:d false']);
});

test('a native packet is always encrypted', async () => {
  const { link, sent, isPlain } = linked();
  link.send(['socket:a', 'http:b', 'ws:c'], nack(1), true);
  await link.flush();
  expect(sent.map(({ address }) => address)).toEqual(['socket:a', 'http:b', 'ws:c']);
  expect(sent.map(({ frame }) => isPlain(frame))).toEqual([false, false, false]);
});

test('sends to the first dialable address of a list', async () => {
  const { link, sent } = linked();
  link.send(['udp:x ws:y http:z', 'ws:only', 'udp:x'], nack(1), true);
  await link.flush();
  expect(sent.map(({ address }) => address)).toEqual(['ws:y', 'ws:only', 'udp:x']);
});

test('sends no v1 request over a native-only transport', async () => {
  const { exchanges } = linked();
  const native = { type: 'native-only', from: NOBODY };
  expect(await exchanges.sendRequest('ws:a', V1_PING, 100)).toEqual(native);
  expect(await exchanges.sendRequest('ws:a socket:b', V1_PING, 100)).toEqual(native);
  await expect(exchanges.sendRequest('socket:b ws:a', V1_PING, 100)).rejects.toThrow('socket:b was asked');
});

test('decrypts or rejects a v1 frame by its source', async () => {
  const { host, wire, packets, dropped } = linked();
  const plain = await wire.encode(V1_PING, true);
  const sealed = await wire.encode(V1_PING, false);
  const receive = (frame: Uint8Array, carriage?: Carriage) => {
    const answer = host.receive(frame.slice(), carriage ? { reliable: true, carriage } : { reliable: true });
    expect(answer).toBeUndefined();
  };
  receive(plain, 'v1-plain');
  receive(sealed, 'v1');
  receive(sealed);
  expect([packets.length, dropped]).toEqual([3, []]);
  receive(plain, 'native');
  receive(sealed, 'native');
  receive(plain, 'v1');
  const names = dropped.map((one) => one.split(':')[0]);
  expect([packets.length, names]).toEqual([3, ['v1FramesRefused', 'v1FramesRefused', 'framesNotOpened']]);
});
