/**
 * Hides a member from the application until its metadata has arrived. The member is in the table at once, so the
 * protocol probes it, relays for it and sends to it as usual. Only the effects that would show it wait, in their order:
 * its events, messages, requests and gaps. Full members fetch the metadata (fetches.ts), and leaves get it from their
 * gateway.
 */

import type { MemberId } from '../../base/member-id.js';
import type { Effect } from '../effect.js';
import type { KnownMember } from './row.js';

/**
 * The wait takes 3 s, in steps, so that a pause of this process uses up only one. Source: guess; several slow round
 * trips, and well below the default timeout of a request that waits meanwhile.
 */
export const WAIT_STEPS = 6;
export const STEP_MS = 500;
/** Above this many waiting bytes in all, a sender appears at once. Source: as the shell's backlog. */
const BYTES_MAX = 16 * 1024 * 1024;
/** The size charged for a message beside its payload. Source: guess. */
const MESSAGE_BYTES = 256;

interface Arrival {
  /** What the application sees meanwhile of a member that comes back. */
  readonly former: KnownMember | undefined;
  effects: Effect[];
  /** The size of the messages and requests among the effects. */
  bytes: number;
  readonly listeners: (() => void)[];
}

export class Arrivals {
  /** Called when a hidden member has sent a message or request to this one alone. */
  onContact: ((id: MemberId) => void) | undefined;
  /** Increases when a member is hidden or appears. */
  edits = 0;
  readonly #hidden = new Map<MemberId, Arrival>();
  #bytes = 0;
  #bytesMax = BYTES_MAX;

  constructor(
    private readonly context: { schedule(delayMs: number, run: () => void): unknown; emit(effect: Effect): void },
  ) {}

  /** The members that are hidden now. */
  ids(): Iterable<MemberId> {
    return this.#hidden.keys();
  }

  /** A row as the application may see it. */
  visible(row: KnownMember): KnownMember | undefined {
    const arrival = this.#hidden.get(row.id);
    return arrival ? arrival.former : row;
  }

  /** The rows of a table as the application may see them. */
  *allVisible(rows: Iterable<KnownMember>): Generator<KnownMember> {
    for (const row of rows) {
      const visible = this.visible(row);
      if (visible) yield visible;
    }
  }

  /** Starts the wait for a member. Call it before the member's change is emitted. */
  hide(id: MemberId, former?: KnownMember): void {
    if (this.#hidden.has(id)) return;
    const arrival: Arrival = { former, effects: [], bytes: 0, listeners: [] };
    this.#hidden.set(id, arrival);
    this.edits++;
    const countDown = (steps: number) => {
      if (this.#hidden.get(id) !== arrival) return;
      if (steps === 0) this.show(id);
      else this.context.schedule(STEP_MS, () => countDown(steps - 1));
    };
    countDown(WAIT_STEPS);
  }

  /** Ends the wait for a member, if there is one, and emits what has waited. */
  show(id: MemberId): void {
    const arrival = this.#hidden.get(id);
    if (!arrival) return;
    this.#hidden.delete(id);
    this.edits++;
    this.#bytes -= arrival.bytes;
    for (const effect of arrival.effects) this.context.emit(effect);
    for (const listener of arrival.listeners) listener();
  }

  /** Lets no message or request wait any more, because this member is about to leave. */
  showSenders(): void {
    this.#bytesMax = 0;
    for (const [id, { bytes }] of this.#hidden) if (bytes > 0) this.show(id);
  }

  /** Calls a function once the members that are hidden now have appeared. */
  afterAll(run: () => void): void {
    let open = this.#hidden.size;
    if (open === 0) run();
    for (const { listeners } of open > 0 ? this.#hidden.values() : []) listeners.push(() => --open === 0 && run());
  }

  /** Takes an effect if it is about a hidden member. @returns false if the caller must emit it. */
  takes(effect: Effect): boolean {
    const id = this.#hidden.size > 0 && subjectOf(effect);
    const arrival = id && this.#hidden.get(id);
    if (!arrival) return false;
    arrival.effects.push(effect);
    if (effect.type === 'message' || effect.type === 'incoming-request') {
      const bytes = MESSAGE_BYTES + effect.payload.length;
      arrival.bytes += bytes;
      this.#bytes += bytes;
      if (this.#bytes > this.#bytesMax) this.show(id);
      else if (effect.type !== 'message' || effect.direct) this.onContact?.(id);
    }
    return true;
  }

  /** Removes the waiting messages and requests. @returns them. */
  discard(): Effect[] {
    this.#bytes = 0;
    return [...this.#hidden.values()].flatMap((arrival) => {
      const { effects } = arrival;
      arrival.effects = effects.filter((effect) => !('payload' in effect));
      arrival.bytes = 0;
      return effects.filter((effect) => 'payload' in effect);
    });
  }
}

/** The member that an effect shows to the application. */
function subjectOf(effect: Effect): MemberId | undefined {
  if (effect.type === 'change') return effect.change.row.id;
  if (effect.type === 'missed') return effect.origin;
  return effect.type === 'message' || effect.type === 'incoming-request' ? effect.from : undefined;
}
