/** The heap cost of a member after garbage collection, for rows decoded from packets. */

import { assert, test } from 'vitest';
import { REVISION } from '../../../src/base/features.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import type { Metadata } from '../../../src/base/metadata.js';
import { uuidV7 } from '../../../src/cluster/uuid.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import type { Core } from '../../../src/protocol/member.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import type { NativePacket } from '../../../src/wire/packet.js';
import { Wire } from '../../../src/wire/wire.js';
import { heapBytes } from '../../support/io/attack.js';
import { hlcAt, oneCore } from '../../support/one-core.js';

const codec = msgpack();
const MEMBERS = 20_000;
const IN_A_PACKET = 500;

/** Gossips the queued updates, and acks every probe. */
function passOn(core: Core): void {
  const ids = new Map(Array.from(core.members.all(), ({ id, address }) => [address, id]));
  for (let nowMs = core.nowMs; core.updates.size > 0; nowMs = core.wakeAtMs) {
    for (const effect of core.handle({ type: 'tick' }, nowMs)) {
      if (effect.type !== 'send' || effect.packet.type !== 'ping' || effect.packet.dialect === 'v1') continue;
      const packet = {
        type: 'ack',
        seq: effect.packet.seq,
        from: ids.get(effect.to[0] as string) as string,
        news: [],
      } as const;
      core.handle({ type: 'packet', packet, source: { reliable: false } }, nowMs);
    }
  }
}

/**
 * Measures the bytes per member.
 * @param isNews - each member is also gossiped to the others.
 */
function bytesPerMember(metadataOf: (n: number) => Metadata, isNews = false): number {
  const wire = new Wire({ codec, compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS }, undefined);
  const core = oneCore();
  const learn = (first: number) => {
    const records = Array.from({ length: IN_A_PACKET }, (_, i) => {
      const n = first + i;
      const metadata = metadataOf(n);
      return {
        id: uuidV7(),
        incarnation: hlcAt(-n),
        state: 'alive',
        dialect: 'native',
        revision: REVISION,
        bilingual: false,
        version: hlcAt(-n),
        address: `10.1.${n >> 8}.${n & 255}:8000`,
        tags: ['web'],
        protocolVersion: 1,
        applicationVersion: '1.0.0',
        metadata,
        metadataBytes: Object.keys(metadata).length === 0 ? 0 : codec.encode(metadata).length,
      } as const;
    });
    const frame = wire.encode({ type: 'state', from: core.self.id, last: false, whole: false, records }, false);
    const packet = wire.decode(frame as Uint8Array, false) as Extract<NativePacket, { type: 'state' }>;
    for (const one of packet.records) core.members.merge(one, core.self.id);
    if (!isNews) core.updates.clear();
    core.handle({ type: 'tick' }, core.nowMs);
  };
  const before = heapBytes();
  for (let n = 0; n < MEMBERS; n += IN_A_PACKET) learn(n);
  passOn(core);
  const bytes = (heapBytes() - before) / MEMBERS;
  assert.equal(core.members.size, MEMBERS + 1);
  return bytes;
}

/** Code that V8 compiles meanwhile also takes heap, but only in the first runs. */
const least = (measure: () => number) => Math.min(measure(), measure(), measure());

test('a member takes at most 300 bytes of heap', () => {
  assert.isAtMost(
    least(() => bytesPerMember(() => ({}))),
    300,
  );
});

test('a member takes no more heap after being gossiped', () => {
  const measure = () => bytesPerMember(() => ({}), true);
  assert.isAtMost(least(measure), 300);
});

test('metadata costs its values and no hidden class', () => {
  const metadataOf = (n: number) => ({ name: `m${n}`, load: n + 0.5 });
  const bytesAlone = () => {
    const kept = [];
    const before = heapBytes();
    for (let n = 0; n < MEMBERS; n++) kept.push(codec.decode(codec.encode(metadataOf(n))));
    return (heapBytes() - before) / kept.length;
  };
  // The first run is too low, because V8 also frees what the earlier tests have left. So take the median.
  const alone = [bytesAlone(), bytesAlone(), bytesAlone()].sort((a, b) => a - b)[1] as number;
  assert.isAtMost(
    least(() => bytesPerMember(metadataOf)),
    300 + alone,
  );
});
