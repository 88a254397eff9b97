/**
 * One quorum at one member. The member is a voter, or a client that asks the voters. A client follows who leads: it
 * asks one voter, which answers when the leader has changed.
 */

import { End, whenAborted } from '../../base/drive.js';
import { GossipError } from '../../base/errors.js';
import { checkKind, isAllowed, isYes } from '../../base/read-options.js';
import { type ModuleEvents, ModuleHost } from '../../cluster/module-host.js';
import type { Cluster, Member } from '../../index.js';
import type { ProposeOptions, Quorum } from './api.js';
import { type LeaseClock, platformClock } from './clock.js';
import { ASK, type QuorumHost, SAY } from './host.js';
import type { ReplicaOptions } from './input.js';
import { LeaderClient, within } from './leader-client.js';
import { nameOf, votersOf } from './log.js';
import type { Leadership, ReplicatedMachine } from './machine.js';
import { readSavedState } from './messages.js';
import { absentVoters, findMember, isNamed } from './names.js';
import { type AcceptsEach, type QuorumOptions, readQuorumOptions, readVoters } from './options.js';
import {
  isLeaderRequest,
  isVoterAnswer,
  type LeaderRequest,
  type Outcome,
  refusal,
  type VoterAnswer,
  type VoterRequest,
} from './requests.js';
import { type RestartingVoter, untilCounted, untilDispensable } from './rolling-restart.js';
import { readCommand } from './size.js';
import { Voter } from './voter.js';

/**
 * Starts a quorum on this member. Call it on every member that votes, proposes commands or runs
 * queries. `cluster.leave()` closes the quorum gracefully.
 * @throws GossipError `ERR_OPTION`, `ERR_STORAGE` if the saved state is corrupt, and any error from
 *   `storage.load` or `machine.restore`.
 * @example
 * ```ts
 * import { createQuorum } from 'isogossip/quorum';
 *
 * let total = 0;
 * const quorum = await createQuorum<number, number>(cluster, {
 *   name: 'total',
 *   voters: [cluster.address],
 *   machine: {
 *     apply: (by) => (total += by),
 *     snapshot: () => total,
 *     restore: (saved) => {
 *       total = saved as number;
 *     },
 *   },
 * });
 * console.log(await quorum.propose(5)); // 5
 * ```
 */
export async function createQuorum<C, R, Q = never, A = never>(
  cluster: Cluster,
  given: QuorumOptions<C, R, Q, A>,
): Promise<Quorum<C, R, Q, A>> {
  return startQuorum(cluster, given);
}

/** @internal `createQuorum` for modules that share the quorum's host. */
export async function startQuorum<C, R, Q = never, A = never>(
  cluster: Cluster,
  given: QuorumOptions<C, R, Q, A>,
): Promise<Quorum<C, R, Q, A> & { readonly host: QuorumHost }> {
  const options = readQuorumOptions(given as unknown as AnyOptions);
  const value = (await options.storage?.load()) ?? undefined;
  const saved = readSavedState(value);
  // A voter that ignored damaged state would forget its promises.
  if (value !== undefined && !saved)
    throw new GossipError('ERR_STORAGE', 'storage.load returned a value that is not a saved voter state');
  const quorum = new QuorumMember(cluster, options);
  try {
    quorum.start(saved);
  } catch (error) {
    await quorum.close();
    throw error;
  }
  return quorum as unknown as Quorum<C, R, Q, A> & { readonly host: QuorumHost };
}

type AnyOptions = QuorumOptions<unknown, unknown, unknown, unknown>;
type QuorumEvent = 'leadership' | 'applied' | 'restored';

/** The shortest deadline for a request at a voter. Callers have their own, by default 10 s. */
const REQUEST_MS = 60_000;

