/** A fake member for unit tests of protocol parts, with a manual clock, a table and a record of sent packets. */

import { assert } from 'vitest';
import { REVISION } from '../../src/base/features.js';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { PRESETS } from '../../src/cluster/options.js';
import type { Context } from '../../src/protocol/context.js';
import { isActive, MemberRow } from '../../src/protocol/membership/row.js';
import { Random } from '../../src/protocol/random.js';
import { Timers } from '../../src/protocol/timers.js';
import type { MemberRecord, NativePacket } from '../../src/wire/packet.js';
import { hlcAt, idOf } from './one-core.js';

/** A member as others know it, alive at the address `mN`. */
export function recordOf(n: number, change: Partial<MemberRecord> = {}): MemberRecord {
  const times = { incarnation: hlcAt(0), version: hlcAt(0) };
  const versions = { dialect: 'native', bilingual: false, protocolVersion: 1, applicationVersion: '' } as const;
  const said = { address: `m${n}`, tags: [], metadata: {}, metadataBytes: 0 };
  return { id: idOf(n), state: 'alive', ...times, ...versions, revision: REVISION, ...said, ...change };
}

/** A packet that a part has sent, and the addresses of its receivers. */
export interface Sent {
  to: string[];
  packet: NativePacket;
  reliable: boolean;
}

/**
 * A context for the member 0, which knows others.
 * @param parts - what the part under test needs beside the context.
 */
export function fakeContext<T extends object>(others: readonly number[], parts: T) {
  const rows = new Map([0, ...others].map((n) => [idOf(n), new MemberRow(recordOf(n), 0)]));
  const self = rows.get(idOf(0)) as MemberRow;
  const natives = () => [...rows.values()].filter((row) => row !== self && isActive(row));
  const timers = new Timers();
  const context = {
    self,
    members: {
      get: (id: string) => rows.get(id),
      natives,
      peerCount: others.length,
      markReceived(id: string): void {
        Object.assign(rows.get(id) ?? {}, { lastReceivedMs: context.nowMs });
      },
    },
    limits: DEFAULT_LIMITS,
    timing: PRESETS.lan,
    random: new Random(1),
    nowMs: 0,
    pausedUntilMs: 0,
    timers,
    schedule: (delayMs: number, run: () => void): object => timers.schedule(context.nowMs + delayMs, run),
    putOff: (delayMs: number, run: () => void): void => void context.schedule(delayMs, run),
    every(pauseMs: () => number, run: () => void): void {
      context.schedule(pauseMs(), () => {
        context.every(pauseMs, run);
        run();
      });
    },
    sent: [] as Sent[],
    send(to: MemberRow | readonly MemberRow[] | string, packet: NativePacket, reliable: boolean): void {
      const receivers = typeof to === 'string' ? [to] : [to].flat().map((row) => (row as MemberRow).address);
      context.sent.push({ to: receivers, packet, reliable });
    },
    /** Names that were counted, in order. */
    counted: [] as string[],
    count: (name: string): void => void context.counted.push(name),
    drop: (name: string): void => void context.counted.push(name),
    assert,
    emit: (): void => {},
    /** Advances time, and returns the packets sent meanwhile. */
    pass(ms: number): Sent[] {
      const endMs = context.nowMs + ms;
      while (timers.nextMs <= endMs) {
        context.nowMs = timers.nextMs;
        timers.takeDue(context.nowMs)?.();
      }
      context.nowMs = endMs;
      return context.sent.splice(0);
    },
  } satisfies Context & Record<string, unknown>;
  return Object.assign(context, parts, { row: (n: number) => rows.get(idOf(n)) as MemberRow });
}
