/**
 * Automatic voters at one member, as a pure state machine beside its replica. It finds or founds the
 * quorum. `leader-tracker.ts` follows its leader, `steering.ts` changes the voters, `rivals.ts` chooses between two
 * quorums, `diagnosis.ts` finds a lost majority, `lease-hold.ts` waits out old leases, and `leaving.ts` decides when a
 * leaving member may exit.
 *
 * A quorum always starts with one voter and a snapshot, both when it is founded and when it is
 * recovered. It then grows by joint consensus. Every request and response carries its sender's status:
 *
 *     A                                            B
 *     roll call        ── request: founding ──►    promises++
 *     #begin()         ◄── response: no origin ──
 *                      ── request: origin ──►      the request may be old, so B checks
 *                      ◄── request ──
 *                      ── response: origin ──►     #adopt(), which starts an empty replica
 *     makes B a voter  ◄── request: origin ──      polls the leader from now on
 *
 * Invariants:
 * - `origin` identifies the quorum. Only `#enter()` changes it, and also replaces the replica and forgets the leader.
 * - Another member's quorum is adopted only from a response. A member without a quorum does not adopt one from a
 *   response if it has made a promise to a founder since its request.
 * - Effects run after `handle()` returns. So after a `replace` effect, `options.replica()` is still the old replica,
 *   and `#proceed()` waits for the next input.
 * - Apart from roll calls, at most one request to each member is in flight.
 * - After `hasLeft`, no input has an effect.
 * @source Consul's bootstrap_expect and autopilot; Akka Cluster Bootstrap
 */

import { SKEW_MS, termAt } from '../clock.js';
import type { ReplicaInput } from '../input.js';
import { type Configuration, nameOf, votersOf } from '../log.js';
import type { SavedState } from '../messages.js';
import type { Replica } from '../replica.js';
import { startUpMs, VOTERS_MAX } from './choice.js';
import { LOST, NEVER, SETTLE } from './context.js';
import { Diagnosis } from './diagnosis.js';
import type { PilotEffect, PilotInput, PilotOptions, RequestEffect } from './effects.js';
import { type Found, founding } from './founding.js';
import { LeaderTracker } from './leader-tracker.js';
import { LeaseHold } from './lease-hold.js';
import { tryToLeave } from './leaving.js';
import { PeerStatuses } from './peers.js';
import { Proofs } from './proofs.js';
import { type Recover, type Recovery, recovering } from './recovery.js';
import { Rivals } from './rivals.js';
import { RollCall, type RollCallEffect, type Survey } from './roll-call.js';
import { isLater, type Origin, outranks, type Reply, replicaId, type Status, type View } from './status.js';
import { Steering } from './steering.js';

/** In leases: how long an operator's confirmation holds. Source: guess, many attempts. */
export const CONFIRMED = 5;
/** Source: the most grants that one command of the locks can cause. */
const TOKENS_PER_ENTRY = 1000;
/** Lock tokens count up from a term, which may be ahead of the clock. Source: the most tokens of one second. */
const TOKEN_MARGIN = 1_000_000;

export class Pilot {
  wakeAtMs = NEVER;
  readonly #startMs: number;
  #effects: PilotEffect[] = [];

  origin: Origin | undefined;
  /** The id of the latest quorum that its last voter has ended. It is not adopted again. */
  ended: string | undefined;
  /** Changes when this member gives up a quorum. If it returns there, it has forgotten its votes. */
  boot: string;
  #switches = 0;
  /** The latest end of the log that another member has reported. */
  #view: View | undefined;
  /** A leader raises its term to this, so that its tokens exceed those of a quorum that has stopped. */
  #floor = 0;
  /** A rival joins only a leader. So a leader delays its election until then, or until a member reports the floor. */
  #raiseAtMs = NEVER;
  /** The replica is being replaced by an effect of this input. */
  #isReplacing = false;
  /** A replica that has not started yet. The start is repeated if the application's `restore` throws. */
  #starting: { id: string; saved: SavedState | undefined; atMs: number } | undefined;

