/**
 * The time of a leaf's store: the wall clock plus an offset, which is 0 unless the gateway's time differs too much.
 *
 * The replica is *paused* from its start, and whenever its time differs from the gateway's, until a gateway has
 * confirmed the time. It then does not sync. The writes of a pause, the *drafts*, wait in the leaf's queue, and are
 * withdrawn if their dates prove wrong. So no other replica has those, and `redate.ts` may move them. Drafts are saved
 * with their offset, because the pause may end in a later page.
 */
import { CLOCK_JUMP_MS, type GatewayTime } from '../../cluster/module-host.js';
import type { Entry, EntryData } from './entry.js';
import { unixMsOf } from './hybrid-clock.js';
import type { Drafts, Write } from './machine.js';
import { Redating, type RedatingReplica } from './redate.js';
import { isMark, markOf, memberOf } from './seen.js';
import { TimeQuery } from './time-query.js';

/** Precedes the offset in a mark of drafts. */
const DRAFTS = '@';

interface LeafReplica extends RedatingReplica {
  readonly antiEntropy: { met(members: readonly string[], nowMs: number): void };
  readonly ownWriters: { marks(): EntryData[] };
  unixMs: number;
}

export class LeafClock {
  readonly redating: Redating;
  isPaused = true;
  /** The latest time before the pause, or undefined while the store is loading. */
  #pausedAfter: number | undefined;
  /** By writer. */
  readonly drafts = new Map<string, Drafts>();
  /** Drafts that another page may have re-dated, as long as the storage has not been read again. */
  #unchecked: Drafts[] = [];
  #offsetMs = 0;
  /** The wall clock minus the monotonic clock, at the last input. */
  #epochMs: number | undefined;
  /** The gateway's time minus the wall clock, at the last input. */
  #gatewayLeadMs = 0;
  /** A server whose store agrees with our wall clock, although the gateway's time does not. */
  #agreeing: string | undefined;
  #query: TimeQuery | undefined;
  /** The last server that responded, if its store's time differs from ours. */
  #differing: string | undefined;

  constructor(private readonly replica: LeafReplica) {
    this.redating = new Redating(replica);
  }

