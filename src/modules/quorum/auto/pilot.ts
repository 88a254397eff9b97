/**
 * Automatic voters at one member, as a pure state machine beside its replica. After each input, `#proceed()` does what
 * is due. The other files of this folder each own one concern, and none of them knows this class.
 *
 * The words of this folder:
 * - *pilot*: this machine, after Consul's autopilot. It finds or founds the quorum, and chooses its voters.
 * - *candidate*: a full member with the tag. It runs a replica, and may be made a voter. Other members are *clients*.
 * - *origin*: identifies one quorum among all that were founded or recovered under a name. Another one is a *rival*.
 * - *boot*: identifies one process of a member. *view*: the end of a log, with the voters at that point.
 * - *survey*: a lookup of the option `join`. *roll call*: asks all members behind it, before founding or recovering.
 * - *ask*: to send a member this one's status, and get that member's in return.
 *
 * A member is in one {@link State} towards the quorum, and in one `Stage` of `leaving.ts`.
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
 * @source Consul's bootstrap_expect and autopilot; Akka Cluster Bootstrap
 */

import { RECOVERY_SKEW_MS, termAt } from '../clock.js';
import type { ReplicaInput } from '../input.js';
import { nameOf, votersOf } from '../log.js';
import type { SavedState } from '../messages.js';
import type { Replica } from '../replica.js';
import { startUpMs } from './choice.js';
import { Diagnosis } from './diagnosis.js';
import type { PilotEffect, PilotInput, PilotOptions, RequestEffect } from './effects.js';
import { type Found, founding } from './founding.js';
import { LeaderTracker } from './leader-tracker.js';
import { LeaseHold } from './lease-hold.js';
import { Departure } from './leaving.js';
import { PeerStatuses } from './peers.js';
import { Polls } from './polls.js';
import { Proofs } from './proofs.js';
import { type Recover, type Recovery, recovering } from './recovery.js';
import { choose, Meetings, stops } from './rivals.js';
import { RollCall, type RollCallEffect, type Survey } from './roll-call.js';
import { isLater, type Origin, outranks, type Reply, replicaId, type Status } from './status.js';
import { Steering } from './steering.js';
import { TermFloor } from './term-floor.js';
import { LOST, NEVER } from './times.js';
import { Views } from './views.js';

/** In leases: how long an operator's confirmation holds. Source: guess, many attempts. */
export const CONFIRMED = 5;

type State =
  /** It knows no quorum. A candidate tries to found one. */
  | { readonly name: 'outside'; readonly origin?: undefined }
  /** Its replica has not started yet. The start is repeated if the application's `restore` throws. */
  | {
      readonly name: 'starting';
      readonly origin: Origin;
      readonly id: string;
      readonly saved: SavedState | undefined;
      readonly atMs: number;
    }
  /** Its replica runs, or it is a client. */
  | { readonly name: 'inside'; readonly origin: Origin };

export class Pilot {
  wakeAtMs = NEVER;
  /** The time of the current input, and its effects. */
  #nowMs: number;
  #effects: PilotEffect[] = [];

  #state: State = { name: 'outside' };
  /** The id of the latest quorum that its last voter has ended. It is not adopted again. */
  #ended: string | undefined;
  /** How often this member has given up a quorum for another. */
  #switches = 0;
  /** How often this member has told a founder that it knows no quorum. */
  #promises = 0;
  /** When the next survey for {@link Proofs} may start. */
  #surveyAtMs = NEVER;
  #confirmedUntilMs = NEVER;

  /** The members with a request in flight, except for a roll call. */
  readonly pendingRequests = new Set<string>();
  readonly peers: PeerStatuses;
  readonly #startMs: number;
  readonly #proofs = new Proofs();
  readonly #meetings = new Meetings();
  readonly #rollCall: RollCall<Found | Recover>;
  readonly #views: Views;
  readonly #leader: LeaderTracker;
  readonly #polls: Polls;
  readonly #hold: LeaseHold;
  readonly #floor: TermFloor;
  readonly #steering: Steering;
  readonly #diagnosis: Diagnosis;
  readonly #departure: Departure;