class QuorumMember implements Quorum<unknown, unknown, unknown, unknown> {
  readonly name: string;
  readonly host: QuorumHost;
  readonly clock: LeaseClock;
  readonly storage: AnyOptions['storage'];
  readonly #leaseMs: number;
  readonly #events: ModuleEvents<Record<QuorumEvent, object>>;
  readonly #closing = new AbortController();
  readonly #end = new End();
  readonly #client: LeaderClient;
  /** Called when the leader has changed. */
  readonly #waiting = new Set<() => void>();
  #voter: Voter | undefined;
  #told: { leadership: Leadership | undefined; untilMs: number } = { leadership: undefined, untilMs: 0 };
  #voters: readonly string[];
  #last: Leadership | undefined;
  /** The latest answer of the option `eligible`, and whether that function is running. */
  #eligible = true;
  #isAsked = false;
  #ready = false;
  #whenReady = Promise.resolve();

  constructor(
    readonly cluster: Cluster,
    private readonly options: AnyOptions,
  ) {
    this.name = options.name;
    this.clock = options.clock ?? platformClock();
    this.storage = options.storage;
    this.#leaseMs = options.leaseMs ?? 2000;
    this.#voters = options.voters;
    this.host = new ModuleHost(cluster, { kind: 'quorum', name: this.name, clock: this.clock });
    this.host.report({
      counters: () => this.#voter?.replica.counters ?? {},
      gauges: () => ({ ...this.#voter?.gauges(), watchersWaiting: this.#waiting.size }),
    });
    this.#events = this.host.events({ leadership: 1, applied: 1, restored: 1 });
    this.#client = new LeaderClient(this, this.#leaseMs, this.#closing.signal);
  }

  start(saved: ReplicaOptions['saved']): void {
    const { host, options } = this;
    host.onMessage(SAY, ({ m }, from) => this.#said(m, from));
    // A request for the next leader waits for two leases.
    const timeoutMs = Math.max(REQUEST_MS, 4 * this.#leaseMs);
    host.onRequest(ASK, timeoutMs, ({ m }, from, signal) => this.#asked(m, from, signal));
    const own = saved ? nameOf(saved.id) : options.voters.find((name) => this.isOurs(name));
    if (own !== undefined) this.#vote(own, saved);
    if (options.watches ?? true) void this.#watch();
    this.#whenReady = this.#getReady();
    host.notReadyUntil(this.#whenReady, 'the other voters have not added this one yet');
    this.#warnOfAbsence();
    host.onLeave(() => this.close(), { concurrent: true });
    if (options.signal) host.onDetach(whenAborted(options.signal, () => void this.close()));
  }

  /**
   * Logs once which voters are missing when there is no leader after a while. A misspelt name would otherwise block
   * everything silently.
   */
  #warnOfAbsence(): void {
    /** In leases. Source: guess, above the time that members which start together need for their first leader. */
    const PATIENCE = 10;
    const cancel = this.clock.schedule(PATIENCE * this.#leaseMs, () => {
      const absent = this.leadership ? '' : absentVoters(this.cluster, this.voters);
      if (absent) this.cluster.logger.warn(`quorum "${this.name}" has no leader${absent}`);
    });
    this.host.onDetach(cancel);
  }

  get ready(): boolean {
    return this.#ready;
  }

  whenReady(): Promise<void> {
    return this.#whenReady;
  }

  async #getReady(): Promise<void> {
    if (!(await untilCounted(this.#replaced)))
      this.host.log('warn', 'the other voters have not added this one yet; reporting it as ready anyway');
    this.#ready = true;
  }

  /** This voter for `rolling-restart.ts`. */
  get #replaced(): RestartingVoter {
    const { clock } = this;
    const quorum = this;
    return {
      leaseMs: this.#leaseMs,
      now: () => clock.now(),
      get joining() {
        return quorum.cluster.status === 'connecting';
      },
      standing: () => this.#voter?.standing ?? 'none',
      get own() {
        return quorum.#voter?.name;
      },
      get voters() {
        return quorum.voters;
      },
      others: () => this.#others(),
      pause: async (ms) => {
        await this.changed(ms, this.host.closed);
        return this.#closing.signal.aborted || this.host.closed.aborted;
      },
    };
  }

  /** Asks all other living voters whether they take part in decisions. */
  #others(): Promise<readonly (VoterAnswer | undefined)[]> {
    const found = this.voters.map((name) => findMember(this.cluster, name));
    const others = found.filter((member) => member !== undefined && member.id !== this.cluster.id) as Member[];
    const ask = { do: 'watch', token: -1 } as const;
    return Promise.all(others.map((other) => this.#ask(other, ask, this.#leaseMs / 2).catch(() => undefined)));
  }

  #vote(name: string, saved?: ReplicaOptions['saved']): Voter {
    const { voters: names, machine, random = Math.random } = this.options;
    const { clock } = this;
    const wallMs = () => clock.now() + clock.epochMs + (clock.aheadMs?.() ?? 0);
    this.#voter = new Voter(this, {
      name,
      names,
      machine: machine as ReplicatedMachine<unknown, unknown, unknown, unknown>,
      leaseMs: this.#leaseMs,
      random,
      wallMs,
      boot: `${Math.floor(wallMs()).toString(36)}${Math.floor(random() * 2 ** 32).toString(36)}`,
      durable: this.storage !== undefined,
      saved,
    });
    this.#voter.start();
    return this.#voter;
  }

  eligible(): boolean {
    // A closing voter leads only to hand over.
    if (this.#end.begun) return false;
    // The function may call `isLeader()`, which calls this again.
    if (this.#isAsked) return this.#eligible;
    this.#isAsked = true;
    try {
      const { eligible } = this.options;
      this.#eligible = !eligible || isYes(eligible());
    } catch (error) {
      this.host.handlerFailed('option eligible', error);
      this.#eligible = false;
    }
    this.#isAsked = false;
    return this.#eligible;
  }

  #welcomes({ do: what, value }: LeaderRequest, from: Member): boolean {
    // A leaf may be anybody's page. It may change the voters only if it is one.
    if (what === 'change') return !from.via || this.voters.includes(from.id);
    const { accepts = {} } = this.options;
    // A program that passes a single function knows only commands. Questions of full members are then still answered.
    const { command, question }: AcceptsEach<unknown, unknown> =
      typeof accepts === 'function' ? { command: accepts, question: from.via ? accepts : undefined } : accepts;
    const check = what === 'propose' ? command : question;
    try {
      if (!check || isAllowed(check(value, from))) return true;
      this.host.count(what === 'propose' ? 'commandsUnwelcome' : 'questionsUnwelcome');
    } catch (error) {
      this.host.handlerFailed('option accepts', error);
    }
    return false;
  }

  get leadership(): Leadership | undefined {
    const nowMs = this.clock.now();
    const replica = this.#voter?.replica;
    if (this.#end.begun) return undefined;
    const own = this.#voter?.leadershipAt(nowMs);
    if (own) return own;
    // This member may have been removed from the voters without being told.
    const { leadership, untilMs } = this.#told;
    return nowMs < untilMs && leadership && leadership.token >= (replica?.term ?? 0) ? leadership : undefined;
  }

  get isClosed(): boolean {
    return this.#end.begun;
  }

  get voters(): readonly string[] {
    const replica = this.#voter?.replica;
    if (!replica || replica.fresh) return this.#voters;
    const { voters, next = voters } = replica.log.configuration;
    return next.map(nameOf);
  }

  isLeader(): boolean {
    return !this.#end.begun && (this.#voter?.leads() ?? false);
  }

  // Called by the voter.

  isOurs(name: string): boolean {
    return isNamed(this.cluster, name);
  }

  handled(): void {
    this.#look();
  }

  ended(): void {
    void this.close();
  }

  forgotten(names: readonly string[]): void {
    this.host.count('votersForgot');
    this.host.log(
      'warn',
      `no leader can be elected, because ${names.join(', ')} lost their saved state and no majority is left. To continue with the state of this voter, ` +
        'stop it, call recoverQuorum(storage) once, and restart it while all other voters are running',
    );
  }

  /** Emits `leadership` when the leader has changed. */
  #look(): void {
    const now = this.leadership;
    const before = this.#last;
    if (now?.leader === before?.leader && now?.token === before?.token) return;
    this.#last = now;
    for (const wake of this.#waiting) wake();
    this.tell('leadership', { now, before });
  }

  on(event: QuorumEvent, handler: (event: never) => unknown): () => void {
    checkKind('handler', handler, 'function');
    // In a microtask, so that a handler never runs in the middle of a voter's turn.
    return this.#events.on(event, (value) => Promise.resolve().then(() => handler(value as never)));
  }

  tell(event: QuorumEvent, value: object): void {
    this.#events.emit(event, value);
  }

  // Called for messages and requests of other members.

  #said(value: unknown, from: Member): void {
    const to = (value as { to?: unknown } | null)?.to;
    const name = typeof to === 'string' ? nameOf(to) : '';
    // A leaf may be anybody's page. Unless it votes, it may only answer a leader.
    if (from.via && !this.#maySay(value, from)) {
      this.host.count('messagesUnwelcome');
      return;
    }
    // A leader wants this member as a voter.
    const voter = this.#voter ?? (this.isOurs(name) ? this.#vote(name) : undefined);
    voter?.said(value, from);
  }

  #maySay(value: unknown, from: Member): boolean {
    const { type } = (value ?? {}) as { type?: unknown };
    if (type === 'here' || type === 'append-reply') return true;
    const configuration = this.#voter?.replica.log.configuration ?? { voters: [] };
    const known = [...this.options.voters, ...this.#voters, ...votersOf(configuration).map(nameOf)];
    return known.includes(from.id);
  }

  async #asked(value: unknown, from: Member, signal: AbortSignal): Promise<VoterAnswer | undefined> {
    const ask = value as Partial<VoterRequest> | null;
    const voter = this.#voter;
    if (!voter || !ask) return undefined;
    // Other closing voters may still ask who takes part.
    if (this.#end.begun) return ask.do === 'watch' ? this.#tells() : undefined;
    if (ask.do === 'watch') {
      if ((this.leadership?.token ?? 0) === ask.token) await this.changed(2 * this.#leaseMs, signal);
      return this.#tells();
    }
    if (!isLeaderRequest(ask)) return undefined;
    return this.#tells(this.#welcomes(ask, from) ? await voter.carryOut(ask) : { refused: 'unwelcome' });
  }

  #tells(outcome?: Outcome): VoterAnswer {
    const { leadership, voters } = this;
    const standing = this.#end.begun ? 'ends' : this.#voter?.standing;
    return {
      outcome,
      leader: leadership?.leader,
      token: leadership?.token ?? 0,
      voters,
      ...(standing && { standing }),
    };
  }

  /** Resolves when the leader has changed, or after a time. */
  changed(ms: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted || this.#closing.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const done = () => {
        cancel();
        this.#waiting.delete(done);
        stop();
        resolve();
      };
      const cancel = this.clock.schedule(ms, done);
      this.#waiting.add(done);
      const stop = whenAborted(signal, done);
    });
  }

  /** Asks one voter at a time who leads, while no leader contacts this member. A voter that answers is asked again. */
  async #watch(): Promise<void> {
    const { signal } = this.#closing;
    for (let at = 0; !signal.aborted; ) {
      const { voters } = this;
      const follows = this.#voter?.leadershipAt(this.clock.now()) !== undefined;
      const target = follows ? undefined : findMember(this.cluster, voters[at % voters.length] as string);
      let told: VoterAnswer | undefined;
      let pauseMs = this.#leaseMs / 4;
      if (target && target.id !== this.cluster.id) {
        const { token = 0 } = this.leadership ?? {};
        told = await this.#ask(target, { do: 'watch', token }, 4 * this.#leaseMs).catch((error) => {
          const { code } = error as GossipError;
          // A gateway expels a leaf that repeats requests which it may not send.
          if (code === 'ERR_REFUSED') pauseMs = 10 * this.#leaseMs;
          return undefined;
        });
      }
      const heard = told && this.#hear(told);
      this.#look();
      if (heard) continue;
      at++;
      await this.changed(follows ? 4 * this.#leaseMs : pauseMs, signal);
    }
  }

  /** @returns whether to ask the same voter again. */
  #hear({ leader, token, voters }: VoterAnswer): boolean {
    this.#voters = voters;
    const known = this.#told.leadership;
    // This member knows best whether it leads itself.
    if (leader === undefined || leader === this.#voter?.name || token < (known?.token ?? 0)) return false;
    const leadership = known?.token === token ? known : { leader, token, mine: false };
    this.#told = { leadership, untilMs: this.clock.now() + 4 * this.#leaseMs };
    // This member may know a higher term. The voter would then answer at once, again and again.
    return this.leadership?.token === token;
  }

  async #ask(
    target: Member,
    ask: VoterRequest,
    timeoutMs: number,
    signal = this.#closing.signal,
  ): Promise<VoterAnswer | undefined> {
    const told = await this.cluster.request(target, ASK, { q: this.name, m: ask }, { timeoutMs, signal });
    return isVoterAnswer(told) ? told : undefined;
  }

  // Called by the application.

  async propose(command: unknown, options: ProposeOptions = {}): Promise<unknown> {
    const read = readCommand(command);
    if ('refused' in read) throw refusal(read);
    return this.#client.send({ do: 'propose', value: read.command }, options);
  }

  query(question: unknown, options: ProposeOptions = {}): Promise<unknown> {
    return this.#client.send({ do: 'query', value: question }, { ...options, idempotent: true });
  }

  async changeVoters(voters: readonly string[], options: ProposeOptions = {}): Promise<void> {
    await this.#client.send({ do: 'change', value: readVoters(voters) }, options);
  }

  async bring(
    name: string,
    ask: LeaderRequest,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<VoterAnswer | undefined> {
    const voter = this.#voter;
    const signals = signal ? [signal, this.#closing.signal] : [this.#closing.signal];
    if (voter?.name === name) return this.#tells(await within(voter.carryOut(ask), timeoutMs, this.clock, signals));
    const target = findMember(this.cluster, name);
    if (!target || target.id === this.cluster.id) return undefined;
    return within(this.#ask(target, ask, timeoutMs, signal), timeoutMs, this.clock, signals);
  }

  async resign(): Promise<void> {
    const voter = this.#voter;
    const leader = voter?.replica.leader;
    if (!leader || !voter.resign()) return;
    // A slow disk may delay the end of the leadership.
    const untilMs = this.clock.now() + this.#leaseMs;
    const { closed } = this.host;
    while (
      voter.replica.leader === leader &&
      this.clock.now() < untilMs &&
      !this.#closing.signal.aborted &&
      !closed.aborted
    )
      await this.changed(this.#leaseMs / 8, closed);
  }

  stats(): Record<string, number> {
    const replica = this.#voter?.replica;
    return { ...this.host.stats(), ...(replica && { term: replica.term, committed: replica.committed }) };
  }

  close(): Promise<void> {
    return this.#end.begin(async () => {
      // A closed cluster sends nothing.
      if (!this.host.closed.aborted) {
        const leader = this.#voter?.replica.leader;
        await this.resign();
        if (!(await untilDispensable(this.#replaced)))
          this.host.log(
            'warn',
            'this voter is closing before the others can reach a majority without it; restart voters one at a time',
          );
        // Meanwhile this voter may have been elected, because the leader closed as well or another voter was added.
        if (this.#voter?.replica.leader !== leader) await this.resign();
      }
      this.#voter?.stop();
      this.host.detach();
      this.#closing.abort();
      for (const wake of this.#waiting) wake();
      this.#look();
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
