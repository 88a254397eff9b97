/** Applies the schemas in `expose` to the data that a gateway passes on for its browsers. */
import { GossipError } from '../base/errors.js';
import type { Shell } from '../cluster/shell.js';
import { decodedSize } from '../codec/decoded-size.js';
import type { TypeKey } from '../messages/message-types.js';
import type { Pruned, PruneOptions } from '../messages/outgoing/prune.js';
import { type ConnectionLimits, tooLarge } from './admission.js';
import type { Account } from './limits/accounts.js';

/**
 * The validations of one payload may cover this many bytes, because they block the thread before they can be charged.
 * Source: guess, all trials for 2 KiB.
 */
const VALIDATED_BYTES_MAX = 128 * 1024;
/** Any payload may have one trial, after its two validations. */
const VALIDATIONS_MIN = 3;

/** Bounds the work that a browser's payload can cause. */
export function boundsFor({ length }: Uint8Array): PruneOptions {
  return { validationsMax: Math.max(VALIDATIONS_MIN, VALIDATED_BYTES_MAX / length), triesOnlySync: true };
}

/** The browser whose data it is. */
export interface DataOrigin {
  readonly account: Account;
  readonly limits: ConnectionLimits;
}

/**
 * Charges the validations that pruning has needed, and logs what it has removed.
 * @param decoded - the data before pruning.
 * @returns the encoded data, or `undefined` if nothing was removed.
 * @throws GossipError `ERR_CODEC`, or `ERR_TOO_LARGE`, because a codec may write a number longer than the browser did.
 */
export function encodePruned(
  shell: Shell,
  { account, limits }: DataOrigin,
  type: TypeKey,
  decoded: unknown,
  pruned: Pruned,
): Uint8Array | undefined {
  if (pruned.validations > 1) account.validated((pruned.validations - 1) * decodedSize(decoded));
  if (pruned.removed.size === 0) return undefined;
  const payload = shell.encode(shell.outgoing.log('data', type, pruned).data);
  if (payload.length <= limits.payloadBytesMax) return payload;
  throw new GossipError('ERR_TOO_LARGE', tooLarge('data', payload.length, limits));
}
