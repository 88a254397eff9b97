/**
 * Refutes what others say of us, with an incarnation that outranks theirs.
 *
 * Flap damping is the exception. A member that is declared dead again within minutes, while others do not answer it, has a link that comes
 * and goes. It does not refute: it stays dead until its local health is perfect. Source: simulation, 12 members; in 10 minutes others see
 * such a member die 2 times, and 15 times without this rule.
 *
 * @source SWIM (2002) §4.2 (refutation); the damping is ours, for Rapid's (2018) §7 flip-flop links.
 */

import type { MemberId } from '../../base/member-id.js';
import type { MemberState } from '../../wire/packet.js';
import type { Context, MemberLookup } from '../context.js';
import type { Members, Opinion } from '../membership/members.js';
import type { MemberRow } from '../membership/row.js';
import type { LocalHealth } from './local-health.js';

interface RefutationContext extends Context {
  readonly hlc: { readonly last: bigint; observe(time: bigint): void };
  readonly health: LocalHealth;
  readonly members: MemberLookup & Pick<Members, 'renewSelf' | 'updateSelf'>;
  readonly news: { addState(row: MemberRow, by: MemberId): void; retract(): void };
  readonly suspicion: { restart(): void };
  readonly goRules: { metadataChanged(): void } | undefined;
  /** At a gateway, the rules of its leaves. */
  readonly leaves: { readonly host: { receive(event: { kind: 'close' }): void } | undefined };
}

/** For so long a death is remembered. Source: guess, several times what a link takes that fails again and again. */
const FLAP_MS = 300_000;
/**
 * When a member is back from the dead, a partition has ended: for so many probe intervals, deaths say nothing about our link. Source:
 * simulation, 150 partitions of 2 to 12 members: 8 members whose link works stay dead for half a minute, and 22 without this.
 */
const REUNION = 2;
/**
 * A link that has brought all answers for so many intervals works. Source: the slowest turn, three times; in a simulation one false accuser keeps a
 * member dead for 97 % of the time without this.
 */
const ANSWERED = 27;

export class Refutation {
  /** No incarnation after this one was declared dead. */
  #died: bigint;
  /** To be declared dead once more until then shows a link that comes and goes. */
  #dampsUntilMs = Number.NEGATIVE_INFINITY;
  #reunitedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly context: RefutationContext) {
    // What a former life of ours died of says nothing about this one.
    this.#died = context.self.incarnation - 1n;
  }

  /** A member is back from the dead. */
  reunited(): void {
    this.#reunitedMs = this.context.nowMs;
  }

  /** All members that we asked lately have answered. */
  get #isAnswered(): boolean {
    const { health, nowMs, timing } = this.context;
    return nowMs >= health.unansweredMs + timing.probeIntervalMs * ANSWERED;
  }

  /** Our local health or the membership has changed: we are alive again when our link works, or when nobody is there to say otherwise. */
  recover(): void {
    const { health, members, self } = this.context;
    if (self.state !== 'dead' || (health.score > 0 && members.natives().length > 0)) return;
    this.#dampsUntilMs = this.context.nowMs + FLAP_MS;
    this.#wasDead();
    this.#renew('alive');
    this.context.goRules?.metadataChanged();
  }

  /** Others held us dead. Our suspicions and accusations may come from the same fault. */
  #wasDead(): void {
    this.context.suspicion.restart();
    this.context.news.retract();
  }

  #renew(state: MemberState): void {
    const { members, news, self } = this.context;
    members.renewSelf(state);
    news.addState(self, self.id);
  }

  #stayDead(): void {
    const { context } = this;
    // From the worst score on it takes more answers in a row than a link gives that comes and goes.
    context.health.adjust(Number.POSITIVE_INFINITY);
    this.#renew('dead');
    context.goRules?.metadataChanged();
    context.leaves.host?.receive({ kind: 'close' });
    context.emit({ type: 'log', level: 'warn', message: 'our link fails again and again: dead until it works' });
  }

  /** Takes an opinion about us. @param by - who told us. */
  answer({ incarnation, state, address, version = 0n }: Omit<Opinion, 'id'>, by: MemberId): void {
    const { health, hlc, members, news, nowMs, pausedUntilMs, self, suspicion, timing } = this.context;
    if (self.state === 'leaving') return;
    if (version > self.version) {
      // A former life of ours had a clock ahead of this one: what we say of ourselves now must be newer.
      hlc.observe(version);
      members.updateSelf();
    }
    hlc.observe(incarnation);
    const isNewDeath = state === 'dead' && incarnation > this.#died;
    if (isNewDeath) {
      // It was our link, unless our process stood still, a partition has ended, or a member says it that is dead for us. Source: simulation, 48
      // partitions of 2 to 12 members; all are whole after 1.2 s, and without the last condition one is after 40 s.
      const wasLink =
        nowMs >= Math.max(pausedUntilMs, this.#reunitedMs + timing.probeIntervalMs * REUNION) &&
        (members.get(by)?.state ?? 'dead') !== 'dead';
      const isFlapping =
        wasLink && nowMs < this.#dampsUntilMs && health.score > 0 && !this.#isAnswered && members.natives().length > 0;
      this.#died = hlc.last;
      this.#wasDead();
      if (wasLink) this.#dampsUntilMs = nowMs + FLAP_MS;
      if (isFlapping && self.state !== 'dead') {
        this.#stayDead();
        return;
      }
    }
    if (self.state === 'dead') {
      if (state !== 'dead') news.addState(self, self.id);
      this.recover();
    } else if (incarnation < self.incarnation && !isNewDeath) {
      // Answered long ago, and somebody has not heard it. Source: simulation; where a gateway's link comes and goes, its leaves go to another, and
      // without this 4 of 5 members hold one of them dead.
      if (state !== 'alive') news.addState(self, self.id);
    } else if (incarnation > self.incarnation || state !== 'alive') {
      if (state !== 'alive') {
        this.context.count('refutations');
        health.adjust(1);
        suspicion.restart();
      } else if (address !== undefined && address !== self.address) {
        this.context.drop('idConflicts', `${address} uses this member's id ${self.id}`);
      }
      this.#renew('alive');
    }
  }
}
