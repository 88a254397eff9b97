/** When a moving leaf stays at its former gateway, although no other one admits it. */
import { expect, test, vi } from 'vitest';
import { NO_SUCCESSOR, OTHER, RENEWAL, type Reason, SUCCESSOR } from '../../../src/base/reasons.js';
import { createBye, createNotice } from '../../../src/protocol/bye.js';
import { LeafCore } from '../../../src/protocol/leaf/leaf-core.js';
import type { NativePacket } from '../../../src/wire/packet.js';
import { configOf, TERMS } from '../../support/one-core.js';

const GATEWAY = '018f0000-0000-7000-8000-000000000002';
const URL = 'ws://gateway/';

const bye = (reason: Reason) => createBye('closing', '', reason);
const withdrawal = createNotice(NO_SUCCESSOR);

/** A leaf that got these packets from its gateway, and has begun an attempt at the next. */
function moving(packets: NativePacket[]) {
  const core = new LeafCore({ ...configOf({ address: '' }), gateways: [URL], proof: new Uint8Array() }, 0);
  // Each pause is the longest possible.
  vi.spyOn(core.random, 'unit').mockReturnValue(1);
  const hear = (packet: NativePacket, address = URL) =>
    core.handle({ type: 'packet', packet, source: { reliable: true, address } }, core.nowMs);
  const admit = (address: string) => {
    hear(
      {
        type: 'welcome',
        from: GATEWAY,
        pingIntervalMs: 5000,
        record: { ...core.self, via: GATEWAY },
        extensions: { terms: TERMS, missedMs: 0 },
      },
      address,
    );
    hear({ type: 'state', from: GATEWAY, records: [], last: true, whole: false }, address);
  };
  core.handle({ type: 'tick' }, 0);
  admit(URL);
  for (const packet of packets) hear(packet);
  expect(core.handle({ type: 'tick' }, 500)).toContainEqual(expect.objectContaining({ type: 'attach' }));
  /** Ends the open attempt. @returns the pause before the next. */
  const failAttempt = (address = `${URL}#2`) => {
    core.handle({ type: 'disconnected', address }, core.nowMs);
    return core.wakeAtMs - core.nowMs;
  };
  const retry = () => core.handle({ type: 'tick' }, core.wakeAtMs);
  return { core, hear, admit, failAttempt, retry };
}

/** Whether such a leaf is still at its former gateway after the attempt has bounced. */
function staysAfter(packets: NativePacket[]): boolean {
  const { core } = moving(packets);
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

test('only the end of a successor resets the backoff', () => {
  const pauseAfter = (packets: NativePacket[]) => {
    const { core, hear, failAttempt } = moving([bye(RENEWAL)]);
    expect(failAttempt()).toBe(1000);
    for (const packet of packets) hear(packet);
    return core.wakeAtMs - core.nowMs;
  };
  expect([pauseAfter([withdrawal]), pauseAfter([bye(SUCCESSOR), withdrawal])]).toEqual([1000, 500]);
});

test('a withdrawal does not postpone the next attempt', () => {
  const { core, hear, failAttempt } = moving([bye(SUCCESSOR)]);
  expect(failAttempt()).toBe(500);
  core.handle({ type: 'tick' }, 900);
  hear(withdrawal);
  expect(core.wakeAtMs).toBe(1000);
});

test('a withdrawal keeps the timeout of an open attempt', () => {
  const { core, hear, failAttempt, retry } = moving([bye(RENEWAL)]);
  failAttempt();
  retry();
  const timeoutMs = core.wakeAtMs;
  for (const packet of [bye(SUCCESSOR), withdrawal]) hear(packet);
  expect(core.wakeAtMs).toBe(timeoutMs);
});

test('failed attempts raise the backoff again after a move', () => {
  const { core, admit, failAttempt, retry } = moving([bye(SUCCESSOR)]);
  admit(`${URL}#2`);
  for (let nowMs = 600; nowMs <= 2100; nowMs += 100) core.handle({ type: 'tick' }, nowMs);
  const first = failAttempt();
  retry();
  expect([first, failAttempt(URL)]).toEqual([500, 1000]);
});