  /** The members with a request in flight, except for a roll call. */
  readonly pendingRequests = new Set<string>();
  /** How often this member has told a founder that it knows no quorum. */
  #promises = 0;
  polledAtMs = NEVER;
  #polls: number;
  #lookUpAtMs = NEVER;
  #confirmedUntilMs = NEVER;

  #drains = false;
  #soughtAtMs = NEVER;
  #leavingAtMs: number | undefined;
  hasLeft = false;

  readonly peers: PeerStatuses;
  readonly rollCall: RollCall<Found | Recover>;
  readonly proofs = new Proofs();
  readonly leaderTracker: LeaderTracker;
  readonly #hold: LeaseHold = new LeaseHold(this);
  readonly #diagnosis: Diagnosis = new Diagnosis(this);
  readonly #rivals: Rivals = new Rivals(this);
  readonly #steering: Steering = new Steering(this);

  constructor(
    readonly options: PilotOptions,
    public nowMs: number,
  ) {
    this.rollCall = new RollCall(options.name, options.hasSeeds);
    this.boot = options.boot;
    this.#startMs = nowMs;
    this.peers = new PeerStatuses(options.leaseMs);
    this.leaderTracker = new LeaderTracker(this);
    this.#polls = Math.floor(options.random() * 2 ** 16);
  }

  get leader(): string | undefined {
    return this.leaderTracker.name;
  }

  get problem(): string | undefined {
    return this.#diagnosis.problem;
  }

  get missing(): readonly string[] | undefined {
    return this.#diagnosis.missing;
  }

  get isStartingReplica(): boolean {
    return this.#starting !== undefined;
  }

  /** The names of the voters, as far as this member knows. */
  get voters(): readonly string[] {
    const { voters, next = voters } = this.latestView()?.configuration ?? { voters: [] };
    return next.map(nameOf);
  }

  /** How many voters decide, as far as this member knows. While they change, it is the smaller number. */
  get seats(): number {
    const { voters, next = voters } = this.latestView()?.configuration ?? { voters: [] };
    return Math.min(voters.length, next.length);
  }

  /** Why nothing is granted, including the wait after a recovery. */
  reason(nowMs: number): string | undefined {
    const waits = this.origin && nowMs < this.#hold.untilMs;
    return (
      this.problem ?? (waits ? 'nothing is granted until the leases of the previous voters have expired' : undefined)
    );
  }

  /** Changes whenever the replica has changed in a way that needs a tick. */
  get replicaState(): string {
    const replica = this.options.replica();
    if (!replica) return '';
    const { term, leader, following, committed, log, eligible } = replica;
    return `${term} ${leader?.isReady ?? following?.id} ${Math.min(committed, log.configurationIndex)} ${eligible}`;
  }

