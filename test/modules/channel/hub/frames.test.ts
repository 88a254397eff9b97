/** The bytes of frames between hubs. Hubs of the previous release read them, so the snapshots must not change. */
import { describe, expect, test } from 'vitest';
import { decodeRecord, FrameCodec, LAYOUTS, type Op } from '../../../../src/modules/channel/hub/frames.js';
import { INBOX } from '../../../../src/subscriptions/port.js';
import { u8 } from '../../../../src/wire/native/fields.js';
import { Browser, World } from './world.js';

const TIME = 1_760_000_000_123_456;
const bytes = Uint8Array.of(1, 2, 255);
const message = { op: 'message', time: TIME, channel: 'räum', sender: 's', seq: 300, payload: bytes } as const;
const OPS: Op[] = [
  { ...message, type: 'chat', user: 'ada' },
  { ...message, type: 200, user: undefined },
  { op: 'want', channel: 'a' },
  { op: 'drop', channel: '' },
  { op: 'serverOnly', pattern: 'jobs:*' },
  { op: 'unused' },
  { op: 'hub', id: 'h1' },
  { op: 'epoch', epoch: 0xffff_ffff },
  { op: 'hello' },
  { op: 'synced', hasPublished: true },
  { op: 'query', id: 1, channel: 'a', since: Number.MAX_SAFE_INTEGER },
  { op: 'replay', id: 1, record: bytes },
  { op: 'replayed', id: 1, floor: 0 },
  { op: 'presenceList', channel: 'a' },
  { op: 'present', channel: 'a', key: 'k', version: TIME, user: '', state: bytes },
  { op: 'absent', channel: 'a', key: 'k', version: 2 ** 28, lingers: false },
  { op: 'logEntry', ageMs: 75_000, record: bytes },
  { op: 'logFloor', bucket: 255, time: TIME },
  { op: 'handOver' },
  { op: 'tookOver', isAccepted: true },
  { op: 'bye', isLogSafe: true, hasPublished: false },
  { op: 'unlinked', id: 'h1', time: TIME },
  { op: 'missing', id: 'h1' },
  { op: 'missedBy', id: 'h2' },
  { op: 'logEvicted', ageMs: 1, channel: 'a', time: TIME },
];
const HEADER = { session: 1, echo: 0xfedc_ba98, epoch: 7, offset: 2 ** 33, ack: 128, time: TIME };
const encoder = new FrameCodec();
const hex = (value: Uint8Array) => Buffer.from(value).toString('hex');
const frameOf = (ops: Uint8Array[], isCurrent = true, wantsAck = false, codec = encoder) =>
  codec.frame({ ...HEADER, isCurrent, wantsAck, isLoose: false, isMissing: false }, ops);

test('encodes each operation as the previous release does', () => {
  expect(OPS.map((op) => `${op.op} ${hex(encoder.op(op))}`)).toMatchInlineSnapshot(`
    [
      "message 00de969003c0c4bf760572c3a4756d010463686174017300ac0203616461030102ff",
      "message 00de969003c0c4bf760572c3a4756d0000c801017300ac0200030102ff",
      "want 010161",
      "drop 0200",
      "serverOnly 03066a6f62733a2a",
      "unused 04",
      "hub 05026831",
      "epoch 060fffffff7f",
      "hello 07",
      "synced 0801",
      "query 0900010161ffffff0fffffff7f",
      "replay 0a0001030102ff",
      "replayed 0b00010000",
      "presenceList 0c0161",
      "present 0d0161016bde969003c0c4bf7600030102ff",
      "absent 0e0161016b010000",
      "logEntry 0f00f8c904030102ff",
      "logFloor 1000ff01de969003c0c4bf76",
      "handOver 11",
      "tookOver 1201",
      "bye 130100",
      "unlinked 14026831de969003c0c4bf76",
      "missing 15026831",
      "missedBy 16026832",
      "logEvicted 1700010161de969003c0c4bf76",
    ]
  `);
});

test('encodes the header in its documented layout', () => {
  const frames = [frameOf([]), frameOf([encoder.op({ op: 'hello' })], false, true)];
  expect(frames.map(hex)).toMatchInlineSnapshot(`
    [
      "0100000098badcfe070000002000008001de969003c0c4bf7601",
      "0100000098badcfe070000002000008001de969003c0c4bf760207",
    ]
  `);
});

test('decodes the frames and log records that it encodes', () => {
  // No channel has the empty name, which begins an inbox.
  const sent = OPS.map((op) => (op.op === 'drop' ? { ...op, channel: `${INBOX}ada` } : op));
  const ops = sent.map((op) => encoder.op(op));
  const flags = { isCurrent: false, wantsAck: true };
  const size = ops.reduce((sum, { length }) => sum + length, 0);
  expect(encoder.decode(frameOf(ops, false, true))).toMatchObject({ ...HEADER, ...flags, bytes: size, ops: sent });
  expect(decodeRecord(ops[0] as Uint8Array)).toEqual(OPS[0]);
});

describe('a hub of a later version', () => {
  const later = (fields: object = { id: u8 }) => new FrameCodec({ ...LAYOUTS, count: fields });
  const count = { op: 'count', id: 7, more: 8 } as unknown as Op;

  /** Two hubs of a later version and a current one, which has a browser. */
  function mixed() {
    const world = new World(1);
    const present = world.start();
    const browser = new Browser(world, 'b', 'room', 'ada');
    const [first, second] = [world.start(), world.start()];
    for (const { hub } of [first, second]) Object.assign(hub.mesh, { codec: later() });
    world.advance(10_000);
    const linkTo = ({ name }: { name: string }) => first.hub.mesh.links.get(name) ?? expect.unreachable();
    return { world, browser, first, toPresent: linkTo(present), toLater: linkTo(second) };
  }

  test('keeps its link after sending an unknown operation', async () => {
    const { world, browser, first, toPresent } = mixed();
    toPresent.push(later().op(count));
    first.publish('room');
    world.advance(5000);
    await world.drain();
    expect([browser.received, browser.gapsMs, toPresent.backlog]).toEqual([['s1/room#1'], [], 0]);
  });

  test('may append fields to a new operation', () => {
    const frame = frameOf([later({ id: u8, more: u8 }).op(count), encoder.op({ op: 'hello' })]);
    expect(later().decode(frame).ops).toEqual([{ op: 'count', id: 7 }, { op: 'hello' }]);
  });
});
