/**
 * The baseline for comparisons: SWIM without Lifeguard, made by patching out those rules during a test. What
 * remains is SWIM §4: ping, ping-req, a fixed suspicion timeout, refutation and piggybacking. The product has no such
 * option.
 */

import { LocalHealth } from '../../../src/protocol/failure/local-health.js';
import { Pings } from '../../../src/protocol/failure/pings.js';
import { SuspicionTable } from '../../../src/protocol/failure/suspicion.js';
import { Core } from '../../../src/protocol/member.js';
import { Members } from '../../../src/protocol/membership/members.js';
import { UpdateQueue } from '../../../src/protocol/membership/updates.js';

const nothing = () => {};

/** Calls `run` while all members use plain SWIM. */
export function asPlainSwim<T>(run: () => T): T {
  const { take } = UpdateQueue.prototype;
  const { verify } = Pings.prototype;
  const restore = [
    // No local health score, so timeouts never stretch.
    replace(LocalHealth.prototype, 'adjust', nothing),
    // A member does not detect its own pauses.
    replace(Core.prototype, 'woke' as never, nothing as never),
    // Nor does it detect that it receives nothing.
    replace(LocalHealth.prototype, 'markReceived', nothing),
    // Nacks are ignored, and suspicions get no confirmations.
    replace(Pings.prototype, 'onNack', nothing),
    replace(SuspicionTable.prototype, 'confirm', nothing),
    // Only the ack of a probe in flight counts.
    replace(Members.prototype, 'markReceived', nothing),
    // Every `verify` with a callback and no options fails at once. This removes the final ping before a death.
    replace(Pings.prototype, 'verify', function (this: Pings, row, done, ...how) {
      if (done && how.length === 0) done(false, false);
      else verify.call(this, row, done, ...how);
    }),
    // No buddy system: a suspect learns of its suspicion only through ordinary gossip.
    replace(UpdateQueue.prototype, 'take', function (this: UpdateQueue, receiver, large) {
      return take.call(this, receiver?.state === 'alive' ? receiver : undefined, large);
    }),
  ];
  try {
    return run();
  } finally {
    for (const undo of restore) undo();
  }
}

function replace<T extends object, K extends keyof T>(owner: T, name: K, value: T[K]): () => void {
  const before = owner[name];
  owner[name] = value;
  return () => {
    owner[name] = before;
  };
}
