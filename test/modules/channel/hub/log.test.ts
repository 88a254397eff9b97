/** The log of recent messages, when it is full. */
import { expect, test } from 'vitest';
import type { HubEnvironment } from '../../../../src/modules/channel/hub/context.js';
import { FrameCodec } from '../../../../src/modules/channel/hub/frames.js';
import { Log } from '../../../../src/modules/channel/hub/log.js';
import { Random } from '../../../../src/protocol/random.js';

const MIB = 1024 * 1024;
const PAYLOAD = new Uint8Array(3 * MIB);
const newLog = () => new Log({} as HubEnvironment);

function setUp() {
  const [log, encoder] = [newLog(), new FrameCodec()];
  let time = 0;
  const publish = (channel: string, bytes: number) => {
    const payload = PAYLOAD.subarray(0, bytes);
    const fields = { time: ++time, channel, type: 'chat', sender: 's', seq: time, user: undefined, payload };
    log.append(channel, time, encoder.op({ op: 'message', ...fields }), 0);
    return time;
  };
  return { log, publish };
}

test('busy channels evict nothing of quiet ones, also after a handover', () => {
  const { log, publish } = setUp();
  const quiet = Array.from({ length: 3000 }, (_, at) => `quiet:${at}`);
  for (const name of quiet) publish(name, 10);
  for (let at = 0; at < 40; at++) publish(`busy:${at % 20}`, MIB);
  const heir = newLog();
  heir.inherit(log.export(0), 0);
  for (const one of [log, heir]) {
    expect(one.bytes).toBeLessThanOrEqual(16 * MIB);
    const reads = quiet.map((name) => one.read(name, 0, MIB));
    expect(reads.filter(({ records, floor }) => records.length !== 1 || floor > 0)).toEqual([]);
    expect(one.read('busy:0', 0, 4 * MIB).floor).toBeGreaterThan(0);
  }
});

test('a record that stays does not retain evicted ones', () => {
  const { log, publish } = setUp();
  publish('quiet', 10);
  for (let at = 0; at < 4000; at++) publish('busy', 5000);
  const [record] = log.read('quiet', 0, MIB).records as [Uint8Array];
  expect(record.buffer.byteLength).toBe(record.length);
});

test('every message is kept or lies below the GC watermark', () => {
  const { log, publish } = setUp();
  const random = new Random(1);
  const times = new Map<string, number[]>();
  for (let at = 0; at < 3000; at++) {
    const name = `room:${random.below(1 + random.below(200))}`;
    times.set(name, [...(times.get(name) ?? []), publish(name, random.below(at % 100 ? 20_000 : 3 * MIB))]);
  }
  for (const [name, all] of times) {
    const { records, floor } = log.read(name, 0, Number.POSITIVE_INFINITY);
    expect(records.length).toBe(all.filter((time) => time > floor).length);
  }
  log.expire(100_000);
  expect([log.bytes, log.export(0).filter(({ op }) => op !== 'logFloor')]).toEqual([0, []]);
});

test('very many small channels stay within the limit', () => {
  const log = newLog();
  for (let time = 1; time <= 90_000; time++) log.append(`room:${time}`, time, PAYLOAD.subarray(0, 0), 0);
  expect(log.bytes).toBeLessThanOrEqual(16 * MIB);
  expect(log.read('room:1', 0, MIB).floor).toBeGreaterThan(0);
});