  #ownView(): View | undefined {
    const log = this.options.replica()?.log;
    return log?.lastIndex ? { term: log.lastTerm, index: log.lastIndex, configuration: log.configuration } : undefined;
  }

  latestView(): View | undefined {
    const own = this.#ownView();
    return isLater(this.#view, own) ? this.#view : own;
  }

  /** @param request - the request that carries the status; absent for a response. */
  status(nowMs: number, request?: RequestEffect): Status {
    const { isCandidate, name, longestMs, recovers } = this.options;
    const replica = this.options.replica();
    const leaves = this.#leavingAtMs !== undefined;
    const role = leaves || this.#drains ? 'leaving' : 'candidate';
    const { gone } = this.proofs;
    return {
      boot: this.boot,
      role: isCandidate ? role : 'client',
      eligible: replica?.eligible ?? true,
      origin: this.origin,
      ended: this.ended,
      founding: this.rollCall.excludes && (!request || request.pass !== undefined),
      holdMs: Math.max(0, this.#hold.untilMs - nowMs),
      longestMs: this.#hold.longestMs,
      floor: this.#floor,
      term: replica?.term ?? 0,
      leader: replica?.leader ? name : replica?.following && nameOf(replica.following.id),
      own: this.#ownView(),
      view: this.latestView(),
      needs: replica?.leader?.needs,
      ageMs: Math.max(0, Math.floor(nowMs - this.#startMs)),
      grantsMs: longestMs(),
      ...(isCandidate && this.#drains && !leaves && { drains: true }),
      ...(this.missing && { lost: true }),
      ...(recovers && { recovers }),
      ...(gone.length > 0 && { gone }),
    };
  }

  handle(input: PilotInput, nowMs: number): PilotEffect[] {
    if (this.hasLeft) return [];
    this.nowMs = nowMs;
    // A paused process received nothing, which does not mean that the others are down.
    if (nowMs > this.wakeAtMs + this.options.leaseMs && this.problem === undefined) this.leaderTracker.ledAtMs = nowMs;
    this.#effects = [];
    this.#isReplacing = false;
    if (input.type === 'request') this.#requested(input.from, input.status);
    else if (input.type === 'reply') this.#replied(input.request, input.reply);
    else if (input.type === 'surveyed') this.#surveyed(input.pass, input.survey);
    else if (input.type === 'recover') this.#recover(input.recovery, 'an operator has confirmed that they are stopped');
    else if (input.type === 'confirm') this.#confirmedUntilMs = nowMs + CONFIRMED * this.options.leaseMs;
    else if (input.type === 'member-left') this.proofs.left(input.name, this.peers.bootOf(input.name), input.address);
    else if (input.type === 'drain') this.#beginDrain();
    else if (input.type === 'missed-leader') this.#seekVoters();
    else if (input.type === 'leave') this.#beginLeave();
    if (!this.#isReplacing && !this.hasLeft) this.#proceed();
    if (this.#isReplacing) this.wakeAtMs = nowMs;
    if (this.hasLeft) this.wakeAtMs = Number.POSITIVE_INFINITY;
    return this.#effects;
  }

  log(level: 'info' | 'warn' | 'error', text: string): void {
    this.#effects.push({ type: 'log', level, text });
  }

  input(input: ReplicaInput): void {
    this.#effects.push({ type: 'input', input });
  }

  requestStatus(to: string | undefined, pass?: number): void {
    if (to === undefined || to === this.options.name || (pass === undefined && this.pendingRequests.has(to))) return;
    if (pass === undefined) this.pendingRequests.add(to);
    const leaving = this.#leavingAtMs !== undefined;
    this.#effects.push({ type: 'ask', to, atMs: this.nowMs, pass, promises: this.#promises, leaving });
  }

  #run(effects: readonly RollCallEffect<Found | Recover>[]): void {
    for (const effect of effects) {
      if (effect.type === 'ask') this.requestStatus(effect.to, effect.pass);
      else if (effect.type === 'survey') this.#effects.push(effect);
      else if (effect.type === 'recover') this.#recover(effect.recovery, effect.because);
      else {
        this.#begin(undefined, termAt(this.options.wallMs()));
        this.#steering.founders = effect.founders;
        this.#steering.settleUntilMs = this.nowMs + SETTLE * this.options.leaseMs;
        this.log('info', 'this member has founded the quorum');
      }
    }
  }

  #surveyed(pass: number | undefined, survey: Survey): void {
    const { name, tagged, leaseMs } = this.options;
    if (pass === undefined) this.#lookUpAtMs = this.nowMs + leaseMs;
    if ('members' in survey)
      this.proofs.lookedUp(survey, this.leaderTracker.isLed ? [name, ...tagged()] : [], this.nowMs);
    this.#run(this.rollCall.surveyed(pass, survey, this.nowMs));
  }

  #requested(from: string, status: Status): void {
    this.#onStatus(from, status);
    if (status.founding) {
      if (!this.origin) this.#promises++;
      this.rollCall.challenged(from, this.nowMs);
    }
    // A request may be old. Only a response shows that its quorum still exists, or that its process runs.
    if (
      this.#rivals.follows(status, status.leader === from, false) ||
      this.proofs.sharingSocket(status.boot).length > 0
    )
      this.requestStatus(from);
    else if (this.#rivals.follows(status, true, false)) this.requestStatus(status.leader);
  }

  #replied({ to, atMs, pass, promises, leaving }: RequestEffect, reply: Reply): void {
    if (typeof reply !== 'string') {
      this.#onStatus(to, reply);
      this.proofs.ran(reply.boot, atMs);
    }
    if (pass === undefined) this.pendingRequests.delete(to);
    else this.#run(this.rollCall.onResponse(pass, to, reply, this.nowMs));
    if (typeof reply === 'string') {
      if (!this.options.tagged().includes(to)) this.peers.forget(to);
      this.leaderTracker.forget(to);
      return;
    }
    if (reply.origin && this.#rivals.follows(reply, reply.leader === to, pass !== undefined)) {
      // The quorum of a leaving member may end. Only its leader would wait for this member.
      if (!this.origin && reply.role === 'leaving' && reply.leader !== to) this.requestStatus(reply.leader);
      // A founder may rely on what this member has told it since the request was sent.
      else if (this.origin || promises === this.#promises) this.#adopt(reply.origin, reply);
    } else if (this.#rivals.follows(reply, true, false)) this.requestStatus(reply.leader);
    if (!this.origin || reply.origin?.id !== this.origin.id || reply.term < this.leaderTracker.term) {
      this.leaderTracker.forget(to);
      return;
    }
    this.leaderTracker.onResponse(to, reply);
    const replica = this.options.replica();
    if (!leaving || !replica || this.#isReplacing || reply.term < replica.term) return;
    if (reply.needs && !reply.needs.includes(replica.id)) this.exit([]);
  }

  /** Handles the fields that mean the same in requests and responses. */
  #onStatus(from: string, status: Status): void {
    const { origin } = this;
    const isReplica = this.options.isCandidate && status.role !== 'client';
    this.peers.onStatus(from, status, this.nowMs);
    if (origin && status.ended === origin.id) {
      this.end();
      // Locks of that quorum may still be held here.
      this.#hold.restart();
    } else if (origin && status.origin?.id === origin.id) {
      if (status.floor >= this.#floor) this.#raiseAtMs = NEVER;
      this.#floor = Math.max(this.#floor, status.floor);
      if (isLater(status.view, this.#view)) this.#view = status.view;
      this.#hold.onStatus(status, this.leaderTracker.isLed);
      if (status.gone) {
        this.#trackVoters(origin);
        this.proofs.reported(status.gone);
      }
    } else if (origin && status.origin && status.origin.id !== this.ended && isReplica) {
      this.#rivals.met(origin, status.origin, from, status);
      // The other quorum's members may crash before they join this one and report a floor.
      const isAhead = status.term > Math.max(this.#floor, this.leaderTracker.term, origin.since);
      if (!isAhead || this.#rivals.stops(origin, status.origin, status)) return;
      this.#floor = this.#termAbove(status.term + TOKEN_MARGIN);
      this.#raiseAtMs = this.nowMs + this.options.leaseMs / 4;
    }
  }

  /** A term above all tokens of a quorum that has reached `term`. */
  #termAbove(term: number): number {
    return Math.max(term + 1, termAt(this.options.wallMs() + SKEW_MS));
  }

  #trackVoters(origin: Origin): void {
    const known = [this.latestView()?.configuration, this.leaderTracker.isLed ? undefined : this.voterSet(origin)];
    this.proofs.track(
      known.flatMap((one) => (one ? votersOf(one) : [])),
      this.nowMs,
    );
    this.proofs.ran(this.boot, this.nowMs);
  }

  #enter(origin: Origin | undefined, saved?: SavedState): void {
    const { name, isCandidate } = this.options;
    this.origin = origin;
    this.#view = this.#diagnosis.missing = undefined;
    this.#steering.founders = [];
    this.proofs.track([], this.nowMs);
    this.leaderTracker.reset();
    this.polledAtMs = NEVER;
    this.rollCall.abort('the first attempt is in progress', this.nowMs);
    this.#replace(origin && isCandidate ? replicaId(name, this.boot, origin) : undefined, saved);
  }

  #replace(id: string | undefined, saved: SavedState | undefined): void {
    this.#isReplacing = true;
    this.#starting = id === undefined ? undefined : { id, saved, atMs: this.nowMs };
    this.#effects.push({ type: 'replace', id, saved });
  }

  end(): void {
    this.ended = this.origin?.id;
    this.#enter(undefined);
  }

  #adopt(origin: Origin, status: Status): void {
    const { floor, view } = status;
    const { term = 0, index = 0 } = this.latestView() ?? {};
    const highest = Math.max(this.leaderTracker.term, term) + TOKENS_PER_ENTRY * index;
    const isBelow = this.missing !== undefined && highest < origin.since;
    const hadTokens =
      this.options.isCandidate && this.origin !== undefined && floor <= this.leaderTracker.term && !isBelow;
    const isRecovery = this.origin?.root === origin.root && this.origin.generation < origin.generation;
    // The tokens of the quorum that stops must not be above those that follow.
    this.#floor = hadTokens && !isRecovery ? this.#termAbove(this.leaderTracker.term) : floor;
    if (this.origin) this.boot = `${++this.#switches}-${this.options.boot}`;
    this.#enter(origin);
    this.#view = view;
    this.#hold.adopt(status);
  }

  /** Starts a quorum whose only voter is this member, with its log if it has one. */
  #begin(previous: Origin | undefined, term: number): void {
    const { name, snapshot: state } = this.options;
    const boot = this.boot;
    const generation = previous ? previous.generation + 1 : 0;
    const unique = `${name}#${boot}.${term.toString(36)}`;
    const origin = { id: unique, root: previous?.root ?? unique, generation, since: term };
    const id = replicaId(name, boot, origin);
    const configuration = { voters: [id] };
    const log = this.options.replica()?.log;
    // Uncommitted entries stay, because the lost voters may have committed them.
    const start: Pick<SavedState, 'snapshot' | 'entries'> = log?.lastIndex
      ? { snapshot: log.snapshot, entries: [...log.entries, { type: 'voters', term, configuration }] }
      : { snapshot: { index: 1, term, configuration, state: state() }, entries: [] };
    this.#enter(origin, { id, term, ...start });
    // Each of them responds, and then asks for this member's status.
    for (const other of this.options.tagged()) this.requestStatus(other);
  }

  #recover({ origin, term, longestMs }: Recovery, because: string): void {
    const { leaseMs, isCandidate } = this.options;
    if (!isCandidate || this.#leavingAtMs !== undefined || (this.origin && outranks(this.origin, origin))) return;
    this.#begin(origin, this.#termAbove(term));
    // New replicas may have caused the loss, so they do not outvote an established one again.
    if (this.nowMs - this.#startMs >= startUpMs(leaseMs)) this.#steering.threeAtMs = NEVER;
    // A surviving leader may have renewed leases until now. The clock must also reach the new term.
    const holdMs = Math.max(longestMs, SKEW_MS) + 1.25 * leaseMs;
    this.#hold.extend(holdMs);
    const text = `recovering with the state of this member; nothing is granted for ${Math.ceil(holdMs)} ms`;
    this.log('warn', `${text}. The missing voters are gone: ${because}`);
    this.#effects.push({ type: 'recovering', because });
  }

  #beginDrain(): void {
    this.#drains = true;
    this.polledAtMs = NEVER;
  }

  /**
   * A draining member cannot wait for its polls: it has a second to release its locks, and all voters that it knows may
   * have been replaced. They know their successors until they exit, and those are usually the newest replicas.
   */
  #seekVoters(): void {
    const { leaseMs, tagged } = this.options;
    if (!this.#drains || this.nowMs < this.#soughtAtMs + leaseMs / 16) return;
    this.#soughtAtMs = this.nowMs;
    const staying = tagged().filter((name) => !this.peers.isLeaving(name));
    for (const name of [...this.voters, ...staying.slice(-VOTERS_MAX)]) this.requestStatus(name);
  }

  #beginLeave(): void {
    this.#leavingAtMs ??= this.nowMs;
    this.polledAtMs = NEVER;
    this.rollCall.abort('this member is leaving', this.nowMs);
  }

  exit(recipients: readonly string[]): void {
    this.hasLeft = true;
    this.proofs.reported([this.options.replica()?.id ?? '']);
    // A replica that kept responding could still be made a voter.
    this.#effects.push({ type: 'replace' }, { type: 'left', recipients });
  }

  #proceed(): void {
    const { nowMs, origin } = this;
    const { leaseMs, isCandidate } = this.options;
    const replica = this.options.replica();
    const leaves = this.#leavingAtMs !== undefined;
    this.leaderTracker.forgetIfUnlisted();
    if (origin && replica) {
      this.#starting = undefined;
      this.#trackVoters(origin);
      this.#watch(replica, origin);
    } else if (this.#starting) {
      const { id, saved, atMs } = this.#starting;
      if (nowMs >= atMs + leaseMs) this.#replace(id, saved);
    } else if (isCandidate && !leaves && nowMs >= this.#hold.untilMs) {
      const isConfirmed = () => this.nowMs < this.#confirmedUntilMs;
      this.#run(this.rollCall.tick(founding(this.options, isConfirmed), nowMs));
    }
    if (this.#isReplacing) return;
    this.#diagnosis.update();
    if (origin && replica && !leaves && !this.#drains) this.#seekProof(origin);
    if (this.#isReplacing) return;
    if (leaves) tryToLeave(this, replica, nowMs - (this.#leavingAtMs ?? nowMs));
    if (this.hasLeft) return;
    const calmMs = isCandidate ? leaseMs : 2 * leaseMs;
    const everyMs = leaves ? leaseMs / 16 : this.leader === undefined || this.#drains ? leaseMs / 4 : calmMs;
    if (nowMs >= this.polledAtMs + everyMs) this.#poll();
    const deadlines = [this.#hold.untilMs, this.#steering.settleUntilMs, this.#raiseAtMs].filter(
      (atMs) => atMs > nowMs,
    );
    this.wakeAtMs = Math.min(this.polledAtMs + everyMs, ...deadlines);
  }

  #seekProof(origin: Origin): void {
    const { options, nowMs } = this;
    const proofs = this.proofs;
    if (options.autoRecover && options.hasSeeds() && proofs.needsLookup && nowMs >= this.#lookUpAtMs) {
      this.#lookUpAtMs = Number.POSITIVE_INFINITY;
      this.#effects.push({ type: 'survey' });
    }
    if (!this.missing || !options.recovers) return;
    const now = () => this.nowMs;
    const survivor = { origin, proofs, now, missing: () => this.missing ?? [], status: () => this.status(now()) };
    this.#run(this.rollCall.tick(recovering(options, survivor), nowMs));
  }

  /** The voters that the next leader needs: those in the latest log of a member that responds. */
  voterSet(origin: Origin): Configuration {
    const latest = this.peers.latestLog(origin, this.#ownView(), this.nowMs) ?? this.#view;
    return latest?.configuration ?? { voters: [] };
  }

  /** Asks the leader, or else one voter. Also asks one tagged member, which may know another quorum. */
  #poll(): void {
    const turn = this.#polls++;
    const next = (names: readonly string[]) => names[turn % names.length];
    this.polledAtMs = this.nowMs;
    if (this.leader !== undefined) this.requestStatus(this.leader);
    else if (this.origin) {
      const voters = [...new Set([...this.voters, ...votersOf(this.voterSet(this.origin)).map(nameOf)])];
      // All of them are asked before any is reported as missing.
      const isLastCall = !this.problem && this.nowMs - this.leaderTracker.ledAtMs >= (LOST - 1) * this.options.leaseMs;
      for (const name of isLastCall ? voters : [next(voters)]) this.requestStatus(name);
    }
    if (this.options.isCandidate || this.leader === undefined) this.requestStatus(next(this.options.tagged()));
  }

  /** Follows the replica, and steers it while it leads. */
  #watch(replica: Replica, origin: Origin): void {
    const { nowMs } = this;
    const { expect } = this.options;
    const { leader, term, log } = replica;
    this.leaderTracker.observe(replica);
    const hasGrown = leader?.needs && !log.configuration.next && this.voters.length >= Math.min(expect, VOTERS_MAX);
    if (replica.isPaused && nowMs >= this.#hold.untilMs && (hasGrown || nowMs >= this.#steering.settleUntilMs))
      this.input({ type: 'resume' });
    this.#steering.countVoters(leader !== undefined, this.leaderTracker.ledAtMs);
    if (term < this.#floor && (!leader || nowMs >= this.#raiseAtMs)) this.input({ type: 'raise', term: this.#floor });
    if (leader) this.#steering.steer(replica, origin);
  }
}
