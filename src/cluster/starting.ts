/** A member is *starting* until shortly after its join. Only then can a module make it wait before it is ready. */
import type { Member } from './events.js';
import type { Shell } from './shell.js';

/** How long after its join a member is starting. Source: guess, above the time in which a program opens its modules. */
export const STARTING_MS = 5000;

/** Something that a starting member waits for. */
interface StartCondition {
  /** The kind of the module that waits. */
  readonly kind: string;
  /** How long after the join the wait ends, unless it is essential. */
  readonly timeoutMs: number;
  /** Why the member is not ready, or `undefined`. */
  reason(): string | undefined;
  /** Whether data would be lost if the member became ready now. */
  isEssential(): boolean;
  timedOut(reason: string): void;
}

function sinceJoinMs({ options, status }: Shell): number {
  return options.clock.now() - status.joinedMs;
}

export function isStarting(shell: Shell): boolean {
  return sinceJoinMs(shell) < STARTING_MS;
}

/** The names of other servers' stores that are remembered. Source: guess. */
const STORES_MAX = 1000;

/**
 * The response to a comparison of a store that is not open. A leaf that waits for the data would take `null` to mean
 * that there is none, so it gets the empty map for "not yet" while this server may be about to open the store. If another
 * server may save the store, the leaf must wait for that one, because its data outlasts its absence.
 */
export function respondWithoutStore(shell: Shell, comparison: unknown, from: Member): object | null {
  // A gateway replaces the `l` of a leaf that may only read with `ro`.
  const { n, l, ro, v } = Object(comparison);
  shell.notes.storesElsewhere ??= new Set();
  const names = shell.notes.storesElsewhere;
  if (!from.via && !v && typeof n === 'string') names.add(n);
  if (names.size > STORES_MAX) names.delete(names.values().next().value as string);
  if (from.via && l && names.has(n)) return { o: 'elsewhere' };
  const mayOpen = shell.options.keepsStores && (isStarting(shell) || shell.notes.openingStores);
  return from.via && (l ?? ro) && mayOpen && !shell.options.transport.gateways ? {} : null;
}

/** The waits that have not ended. They are stored on the member, which the ESM and CommonJS copies share. */
function conditionsOf(shell: Shell): Set<StartCondition> {
  const slots = shell as unknown as Record<symbol, Set<StartCondition>>;
  const key = Symbol.for('isogossip.startConditions');
  slots[key] ??= new Set();
  return slots[key];
}

/** Whether a store that was opened at the start still keeps the member unready. */
export function isLoadingStores(shell: Shell): boolean {
  return [...conditionsOf(shell)].some(({ kind, reason }) => kind === 'store' && reason() !== undefined);
}

/**
 * Keeps a starting member unready while a condition gives a reason. After the start, a wait can go on but not begin,
 * except an essential one at a member that is not ready anyway.
 * @returns a function that ends the wait.
 */
export function waitAtStart(shell: Shell, condition: StartCondition): () => void {
  if (!isStarting(shell) && (!condition.isEssential() || shell.health().ready)) return () => {};
  let cancel = () => {};
  const end = () => {
    cancel();
    remove();
    conditionsOf(shell).delete(condition);
  };
  const notReady = () => {
    const reason = condition.reason();
    if (reason === undefined && !isStarting(shell)) end();
    return reason === undefined ? [] : [reason];
  };
  const remove = shell.extend({ notReady });
  conditionsOf(shell).add(condition);
  const schedule = (untilMs: number) => {
    const delayMs = Math.ceil(Math.max(0, Math.min(STARTING_MS, untilMs - sinceJoinMs(shell))));
    cancel = shell.options.clock.schedule(delayMs, check);
  };
  const check = () => {
    if (isStarting(shell)) return schedule(STARTING_MS);
    const [reason] = notReady();
    if (reason === undefined) return;
    if (sinceJoinMs(shell) < condition.timeoutMs) return schedule(condition.timeoutMs);
    if (condition.isEssential()) return schedule(Number.POSITIVE_INFINITY);
    end();
    condition.timedOut(reason);
  };
  schedule(STARTING_MS);
  return end;
}
