/** When a moving leaf stays at its former gateway, although no other one admits it. */
import { expect, test } from 'vitest';
import { NO_SUCCESSOR, OTHER, RENEWAL, type Reason, SUCCESSOR } from '../../../src/base/reasons.js';
import { createBye, createNotice } from '../../../src/protocol/bye.js';
import { LeafCore } from '../../../src/protocol/leaf/leaf-core.js';
import type { NativePacket } from '../../../src/wire/packet.js';
import { configOf } from '../../support/one-core.js';

const GATEWAY = '018f0000-0000-7000-8000-000000000002';
const URL = 'ws://gateway/';

const bye = (reason: Reason) => createBye('closing', '', reason);
const withdrawal = createNotice(NO_SUCCESSOR);

/** Whether a leaf that got these packets from its gateway is still there after an attempt has bounced. */
function staysAfter(packets: NativePacket[]): boolean {
  const core = new LeafCore({ ...configOf({ address: '' }), gateways: [URL], proof: new Uint8Array() }, 0);
  const hear = (packet: NativePacket) =>
    core.handle({ type: 'packet', packet, source: { reliable: true, address: URL } }, 0);
  core.handle({ type: 'tick' }, 0);
  hear({ type: 'welcome', from: GATEWAY, pingIntervalMs: 5000, record: { ...core.self, via: GATEWAY } });
  hear({ type: 'state', from: GATEWAY, records: [], last: true, whole: false });
  for (const packet of packets) hear(packet);
  expect(core.handle({ type: 'tick' }, 500)).toContainEqual(expect.objectContaining({ type: 'attach' }));
  core.handle({ type: 'disconnected', address: `${URL}#2` }, 500);
  return core.isCurrent;
}

test('a leaf leaves a closing gateway without a successor', () => {
  expect(staysAfter([bye(OTHER)])).toBe(false);
});

test('a leaf stays until the successor is withdrawn', () => {
  for (const told of [[bye(SUCCESSOR)], [bye(OTHER), createNotice(SUCCESSOR)]]) {
    expect([staysAfter(told), staysAfter([...told, withdrawal])]).toEqual([true, false]);
  }
});

test('a renewing leaf stays after a successor is withdrawn', () => {
  expect(staysAfter([bye(RENEWAL), bye(SUCCESSOR), withdrawal])).toBe(true);
});

test('a late member list does not end the move', () => {
  const list: NativePacket = { type: 'state', from: GATEWAY, records: [], last: true, whole: false };
  expect([staysAfter([bye(OTHER), list]), staysAfter([bye(SUCCESSOR), list])]).toEqual([false, true]);
});
