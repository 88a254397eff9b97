/** The bytes of every packet between a client and its gateway. */
import { expect, test } from 'vitest';
import {
  decodeFromClient,
  encodeForClient,
  isClientFrame,
  TO_CLIENT,
  TO_GATEWAY,
  type ToClient,
  type ToGateway,
} from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';

const payload = Uint8Array.of(1, 2, 3);
const position = { epoch: 300, time: 2 ** 50 + 7 };
const call = 2 ** 32 + 5;
const changes = [
  { key: 'k1', user: 'ada', state: payload },
  { key: 'k2', user: 'zoë', state: undefined },
];

const FROM_CLIENT: [ToGateway, string][] = [
  [
    { kind: 'hello', secret: new Uint8Array(16).fill(9), codec: 'msgpack', ticket: 'secret', revision: 6 },
    '301009090909090909090909090909090909076d73677061636b0673656372657406',
  ],
  [
    { kind: 'subscribe', call, subscription: 200, channel: 'room', position, presence: payload },
    '310105c80104726f6f6d01ac02808010070103010203',
  ],
  [
    { kind: 'subscribe', call: 1, subscription: 1, channel: 'é', position: undefined, presence: undefined },
    '3100010102c3a90000',
  ],
  [{ kind: 'publish', call, subscription: 2, seq: 3, type: 'chat', payload }, '32010502000300046368617403010203'],
  [{ kind: 'request', call, type: 300, payload }, '330105ac0203010203'],
  [{ kind: 'presence', subscription: 2, state: payload }, '34020103010203'],
  [{ kind: 'presence', subscription: 2, state: undefined }, '340200'],
  [{ kind: 'unsubscribe', subscription: 2 }, '3502'],
  [{ kind: 'ping' }, '36'],
  [{ kind: 'pong' }, '37'],
  [{ kind: 'leave' }, '38'],
];

const terms = { messages: 200, bytes: 4_194_304, payloadBytesMax: 1000 };
const offer = { terms, revision: 6, payloadOption: 'o', frameBytesMax: 2000 };
const FROM_GATEWAY: [ToClient, string][] = [
  [
    { kind: 'welcome', id: 'id', user: 'ada', pingIntervalMs: 10_000, ...offer },
    '300269640103616461904ec80180808002e80706016fd00f',
  ],
  [
    { kind: 'welcome', id: 'id', user: undefined, pingIntervalMs: 1, ...offer },
    '300269640001c80180808002e80706016fd00f',
  ],
  [{ kind: 'done', call, payload }, '3101050103010203'],
  [{ kind: 'done', call: 1, payload: undefined }, '31000100'],
  [
    { kind: 'failed', call, failure: { cause: 'temporary', code: 'ERR_OVERLOADED', message: 'busy' } },
    '320105010e4552525f4f5645524c4f414445440462757379',
  ],
  [{ kind: 'failed', call, failure: { cause: 'custom', code: 'RUDE', message: '' } }, '32010502045255444500'],
  [{ kind: 'select', subscription: 200 }, '33c801'],
  [
    { kind: 'ready', call, position, hasPresence: true, changes, reads: true, hasSnapshot: false, hasState: true },
    '340105ac02808010070102026b31036164610103010203026b32047a6fc3ab00010001',
  ],
  [
    { kind: 'message', type: 'chat', sender: 's', seq: 3, user: 'ada', payload },
    '3500046368617401730003010361646103010203',
  ],
  [{ kind: 'message', type: 300, sender: 's', seq: call, user: undefined, payload }, '35ac02017301050003010203'],
  [{ kind: 'presence', changes }, '3602026b31036164610103010203026b32047a6fc3ab00'],
  [{ kind: 'gap' }, '37'],
  [
    { kind: 'ended', failure: { cause: 'final', code: 'ERR_REFUSED', message: 'no' } },
    '38000b4552525f52454655534544026e6f',
  ],
  [{ kind: 'position', position }, '3901ac0280801007'],
  [{ kind: 'position', position: undefined }, '3900'],
  [{ kind: 'move', lastRequest: call, isRenewal: true, hasSuccessor: false }, '3a01050100'],
  [{ kind: 'refused', reason: 'no', code: 2 }, '3b026e6f02'],
];

const bytesOf = (hex: string) => new Uint8Array(Buffer.from(hex, 'hex'));

test.each(FROM_CLIENT)('client packet %# keeps its bytes', (packet, hex) => {
  expect(Buffer.from(TO_GATEWAY.encode(packet, new Writer())).toString('hex')).toBe(hex);
  expect([isClientFrame(bytesOf(hex)), TO_GATEWAY.decode(bytesOf(hex))]).toEqual([true, packet]);
  expect(decodeFromClient(bytesOf(hex))).toEqual(packet);
  expect(() => decodeFromClient(bytesOf(hex.slice(0, -2)))).toThrow('truncated');
});

test.each(FROM_GATEWAY)('gateway packet %# keeps its bytes', (packet, hex) => {
  expect(Buffer.from(TO_CLIENT.encode(packet, new Writer())).toString('hex')).toBe(hex);
  expect([isClientFrame(bytesOf(hex)), TO_CLIENT.decode(bytesOf(hex))]).toEqual([true, packet]);
  expect(encodeForClient(packet, new Writer())).toEqual(bytesOf(hex));
});

test('welcome appends two fields, and later fields are ignored', () => {
  for (const [codec, [packet, hex], fields, appended] of [
    [TO_GATEWAY, FROM_CLIENT[0], {}, ''],
    [TO_CLIENT, FROM_GATEWAY[0], { scope: 'b', maySleep: true }, '016201'],
  ] as [typeof TO_GATEWAY, [ToGateway, string], object, string][]) {
    const later = { ...packet, ...fields };
    expect(codec.encode(later, new Writer())).toEqual(bytesOf(`${hex}${appended}`));
    expect(codec.decode(bytesOf(`${hex}${appended}ffff`))).toEqual(later);
  }
});

test("a message's type has at most 255 bytes", () => {
  const publish = (type: string) =>
    TO_GATEWAY.encode({ kind: 'publish', call: 1, subscription: 1, seq: 1, type, payload }, new Writer());
  expect(decodeFromClient(publish('a'.repeat(255)))).toMatchObject({ payload });
  expect(() => decodeFromClient(publish('a'.repeat(256)))).toThrow('exceeds the limit');
});
