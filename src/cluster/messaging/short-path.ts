/** Connects a member to the short path of its transport. `protocol/delivery/short-path.ts` has the rules. */
import { nextTick } from '../../base/turns.js';
import { ShortPath } from '../../protocol/delivery/short-path.js';
import type { Core } from '../../protocol/member.js';
import type { NativeEnv } from '../../wire/env.js';
import { LoneFrames } from '../../wire/native/lone-frame.js';
import type { Framer } from '../framing/framer.js';
import type { Shell } from '../shell.js';

/** Does nothing if the transport has no short path. */
export function openShortPath(shell: Shell): void {
  const { transport } = shell.options;
  if (!transport.hasShortPath) return;
  const core = shell.core as Core;
  const framer = shell.framer as Framer;
  const serves = (address: string) => transport.hasShortPath?.(framer.part(address)) === true;
  shell.shortPath = new ShortPath(core, serves);
  framer.lone = new LoneFrames(framer.wire.env as NativeEnv);

  // A loop of awaited sends runs in microtasks, and a connection writes in a tick. So the loop waits for that tick.
  shell.flushOverdue = (to) => {
    const row = core.delivery.isOverdue ? core.members.get(to) : undefined;
    if (!row || !serves(row.address)) return undefined;
    shell.input({ type: 'turn-over' });
    return new Promise<void>(nextTick);
  };
}