  constructor(
    private readonly options: PilotOptions,
    nowMs: number,
  ) {
    this.#startMs = this.#nowMs = nowMs;
    this.peers = new PeerStatuses(options.leaseMs);
    this.#rollCall = new RollCall(options.name, options.hasSeeds);
    this.#views = new Views(options, this.peers);
    this.#leader = new LeaderTracker(options, nowMs);
    this.#polls = new Polls(options, this.#views);
    this.#hold = new LeaseHold(options);
    this.#floor = new TermFloor(options);
    this.#steering = new Steering(options, this.peers, this.#proofs, this.#views);
    this.#diagnosis = new Diagnosis(options);
    this.#departure = new Departure(options, this.peers);
  }

  get origin(): Origin | undefined {
    return this.#state.origin;
  }

  get leader(): string | undefined {
    return this.#leader.name;
  }

  get problem(): string | undefined {
    return this.#diagnosis.problem;
  }

  get voters(): readonly string[] {
    return this.#views.voters;
  }

  get seats(): number {
    return this.#views.seats;
  }

  /** Changes when this member gives up a quorum. If it returns there, it has forgotten its votes. */
  get #boot(): string {
    return this.#switches > 0 ? `${this.#switches}-${this.options.boot}` : this.options.boot;
  }

  /** Whether the quorum has lost its majority. */
  get #isLost(): boolean {
    return this.#diagnosis.missing !== undefined;
  }

  /** Whether an effect of this input replaces or stops the replica. */
  get #isReplacing(): boolean {
    return this.#effects.some(({ type }) => type === 'replace');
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

  /** @param request - the request that carries the status; absent for a response. */
  status(nowMs: number, request?: RequestEffect): Status {
    const { isCandidate, name, longestMs, recovers } = this.options;
    const replica = this.options.replica();
    const { stage } = this.#departure;
    const role = stage === 'staying' ? 'candidate' : 'leaving';
    const { gone } = this.#proofs;
    return {
      boot: this.#boot,
      role: isCandidate ? role : 'client',
      eligible: replica?.eligible ?? true,
      origin: this.origin,
      ended: this.#ended,
      founding: this.#rollCall.excludes && (!request || request.pass !== undefined),
      holdMs: Math.max(0, this.#hold.untilMs - nowMs),
      longestMs: this.#hold.longestMs,
      floor: this.#floor.term,
      term: replica?.term ?? 0,
      leader: replica?.leader ? name : replica?.following && nameOf(replica.following.id),
      own: this.#views.own,
      view: this.#views.latest,
      needs: replica?.leader?.needs,
      ageMs: Math.max(0, Math.floor(nowMs - this.#startMs)),
      grantsMs: longestMs(),
      ...(isCandidate && stage === 'draining' && { drains: true }),
      ...(this.#isLost && { lost: true }),
      ...(recovers && { recovers }),
      ...(gone.length > 0 && { gone }),
    };
  }

  handle(input: PilotInput, nowMs: number): PilotEffect[] {
    if (this.#departure.stage === 'left') return [];
    this.#nowMs = nowMs;
    this.#effects = [];
    // A paused process received nothing, which does not mean that the others are down.
    if (nowMs > this.wakeAtMs + this.options.leaseMs && this.problem === undefined) this.#leader.ledAtMs = nowMs;
    this.#take(input);
    if (!this.#isReplacing) this.#proceed();
    this.wakeAtMs = this.#nextWakeMs();
    return this.#effects;
  }

  #take(input: PilotInput): void {
    switch (input.type) {
      case 'request':
        this.#onRequest(input.from, input.status);
        return;
      case 'reply':
        this.#onReply(input.request, input.reply);
        return;
      case 'surveyed':
        this.#onSurvey(input.pass, input.survey);
        return;
      case 'recover':
        this.#recover(input.recovery, 'an operator has confirmed that they are stopped');
        return;
      case 'confirm':
        this.#confirmedUntilMs = this.#nowMs + CONFIRMED * this.options.leaseMs;
        return;
      case 'member-left':
        this.#proofs.left(input.name, this.peers.bootOf(input.name), input.address);
        return;
      case 'missed-leader':
        this.#askAll(this.#departure.search(this.voters, this.#nowMs));
        return;
      case 'drain':
        this.#departure.drain();
        this.#polls.hurry();
        return;
      case 'leave':
        this.#departure.leave(this.#nowMs);
        this.#polls.hurry();
        this.#rollCall.abort('this member is leaving', this.#nowMs);
    }
  }

  // What is due after each input.

  /** Each step that can replace the replica ends this, because the later ones would see the old replica. */
  #proceed(): void {
    const { origin } = this;
    const { stage } = this.#departure;
    const replica = this.options.replica();
    this.#leader.forgetIfUnlisted();
    if (origin && replica) this.#watch(replica, origin);
    else this.#startReplica();
    if (this.#isReplacing) return;
    this.#diagnose();
    if (stage === 'leaving') this.#tryToLeave(replica);
    else if (stage === 'staying' && origin && replica) this.#tryToRecover(origin);
    if (!this.#isReplacing && this.#nowMs >= this.#pollAtMs) this.#poll();
  }

  #nextWakeMs(): number {
    if (this.#departure.stage === 'left') return Number.POSITIVE_INFINITY;
    if (this.#isReplacing) return this.#nowMs;
    const deadlines = [this.#hold.untilMs, this.#steering.settleUntilMs, this.#floor.raiseAtMs];
    return Math.min(this.#pollAtMs, ...deadlines.filter((atMs) => atMs > this.#nowMs));
  }

  /** Follows the running replica, and steers it while it leads. */
  #watch(replica: Replica, origin: Origin): void {
    const nowMs = this.#nowMs;
    this.#state = { name: 'inside', origin };
    this.#trackVoters(origin);
    this.#ask(this.#leader.observe(replica, nowMs));
    if (replica.isPaused && nowMs >= this.#hold.untilMs && this.#steering.hasSettled(replica, nowMs))
      this.#tellReplica({ type: 'resume' });
    this.#steering.countVoters(replica.leader !== undefined, this.#leader.ledAtMs, nowMs);
    if (this.#floor.isDue(replica, nowMs)) this.#tellReplica({ type: 'raise', term: this.#floor.term });
    if (!replica.leader) return;
    const { ask, ids } = this.#steering.steer(replica, origin, this.status(nowMs), this.pendingRequests, nowMs);
    this.#askAll(ask);
    if (ids) this.#tellReplica({ type: 'steer', ids });
  }

  /** No replica runs. Repeats a start that has failed, or else tries to found the quorum. */
  #startReplica(): void {
    const { options } = this;
    const state = this.#state;
    const nowMs = this.#nowMs;
    if (state.name === 'starting') {
      if (nowMs >= state.atMs + options.leaseMs) this.#replace({ ...state, atMs: nowMs });
    } else if (options.isCandidate && !this.#departure.isLeaving && nowMs >= this.#hold.untilMs) {
      const isConfirmed = () => this.#nowMs < this.#confirmedUntilMs;
      this.#onRollCall(this.#rollCall.tick(founding(options, isConfirmed), nowMs));
    }
  }

  #diagnose(): void {
    const { name, leaseMs } = this.options;
    const { origin } = this;
    const nowMs = this.#nowMs;
    const waitedMs = nowMs - this.#leader.ledAtMs;
    if (!origin) this.#log('warn', this.#diagnosis.unfounded(this.#rollCall.problem, waitedMs, nowMs));
    else if (this.#state.name === 'starting' && waitedMs >= leaseMs) this.#diagnosis.cannotStart();
    else {
      const ownId = replicaId(name, this.#boot, origin);
      const missing = waitedMs >= LOST * leaseMs ? this.#views.missing(origin, ownId, nowMs) : undefined;
      this.#log('error', this.#diagnosis.majority(missing, this.#rollCall.problem));
    }
  }

  /** Collects proofs while the quorum works, and starts a roll call once its majority is lost. */
  #tryToRecover(origin: Origin): void {
    const { options } = this;
    const proofs = this.#proofs;
    if (options.autoRecover && options.hasSeeds() && proofs.needsLookup && this.#nowMs >= this.#surveyAtMs) {
      this.#surveyAtMs = Number.POSITIVE_INFINITY;
      this.#effects.push({ type: 'survey' });
    }
    if (!this.#isLost || !options.recovers) return;
    const now = () => this.#nowMs;
    const missing = () => this.#diagnosis.missing ?? [];
    const survivor = { origin, proofs, now, missing, status: () => this.status(now()) };
    this.#onRollCall(this.#rollCall.tick(recovering(options, survivor), now()));
  }

  /** The ways to exit without a leader's consent, which arrives in `#onResponse`. */
  #tryToLeave(replica: Replica | undefined): void {
    const departure = this.#departure;
    const nowMs = this.#nowMs;
    const isLastVoter = replica?.leader?.needs?.length === 1;
    // An empty replica has confirmed nothing, so no leader can have made it a voter.
    if (!replica || replica.fresh) {
      this.#exit(replica && this.leader ? [this.leader] : []);
      return;
    }
    if (isLastVoter && nowMs >= this.#pollAtMs) this.#askAll(departure.successors(nowMs));
    if (isLastVoter && departure.mayEnd(this.#leader.followedAtMs, nowMs)) {
      this.#end();
      this.#exit(this.peers.names);
    } else if (departure.isOverdue(nowMs) || this.problem !== undefined) {
      this.#log('warn', 'this member leaves although no leader has confirmed that the quorum can do without its vote');
      this.#exit(this.voters);
    }
  }

  get #pollAtMs(): number {
    return this.#polls.dueAtMs(this.#departure.stage, this.leader);
  }

  #poll(): void {
    const isLastCall = !this.problem && this.#nowMs - this.#leader.ledAtMs >= (LOST - 1) * this.options.leaseMs;
    this.#askAll(this.#polls.poll(this.origin, this.leader, isLastCall, this.#nowMs));
  }

  #trackVoters(origin: Origin): void {
    const nowMs = this.#nowMs;
    const latest = this.#views.latest?.configuration;
    const electorate = this.#leader.isLed(nowMs) ? [] : votersOf(this.#views.electorate(origin, nowMs));
    this.#proofs.track([...(latest ? votersOf(latest) : []), ...electorate], nowMs);
    this.#proofs.ran(this.#boot, nowMs);
  }

  // What other members say.

  #onRequest(from: string, status: Status): void {
    this.#onStatus(from, status);
    if (status.founding) {
      if (!this.origin) this.#promises++;
      this.#rollCall.challenged(from, this.#nowMs);
    }
    // A request may be old. Only a response shows that its quorum still exists, or that its process runs.
    const choice = this.#choose(from, status, false);
    if (choice === 'join' || this.#proofs.sharingSocket(status.boot).length > 0) this.#ask(from);
    else if (choice === 'ask-leader') this.#ask(status.leader);
  }

  #onReply(request: RequestEffect, reply: Reply): void {
    const { to, atMs, pass } = request;
    if (typeof reply !== 'string') {
      this.#onStatus(to, reply);
      this.#proofs.ran(reply.boot, atMs);
    }
    if (pass === undefined) this.pendingRequests.delete(to);
    else this.#onRollCall(this.#rollCall.onResponse(pass, to, reply, this.#nowMs));
    if (typeof reply === 'string') {
      if (!this.options.tagged().includes(to)) this.peers.forget(to);
      this.#leader.forget(to);
    } else {
      this.#considerJoining(request, reply);
      this.#onResponse(request, reply);
    }
  }

  #considerJoining({ to, pass, promises }: RequestEffect, status: Status): void {
    const choice = this.#choose(to, status, pass !== undefined);
    if (choice === 'stay') return;
    // The quorum of a leaving member may end. Only its leader would wait for this member.
    const mayEnd = !this.origin && status.role === 'leaving' && status.leader !== to;
    // A founder may rely on what this member has told it since the request was sent.
    const hasPromised = !this.origin && promises !== this.#promises;
    if (choice === 'ask-leader' || mayEnd) this.#ask(status.leader);
    else if (!hasPromised) this.#adopt(status.origin as Origin, status);
  }

  /** A response from this member's quorum tells who leads, and whether this member may exit. */
  #onResponse({ to, leaving }: RequestEffect, status: Status): void {
    if (!this.origin || status.origin?.id !== this.origin.id || status.term < this.#leader.term) {
      this.#leader.forget(to);
      return;
    }
    this.#ask(this.#leader.onResponse(to, status, this.#nowMs));
    const replica = this.options.replica();
    if (!leaving || !replica || this.#isReplacing || status.term < replica.term) return;
    if (status.needs && !status.needs.includes(replica.id)) this.#exit([]);
  }

  /** Handles the fields that mean the same in requests and responses. */
  #onStatus(from: string, status: Status): void {
    const { origin } = this;
    this.peers.onStatus(from, status, this.#nowMs);
    if (!origin) return;
    if (status.ended === origin.id) {
      this.#end();
      // Locks of that quorum may still be held here.
      this.#hold.restart(this.#nowMs);
    } else if (status.origin?.id === origin.id) this.#onOwnQuorum(origin, status);
    else if (status.origin && status.origin.id !== this.#ended) this.#onRival(origin, status.origin, from, status);
  }

  #onOwnQuorum(origin: Origin, status: Status): void {
    this.#floor.reported(status.floor);
    if (isLater(status.view, this.#views.reported)) this.#views.reported = status.view;
    this.#hold.onStatus(status, this.#leader.isLed(this.#nowMs), this.#nowMs);
    if (!status.gone) return;
    this.#trackVoters(origin);
    this.#proofs.reported(status.gone);
  }

  #onRival(ours: Origin, theirs: Origin, from: string, status: Status): void {
    if (!this.options.isCandidate || status.role === 'client') return;
    const oursStops = stops(ours, this.#isLost, theirs, status);
    const isLed = oursStops ? this.options.replica()?.leader !== undefined : status.leader === from;
    this.#log('error', this.#meetings.met(ours, theirs, from, oursStops, isLed));
    const isAhead = status.term > Math.max(this.#floor.term, this.#leader.term, ours.since);
    if (isAhead && !oursStops) this.#floor.overtake(status.term, this.#nowMs);
  }

  #choose(from: string, status: Status, isRollCall: boolean) {
    const { origin, leader, options } = this;
    const own = { origin, ended: this.#ended, isCandidate: options.isCandidate, isLost: this.#isLost };
    return choose({ ...own, knowsLeader: leader !== undefined }, from, status, isRollCall);
  }

  #onSurvey(pass: number | undefined, survey: Survey): void {
    const { name, tagged, leaseMs } = this.options;
    const nowMs = this.#nowMs;
    if (pass === undefined) this.#surveyAtMs = nowMs + leaseMs;
    if ('members' in survey) this.#proofs.lookedUp(survey, this.#leader.isLed(nowMs) ? [name, ...tagged()] : [], nowMs);
    this.#onRollCall(this.#rollCall.surveyed(pass, survey, nowMs));
  }

  #onRollCall(effects: readonly RollCallEffect<Found | Recover>[]): void {
    for (const effect of effects) {
      if (effect.type === 'ask') this.#ask(effect.to, effect.pass);
      else if (effect.type === 'survey') this.#effects.push(effect);
      else if (effect.type === 'recover') this.#recover(effect.recovery, effect.because);
      else this.#found(effect.founders);
    }
  }

  // Changes of the state.

  #found(founders: readonly string[]): void {
    this.#begin(undefined, termAt(this.options.wallMs()));
    this.#steering.founded(founders, this.#nowMs);
    this.#log('info', 'this member has founded the quorum');
  }

  #recover({ origin, term, longestMs }: Recovery, because: string): void {
    const { leaseMs, isCandidate } = this.options;
    if (!isCandidate || this.#departure.isLeaving || (this.origin && outranks(this.origin, origin))) return;
    this.#begin(origin, this.#floor.above(term));
    // New replicas may have caused the loss, so they do not outvote an established one again.
    if (this.#nowMs - this.#startMs >= startUpMs(leaseMs)) this.#steering.threeAtMs = NEVER;
    // A surviving leader may have renewed leases until now. The clock must also reach the new term.
    const holdMs = Math.max(longestMs, RECOVERY_SKEW_MS) + 1.25 * leaseMs;
    this.#hold.extend(holdMs, this.#nowMs);
    const text = `recovering with the state of this member; nothing is granted for ${Math.ceil(holdMs)} ms`;
    this.#log('warn', `${text}. The missing voters are gone: ${because}`);
    this.#effects.push({ type: 'recovering', because });
  }

  /** Starts a quorum whose only voter is this member, with its log if it has one. */
  #begin(previous: Origin | undefined, term: number): void {
    const { name, snapshot: state } = this.options;
    const boot = this.#boot;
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
    this.#askAll(this.options.tagged());
  }

  /** Joins the quorum of another member, with an empty replica. */
  #adopt(origin: Origin, status: Status): void {
    const abandoned = { origin: this.origin, term: this.#leader.term, view: this.#views.latest, isLost: this.#isLost };
    this.#floor.adopt(origin, status.floor, abandoned);
    if (this.origin) this.#switches++;
    this.#enter(origin);
    this.#views.reported = status.view;
    this.#hold.adopt(status, this.#nowMs);
  }

  /** The last voter has left. */
  #end(): void {
    this.#ended = this.origin?.id;
    this.#enter(undefined);
  }

  /** Forgets all that belongs to the previous quorum. */
  #enter(origin: Origin | undefined, saved?: SavedState): void {
    const { name, isCandidate } = this.options;
    const atMs = this.#nowMs;
    this.#views.reported = this.#diagnosis.missing = undefined;
    this.#steering.founders = [];
    this.#proofs.track([], atMs);
    this.#leader.reset(atMs);
    this.#polls.hurry();
    this.#rollCall.abort('the first attempt is in progress', atMs);
    if (!origin) this.#replace({ name: 'outside' });
    else if (!isCandidate) this.#replace({ name: 'inside', origin });
    else this.#replace({ name: 'starting', origin, id: replicaId(name, this.#boot, origin), saved, atMs });
  }

  /** Stops the replica, and starts the one of the new state. */
  #replace(state: State): void {
    this.#state = state;
    const start = state.name === 'starting' ? state : undefined;
    this.#effects.push({ type: 'replace', id: start?.id, saved: start?.saved });
  }

  #exit(recipients: readonly string[]): void {
    this.#departure.stage = 'left';
    this.#proofs.reported([this.options.replica()?.id ?? '']);
    // A replica that kept responding could still be made a voter.
    this.#effects.push({ type: 'replace' }, { type: 'left', recipients });
  }

  // Effects.

  #ask(to: string | undefined, pass?: number): void {
    if (to === undefined || to === this.options.name || (pass === undefined && this.pendingRequests.has(to))) return;
    if (pass === undefined) this.pendingRequests.add(to);
    const leaving = this.#departure.isLeaving;
    this.#effects.push({ type: 'ask', to, atMs: this.#nowMs, pass, promises: this.#promises, leaving });
  }

  #askAll(names: readonly (string | undefined)[]): void {
    for (const name of names) this.#ask(name);
  }

  #tellReplica(input: ReplicaInput): void {
    this.#effects.push({ type: 'input', input });
  }

  #log(level: 'info' | 'warn' | 'error', text: string | undefined): void {
    if (text) this.#effects.push({ type: 'log', level, text });
  }
}