  /** What to add to the wall clock. Time continues when that is set back. A jump forward may be a sleep, so it counts. */
  offsetMs(epochMs: number): number {
    const backMs = Math.round((this.#epochMs ?? epochMs) - epochMs);
    const usesWall = !this.isPaused && this.#offsetMs === 0 && this.#isNear(backMs);
    return this.#offsetMs + (backMs > CLOCK_JUMP_MS && !usesWall ? backMs : 0);
  }

  hasJumped(epochMs: number): boolean {
    return Math.abs(epochMs - (this.#epochMs ?? epochMs)) > CLOCK_JUMP_MS;
  }

  /**
   * Starts or ends a pause. Call it before each input, once the store has loaded.
   * @param servers - lists those to ask for their time. Omit it if there is no time to wait.
   * @returns the store's time.
   */
  follow(gateway: GatewayTime, nowMs: number, epochMs: number, servers?: () => string[]): number {
    const { replica } = this;
    this.#followWall(epochMs);
    const wallMs = nowMs + epochMs;
    this.#gatewayLeadMs = Math.round(gateway.epochMs - epochMs);
    const wantedMs = this.#agreeing ? 0 : this.#gatewayLeadMs;
    replica.unixMs = wallMs + this.#offsetMs;
    const isInDoubt = !this.#isNear(wantedMs - this.#offsetMs) || replica.aheadMs(replica.clock.last) > 0;
    this.isPaused ||= isInDoubt || this.drafts.size > 0;
    if (!this.isPaused) return replica.unixMs;
    this.#pausedAfter ??= replica.clock.last;
    const mustAsk = servers && gateway.isConfirmed && !this.#isNear(wantedMs);
    this.#query = mustAsk ? (this.#query ?? new TimeQuery(replica, servers())) : undefined;
    if (gateway.isConfirmed && (!this.#query || this.#query.isDone)) {
      this.#offsetMs = this.#isNear(wantedMs) ? 0 : wantedMs;
      replica.unixMs = wallMs + this.#offsetMs;
      this.#resume(this.#pausedAfter, wantedMs, nowMs);
    } else {
      // The saved data is from a later time than a slow clock shows.
      const behindMs = Math.ceil(unixMsOf(replica.clock.last) - replica.unixMs);
      if (behindMs > Math.min(CLOCK_JUMP_MS, replica.options.clockDriftMaxMs)) this.#offsetMs += behindMs;
    }
    return wallMs + this.#offsetMs;
  }

  #followWall(epochMs: number): void {
    const backMs = this.offsetMs(epochMs) - this.#offsetMs;
    if (this.hasJumped(epochMs)) this.#agreeing = this.#query = undefined;
    this.#epochMs = epochMs;
    this.#offsetMs += backMs;
    if (backMs === 0 || this.drafts.size === 0) return;
    const outdated = this.marks();
    for (const drafts of this.drafts.values()) drafts.offsetMs += backMs;
    this.replica.save(this.marks(), outdated);
  }

  /** Whether queued drafts must not be sent, because they were or may be re-dated. */
  areWrong(drafts: readonly Drafts[], gateway: GatewayTime, epochMs: number): boolean {
    const backMs = this.offsetMs(epochMs) - this.#offsetMs;
    const leadMs = Math.round(gateway.epochMs - epochMs);
    // A sleep leaves the gateway's time behind. If the clock was set forward instead, replicas reject the drafts.
    const wantedMs = gateway.isConfirmed ? leadMs : Math.max(0, leadMs);
    return drafts.some((one) => one.wereMoved ?? !this.#keepsDates(one.offsetMs + backMs, wantedMs));
  }

  /** Whether the wall clock, the time of drafts and the right time all agree. */
  #keepsDates(offsetMs: number, wantedMs: number): boolean {
    return [offsetMs, wantedMs, wantedMs - offsetMs].every((ms) => this.#isNear(ms));
  }

  #resume(pausedAfter: number, wantedMs: number, nowMs: number): void {
    const { replica } = this;
    const marks = this.marks();
    for (const drafts of this.drafts.values()) {
      if (this.#keepsDates(drafts.offsetMs, wantedMs)) drafts.offsetMs = 0;
      drafts.wereMoved = drafts.offsetMs !== this.#offsetMs;
    }
    if (this.#unchecked.splice(0).some((one) => one.wereMoved && !one.settled)) {
      this.#warn('offline writes were re-dated while the storage was unavailable, which may undo later changes');
    }
    const hadFuture = this.redating.problem() !== undefined;
    this.redating.run(this.drafts, this.#offsetMs, pausedAfter);
    if (!hadFuture) this.#warn(this.redating.problem());
    if (marks.length > 0) replica.save(replica.ownWriters.marks(), marks);
    this.drafts.clear();
    this.isPaused = false;
    this.#pausedAfter = this.#query = undefined;
    replica.antiEntropy.met(replica.alive, nowMs);
  }

  /** Call it before a write gets its time. */
  beforeWrite(write: Write): void {
    const { replica } = this;
    const own = this.drafts.get(replica.vectors.writer);
    // The drafts of a writer share one offset and one saved mark.
    if (own && (own.settled || own.offsetMs !== this.#offsetMs)) replica.changeWriter(replica.clock.last);
    const { writer } = replica.vectors;
    if (this.isPaused && !this.drafts.has(writer)) {
      this.drafts.set(writer, { after: this.#pausedAfter ?? 0, offsetMs: this.#offsetMs });
      replica.save(this.marks(), []);
    }
    // An entry from the future may have come within reach.
    const [held] = replica.table.field('register', write.key, '');
    if (held && replica.aheadMs(held.time) <= 0) replica.clock.observe(held.time);
  }

  /** The entries that save which writes are drafts. */
  marks(): EntryData[] {
    return [...this.drafts]
      .filter(([, { settled }]) => !settled)
      .map(([writer, { after, offsetMs }]) => markOf(DRAFTS + offsetMs, writer, after));
  }

  /** Takes a saved mark. @returns whether it is one of {@link marks}. */
  load(mark: EntryData): boolean {
    const text = memberOf(mark);
    const offsetMs = Number(text.slice(DRAFTS.length));
    if (!text.startsWith(DRAFTS) || !Number.isSafeInteger(offsetMs)) return false;
    // Queued messages refer to the known ones.
    if (!this.drafts.has(mark.writer)) this.drafts.set(mark.writer, { after: mark.time, offsetMs });
    return true;
  }

  /** @returns a function to call once the storage has been read again. */
  startReread(): () => void {
    this.#unchecked = [...this.drafts.values()];
    return () => {
      this.#unchecked = [];
    };
  }

  /**
   * Takes over the dates that another page gave to our drafts while this one was cached. It has removed their mark.
   * @returns the saved entries, without those that this page has overwritten since.
   */
  adopt(saved: readonly Entry[]): Entry[] {
    const { table, merge, seen, options } = this.replica;
    const marked = new Set(
      saved.filter((one) => isMark(one) && memberOf(one).startsWith(DRAFTS)).map((one) => one.writer),
    );
    return saved.filter((entry) => {
      const { id, writer, time } = entry;
      const drafts = this.drafts.get(writer);
      if (!drafts || marked.has(writer)) return true;
      drafts.settled ??= new Map();
      if (options.isUnsaved?.(id)) return false;
      drafts.settled.set(id, time);
      const held = table.get(id);
      if (held?.writer === writer && held.time !== time) merge.replace(held, entry);
      if (isMark(entry) && !memberOf(entry)) seen.reset(time, writer);
      return true;
    });
  }

  /** Takes the time of a server's store from its response to a comparison. */
  onResponse(member: string, message: unknown, ref: number): void {
    const time = (message as { k?: unknown[] } | null | undefined)?.k?.[0];
    const hasTime = typeof time === 'number';
    const counts = this.isPaused ? this.#query?.onResponse(ref, hasTime) : this.replica.servers.includes(member);
    if (!counts || !hasTime) return;
    const leadMs = unixMsOf(time) - (this.replica.unixMs - this.#offsetMs);
    if (this.#isNear(leadMs) && !this.#isNear(leadMs - this.#gatewayLeadMs)) this.#agreeing = member;
    else if (!this.#isNear(leadMs) && !this.#doesAnotherAgree(member)) this.#agreeing = undefined;
    if (this.isPaused) return;
    // Its hybrid clock may be ahead of its wall clock by the limit.
    const differs = !this.#isNear((leadMs - this.#gatewayLeadMs) / 2);
    const wasKnown = this.#differing !== undefined;
    if (differs && !this.#agreeing) this.#differing = member;
    else if (!this.#serverProblem() || this.#differing === member) this.#differing = undefined;
    if (!wasKnown) this.#warn(this.#serverProblem());
  }

  #doesAnotherAgree(member: string): boolean {
    return this.replica.alive.some((one) => one === this.#agreeing && one !== member);
  }

  /** What could not be repaired. */
  problems(): (string | undefined)[] {
    return [this.redating.problem(), this.#serverProblem()];
  }

  #serverProblem(): string | undefined {
    if (!this.#differing || !this.replica.alive.includes(this.#differing)) return undefined;
    return `the clock of ${this.#differing} differs from the gateway's time, so writes may not sync; check the servers' clocks`;
  }

  #warn(message: string | undefined): void {
    if (message) this.replica.effects.push({ type: 'warn', message });
  }

  #isNear(differenceMs: number): boolean {
    return Math.abs(differenceMs) <= this.replica.options.clockDriftMaxMs;
  }
}
