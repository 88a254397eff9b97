/** Leaves as `cluster.leave()` does. `sim.leave()` is only its last step, which waits for nothing. */
import { Core } from '../../src/protocol/member.js';
import type { Simulation } from '../../src/testing/index.js';

/** Source: the default of `cluster.leave()`. */
const TIMEOUT_MS = 25_000;
/** How long a gateway waits for leaves that do not move. Source: `gateway/handover.ts`. */
const MOVE_MS = 5000;
/** How long received broadcasts wait for a missing one. Source: `cluster/shutdown.ts`. */
const MISSING_MS = 500;

/**
 * Waits for a member's leaves to move, for missing broadcasts, and then for its direct messages and the hand-off of its
 * broadcasts, and stops it.
 * @param done - is told whether the member has warned that broadcasts may be lost.
 */
export function leave(sim: Simulation, index: number, done: (hasWarned: boolean) => void): void {
  const member = sim.at(index);
  const { core, log } = member;
  const lines = log.length;
  const wait = (isOver: () => boolean, untilMs: number, next: () => void) => {
    if (isOver() || sim.nowMs >= untilMs) next();
    else sim.transport.at(1, () => wait(isOver, untilMs, next));
  };
  const stop = () => {
    sim.leave(index);
    done(log.slice(lines).some(({ level, message }) => level === 'warn' && /^leaving .*broadcasts/.test(message)));
  };
  member.whenAwake(() => {
    if (!(core instanceof Core)) return stop();
    const untilMs = sim.nowMs + TIMEOUT_MS;
    const handOff = (next: () => void) => {
      const call = core.handOff.isNeeded ? member.call((ref) => ({ type: 'hand-off', ref })) : undefined;
      if (!call) member.input({ type: 'hand-off' });
      wait(() => call?.settled ?? true, untilMs, next);
    };
    const flush = (next: () => void) => {
      if (!core.delivery.hasWork()) return handOff(next);
      const drain = member.call((ref) => ({ type: 'drain', ref }));
      const again = () => handOff(next);
      handOff(() => wait(() => drain.settled, untilMs, again));
    };
    const isComplete = () => core.broadcasts.order.waitingBytes === 0;
    let missingMs = MISSING_MS;
    const catchUp = (next: () => void) => {
      const sinceMs = sim.nowMs;
      wait(isComplete, sinceMs + missingMs, () => {
        missingMs -= sim.nowMs - sinceMs;
        member.input({ type: 'release' });
        flush(next);
      });
    };
    member.handOver();
    const close = () => catchUp(() => (isComplete() ? stop() : catchUp(stop)));
    wait(() => member.connections === 0, sim.nowMs + MOVE_MS, close);
  });
}
