/**
 * Refutes claims that we are suspect or dead, by announcing that we are alive with a higher incarnation.
 *
 * The exception is flap damping. If we are declared dead twice within minutes while our own probes time out, our link
 * is probably flapping. We then announce that we are dead, but keep probing, and return when our local health score
 * is 0. Source: simulation, 12 members; in 10 minutes the others see such a member die 2 times, or 15 times without
 * damping.
 *
 * @source SWIM (2002) §4.2 (refutation). The damping is our addition, for the flip-flop links of Rapid (2018) §7.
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
  readonly updates: { addState(row: MemberRow, by: MemberId): void; retract(): void };
  readonly returns: { refuted(): void };
  readonly suspicion: { restart(): void };
  readonly goRules: { metadataChanged(): void } | undefined;
  readonly leaves: { readonly host: { receive(event: { kind: 'close' }): void } | undefined };
}

/** Two deaths within this time suggest a flapping link. Source: guess, several periods of such a link. */
const FLAP_MS = 300_000;
/**
 * A dead member's return means that a partition has healed. For this many probe intervals, we do not blame our link for
 * our own death. Source: simulation, 150 partitions of 2 to 12 members; 8 members with working links stay dead for half
 * a minute, or 22 without this.
 */
const REUNION = 2;
/**
 * Our link counts as working after this many intervals without a probe timeout. Source: three probes at the worst
 * health score; in a simulation, one false accuser keeps a member dead for 97 % of the time without this.
 */
const RESPONDED = 27;

export class Refutation {
  /** Reports of our death up to this incarnation have already been handled. */
  #died: bigint;
  /** Another death before this time suggests a flapping link. */
  #dampsUntilMs = Number.NEGATIVE_INFINITY;
  #reunitedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly context: RefutationContext) {
    // Ignore the deaths of earlier processes with our id.
    this.#died = context.self.incarnation - 1n;
  }

  /** Called when a dead member is alive again. */
  reunited(): void {
    this.#reunitedMs = this.context.nowMs;
  }

  /** Whether all our recent probes were acknowledged in time. */
  get #isResponded(): boolean {
    const { health, nowMs, timing } = this.context;
    return nowMs >= health.unansweredMs + timing.probeIntervalMs * RESPONDED;
  }

  /**
   * Ends flap damping once our local health is perfect or no native peer is left. Called when health or membership
   * changes.
   */
  recover(): void {
    const { health, members, self } = this.context;
    if (self.state !== 'dead' || (health.score > 0 && members.natives().length > 0)) return;
    this.#dampsUntilMs = this.context.nowMs + FLAP_MS;
    this.#wasDead();
    this.#renew('alive');
    this.context.goRules?.metadataChanged();
  }

  /**
   * We were declared dead. The same fault may have caused our own accusations, so withdraw them and restart our
   * suspicions.
   */
  #wasDead(): void {
    this.context.suspicion.restart();
    this.context.updates.retract();
  }

  #renew(state: MemberState): void {
    const { members, updates, self } = this.context;
    members.renewSelf(state);
    updates.addState(self, self.id);
  }

  #stayDead(): void {
    const { context } = this;
    // Recovering from the worst score takes more consecutive acks than a flapping link delivers.
    context.health.adjust(Number.POSITIVE_INFINITY);
    this.#renew('dead');
    context.goRules?.metadataChanged();
    context.leaves.host?.receive({ kind: 'close' });
    context.emit({ type: 'log', level: 'warn', message: 'our link fails again and again: dead until it works' });
  }

  /** Handles a membership update about ourselves, and refutes it if needed. @param by - the member that sent it. */
  onOpinion({ incarnation, state, address, version = 0n }: Omit<Opinion, 'id'>, by: MemberId): void {
    const { health, hlc, members, updates, nowMs, pausedUntilMs, self, suspicion, timing } = this.context;
    if (self.state === 'leaving') return;
    if (version > self.version) {
      // An earlier process with our id had a clock ahead of ours. Publish our record again with a newer version.
      hlc.observe(version);
      members.updateSelf();
    }
    hlc.observe(incarnation);
    const isNewDeath = state === 'dead' && incarnation > this.#died;
    if (isNewDeath) {
      // Blame our link, unless this process was paused, a partition has just healed, or we consider the sender dead.
      // Source: simulation, 48 partitions of 2 to 12 members; all heal within 1.2 s, but without the last condition one
      // takes 40 s. A member that uses backend/relay.ts is never damped: its link is the backend, and traffic must
      // resume once that is back.
      const wasLink =
        !self.address.startsWith('relay:') &&
        nowMs >= Math.max(pausedUntilMs, this.#reunitedMs + timing.probeIntervalMs * REUNION) &&
        (members.get(by)?.state ?? 'dead') !== 'dead';
      const isFlapping =
        wasLink && nowMs < this.#dampsUntilMs && health.score > 0 && !this.#isResponded && members.natives().length > 0;
      this.#died = hlc.last;
      this.#wasDead();
      if (wasLink) this.#dampsUntilMs = nowMs + FLAP_MS;
      if (isFlapping && self.state !== 'dead') {
        this.#stayDead();
        return;
      }
    }
    if (self.state === 'dead') {
      if (state !== 'dead') updates.addState(self, self.id);
      this.recover();
    } else if (incarnation < self.incarnation && !isNewDeath) {
      // We refuted this earlier, but the sender missed it, so gossip our state again. Source: simulation; when leaves
      // move away from a gateway with a flapping link, 4 of 5 members consider one of them dead without this.
      if (state !== 'alive') updates.addState(self, self.id);
    } else if (incarnation > self.incarnation || state !== 'alive') {
      if (state !== 'alive') {
        this.context.count('refutations');
        health.adjust(1);
        suspicion.restart();
      } else if (address !== undefined && address !== self.address) {
        this.context.drop('idConflicts', `${address} uses this member's id ${self.id}`);
      }
      this.#renew('alive');
      if (state === 'suspect') this.context.returns.refuted();
    }
  }
}
