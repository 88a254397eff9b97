/** The time that a leaf has from its gateway, for modules that cannot rely on a visitor's clock. */
import type { LeafCore } from '../protocol/leaf/leaf-core.js';
import type { Cluster } from './cluster.js';

/** A wall clock that moves by more than this was set, or the machine has slept. Source: guess, far above jitter. */
export const CLOCK_JUMP_MS = 1000;

export interface GatewayTime {
  /** The gateway's Unix milliseconds at monotonic zero. Before the first connection, the leaf's own. */
  readonly epochMs: number;
  /** The leaf is connected, knows the members, and has not slept since it got this time. */
  readonly isConfirmed: boolean;
}

export function gatewayTimeOf(leaf: Cluster): GatewayTime {
  const core = leaf.shell.core as LeafCore;
  // The core notices a sleep only at its next input.
  const hasJumped = leaf.shell.options.clock.epochMs - core.wall.epochMs > CLOCK_JUMP_MS;
  return { epochMs: core.hlc.epochMs, isConfirmed: core.hasGatewayTime && !core.isNew && !hasJumped };
}

/** Queues a module's message whose dates may prove wrong. It keeps its place among the leaf's other calls. */
export async function sendUnless(
  isWrong: (time: GatewayTime) => boolean,
  leaf: Cluster,
  target: { to: string } | { tag: string },
  messageType: number,
  data: unknown,
): Promise<void> {
  const { shell } = leaf;
  const call = { messageType, payload: shell.encode(data), isWithdrawn: () => isWrong(gatewayTimeOf(leaf)) };
  if ('to' in target) await shell.call((ref) => ({ type: 'send', ...call, ...target, reliable: true, ref }));
  else await shell.broadcast({ type: 'broadcast', ...call, ...target, reliable: false });
}

/** Lets a leaf notice a jump of its wall clock now, and ping its gateway. */
export function confirmGatewayTime(leaf: Cluster): void {
  void leaf.shell.input({ type: 'tick' });
}
