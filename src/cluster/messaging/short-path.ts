/** Connects a member to the short path of its transport. `protocol/delivery/short-path.ts` has the rules. */
import type { MemberId } from '../../base/member-id.js';
import { nextTick } from '../../base/turns.js';
import { ShortPath } from '../../protocol/delivery/short-path.js';
import type { Core } from '../../protocol/member.js';
import type { NativeEnv } from '../../wire/env.js';
import { LoneFrames } from '../../wire/native/lone-frame.js';
import type { Framer } from '../framing/framer.js';
import type { Shell } from '../shell.js';
import type { ServerParts } from '../shell-parts.js';
import type { Pressure } from './pressure.js';

/**
 * A loop of awaited broadcasts gathers them this long for each member, as each may need a write. The tree holds a flood
 * longer. Source: three members then wait as long as a direct message does.
 */
const GATHER_MS = 0.5;

/** @returns `undefined` if the transport has no short path. */
export function openShortPath(
  shell: Shell,
  pressure: Pressure,
): Pick<ServerParts, 'shortPath' | 'flushOverdue'> | undefined {
  const { clock, transport } = shell.options;
  if (!transport.hasShortPath) return undefined;
  const core = shell.core as Core;
  const framer = shell.framer as Framer;
  const serves = (address: string) => transport.hasShortPath?.(framer.part(address)) === true;
  const shortPath = new ShortPath(core, serves);
  framer.lone = new LoneFrames(framer.wire.env as NativeEnv);

  // A loop of awaited calls runs in microtasks, and a connection writes in a tick. So the loop waits for that tick.
  const flush = () => {
    shell.input({ type: 'turn-over' });
    return new Promise<void>(nextTick);
  };

  const flushOverdue = (to: MemberId) => {
    const row = core.delivery.isOverdue ? core.members.get(to) : undefined;
    return row && serves(row.address) ? flush() : undefined;
  };

  let sinceMs = 0;
  pressure.flushOverdue = () => {
    const nowMs = clock.now();
    const { isPushed } = core.tree;
    if (!isPushed && nowMs - sinceMs < GATHER_MS * core.members.size) return undefined;
    sinceMs = nowMs;
    return isPushed ? undefined : flush();
  };
  return { shortPath, flushOverdue };
}
