/** What only full members have: responses on the same connection, new connections, name lookups, and some gauges. */

import { sleep } from '../../base/deadline.js';
import { type GossipError, toGossipError } from '../../base/errors.js';
import { unlessFrozen } from '../../base/frozen-timers.js';
import { NOBODY } from '../../base/member-id.js';
import { afterTurn, nextTick } from '../../base/turns.js';
import { APPLICATION_LANE } from '../../protocol/delivery/lanes.js';
import type { LeafEffect, NetworkEffect } from '../../protocol/effect.js';
import type { Core } from '../../protocol/member.js';
import type { Extension, Shell } from '../shell.js';
import type { Framer } from './framer.js';

/** Turns that are closer together than this end with the turn of the event loop. Source: guess, several turns. */
const TURNS_APART_MS = 1;
/** How often a leaving member checks whether a missing broadcast has arrived. Source: guess. */
const MISSING_CHECK_MS = 5;

/** Performs these effects for one member. */
export function networkOf(shell: Shell): Extension {
  const { options, subscribers } = shell;
  const framer = shell.framer as Framer;

  const lookUp = async (address: string): Promise<void> => {
    let found: readonly string[] = [address];
    let error: GossipError | undefined;
    try {
      // A member may have several addresses. This one is the first that the transport can dial.
      const part = framer.part(address);
      const behind = await options.transport.lookup?.(part);
      if (behind && behind[0] !== part) found = behind;
    } catch (cause) {
      found = [];
      error = toGossipError(cause, 'ERR_RESOLVE');
    }
    shell.input({ type: 'found', address, addresses: found, ...(error && { error }) });
  };

  const { clock } = options;
  let turnedMs = Number.NEGATIVE_INFINITY;
  const turnOver = () => {
    turnedMs = clock.now();
    framer.openTurns--;
    shell.input({ type: 'turn-over' });
  };

  /** Node runs a tick that a microtask has queued when no microtask is left, so handlers have responded by then. */
  const afterMicrotasks = () => nextTick(turnOver);

  const perform = (effect: NetworkEffect | LeafEffect): void => {
    if (effect.type === 'renew') {
      const { transport } = framer;
      if (effect.close && transport.disconnect) transport.disconnect(framer.part(effect.address));
      else transport.renew?.(framer.part(effect.address), effect.force);
    } else if (effect.type === 'lookup') void lookUp(effect.address);
    else if (effect.type === 'rejected') shell.status.rejected(effect.reason);
    else if (effect.type === 'conflict') {
      subscribers.call('conflict', { member: shell.self, address: effect.address });
    } else if (effect.type === 'stream-lost') {
      const { id, lane, refs, reason } = effect;
      const member = shell.member(id);
      subscribers.call('stream-reset', { id, direction: 'to', lane });
      if (lane === APPLICATION_LANE) subscribers.call('lost', { id, member, messages: refs.length, reason });
    } else if (effect.type === 'broadcasts-lost') {
      subscribers.call('lost', { id: NOBODY, member: undefined, messages: effect.messages, reason: effect.reason });
    } else if (effect.type === 'stream-gap') {
      subscribers.call('stream-reset', { id: effect.id, direction: 'from', lane: effect.lane });
    } else if (effect.type === 'turn') {
      framer.openTurns++;
      const nowMs = clock.now();
      // After a pause it is enough to wait until the running application code returns: the event loop would take 0.1 ms
      // more.
      const isAfterPause = nowMs - turnedMs >= TURNS_APART_MS;
      const isStream = 'needsNoTimer' in effect;
      // A test's clock is paused, and its timers and ticks may never run.
      const isTest = isStream && (nowMs === shell.core.nowMs || !clock.afterTurn || clock.hasMicrotaskTurns);
      if (isStream && isAfterPause && !isTest) void Promise.resolve().then(afterMicrotasks);
      else if (isAfterPause || isTest) void Promise.resolve().then(turnOver);
      else afterTurn(clock, turnOver);
    } else if (effect.type === 'exchange' || effect.type === 'respond') framer.exchanges?.perform(effect);
  };
  const core = shell.core as Core;
  const handOff = () => {
    const { isNeeded, timeoutMs } = core.handOff;
    if (!isNeeded || shell.closed.aborted) return shell.input({ type: 'hand-off' });
    const confirmed = shell.call((ref) => ({ type: 'hand-off', ref }));
    return unlessFrozen(clock, confirmed, timeoutMs);
  };
  const flush = () => {
    shell.server?.shortPath?.catchUp();
    const drained = core.delivery.hasWork() ? shell.call((ref) => ({ type: 'drain', ref })) : undefined;
    const handedOff = handOff();
    // The application may broadcast again while the streams drain.
    return drained ? Promise.all([drained, handedOff]).then(handOff) : handedOff;
  };
  const isMissing = () => core.broadcasts.order.waitingBytes > 0 && !shell.closed.aborted;
  const whileMissing = async (untilMs: number) => {
    while (isMissing() && clock.now() < untilMs) await sleep(clock, MISSING_CHECK_MS, { signals: [shell.closed] });
  };
  const awaitMissing = (ms: number) => {
    if (!isMissing()) return undefined;
    return unlessFrozen(clock, whileMissing(clock.now() + ms), ms).then(() => shell.input({ type: 'release' }));
  };
  framer.isAlive = (address) => core.members.atAddress(address).some(({ state }) => state === 'alive');
  const stats = () => {
    const { size: keys = 0, sealed: packetsSealed = 0 } = options.cipher?.keyring ?? {};
    return { broadcastsUnsentBytes: shell.server?.pressure.bytes ?? 0, keys, packetsSealed };
  };
  return { perform, awaitMissing, flush, stats };
}
