/** One core with ordinary settings, for tests of its parts. */

import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { PRESETS } from '../../src/cluster/options.js';
import { Core, type CoreConfig } from '../../src/protocol/member.js';

/** Wall time at monotonic zero. */
export const EPOCH_MS = Date.UTC(2026, 0, 1);

/** An id that ends in a number. */
export function idOf(n: number): string {
  return `00000000-0000-7000-8000-${n.toString(16).padStart(12, '0')}`;
}

/** An HLC time at so many milliseconds of monotonic time. */
export function hlcAt(nowMs: number): bigint {
  return BigInt(Math.floor((EPOCH_MS - 1_735_689_600_000 + nowMs) * 1000)) << 10n;
}

/** Ordinary settings of a core with id 0. */
export function configOf(change: Partial<CoreConfig> = {}): CoreConfig {
  return {
    id: idOf(0),
    address: 'self',
    tags: [],
    applicationVersion: '',
    metadata: {},
    metadataBytes: 0,
    timing: PRESETS.lan,
    limits: DEFAULT_LIMITS,
    epochMs: EPOCH_MS,
    seed: 1,
    refuseVersion: () => undefined,
    ...change,
  };
}

/** A core with id 0, started at monotonic 0. */
export const oneCore = (change: Partial<CoreConfig> = {}): Core => new Core(configOf(change), 0);

/** The terms in a gateway's welcome. */
export const TERMS = {
  messages: 200,
  bytes: 2 ** 22,
  payloadBytesMax: 2 ** 20,
  metadataBytesMax: 2 ** 14,
  payloadOption: 'payloadBytesMax',
  frameBytesMax: 2 ** 22,
  burst: { messages: 400, bytes: 2 ** 23 },
};
