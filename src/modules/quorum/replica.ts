/**
 * A Raft replica as a pure state machine: inputs and times in, effects out. This file is the follower and the
 * candidate, and `leader.ts` is the leader. A replica's id is its name, `#` and a random part. A replica that has lost
 * its state gets a new id. The others then treat it as a new voter, which replaces the old one, because it has also
 * forgotten its votes.
 * @source Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm (2014); Ongaro's thesis, 3.10,
 *   4.2.3, 6.4, 9.6
 */
import type { CounterOf } from '../metrics.js';
import { termAt } from './clock.js';
import type { Refusal, ReplicaEffect, ReplicaInput, ReplicaOptions } from './input.js';
import { Leader } from './leader.js';
import { type Configuration, type Entry, isQuorum, Log, nameOf, votersOf } from './log.js';
import type { Leadership } from './machine.js';
import type { QuorumMessage, SavedState, Unsigned } from './messages.js';

/**
 * After a message from the leader, a voter promises not to vote for another candidate for this many leases. Source:
 * clock rates may be off by 10% each way: 1.1 / 0.9, rounded up.
 */
const ELECTION_PER_LEASE = 1.25;
/** The time in a reply that must not extend a lease: before all clocks. */
const NEVER_MS = -1e100;
/** The log is compacted after this many applied entries. Source: guess; they fit in a small message. */
const LOG_MAX = 64;

/**
 * The role of a voter in decisions. `counts`: it takes part. `new`: it knows of no decision yet. `awaited`: the others
 * have decided something, and are about to add it. `none`: it does not vote.
 */
export type Standing = 'counts' | 'new' | 'awaited' | 'none';

/** The state of a candidate. */
interface Candidacy {
  /** A pre-vote: asks who would vote for it. */
  pre: boolean;
  /** It wants to start a new quorum, for which all must vote. */
  anew: boolean;
  requested: ReadonlySet<string>;
  /** By name: the ids of the replicas that voted for it. */
  votes: Map<string, string>;
  /** By name: the wall clocks of those that answered. */
  wallsMs: Map<string, number>;
}

export class Replica {
  id: string;
  term = 0;
  log: Log;
  votedFor: string | undefined;
  committed: number;
  applied: number;
  nowMs: number;
  eligible = true;
  /** As a leader it replicates and changes voters, but takes no commands and holds no lease. */
  isPaused: boolean;
  leader: Leader | undefined;
  /** The leader of this term, and whether it is ready. */
  following: { id: string; leads: boolean } | undefined;
  readonly counters: Partial<Record<CounterOf<'quorum'>, number>> = {};
  readonly electionMs: number;
  /**
   * The latest heartbeat of this term: when it was sent, by the leader's clock, and how many newer ones have come in a
   * row since the last election timeout.
   */
  #latest = { sentAtMs: Number.NEGATIVE_INFINITY, count: 0 };
  /** Until then this replica votes for nobody but its leader. */
  #promisedUntilMs: number;
  /** The lease of the latest leader that it has followed. */
  #leadersLeaseMs: number | undefined;
  #electionAtMs: number;
  #candidacy: Candidacy | undefined;
  #dirty = false;
  /** This replica stands for election only in terms above this. */
  #termFloor = 0;
  /** `recoverQuorum` allows this replica to start a new quorum with its saved state. */
  #recovers: boolean;
  /** The voters that the latest `forgotten` effect named. */
  #forgotten = '';
  #effects: ReplicaEffect[] = [];

  constructor(
    readonly options: ReplicaOptions,
    nowMs: number,
  ) {
    const { saved, name, boot, leaseMs } = options;
    this.nowMs = nowMs;
    this.id = saved?.id ?? `${name}#${boot}`;
    this.log = new Log(saved?.snapshot, [...(saved?.entries ?? [])]);
    this.term = saved?.term ?? 0;
    this.votedFor = saved?.votedFor;
    this.#recovers = saved?.recovers ?? false;
    this.committed = this.applied = this.log.snapshot.index;
    // The snapshot with which a quorum is founded was just taken from this machine.
    const isFounding = options.automatic && this.log.entries.length === 0;
    if (this.applied > 0 && !isFounding) options.machine.restore(this.log.snapshot.state);
    this.electionMs = leaseMs * ELECTION_PER_LEASE;
    // Before the restart, this replica may have promised a leader not to vote.
    const isRestart = saved && !options.automatic;
    this.#leadersLeaseMs = saved?.leaseMs;
    this.#promisedUntilMs = isRestart ? nowMs + this.#promiseMs : Number.NEGATIVE_INFINITY;
    this.#electionAtMs = nowMs;
    this.isPaused = options.automatic ?? false;
    if (isRestart) this.#waitForElection();
  }

  /** How long a promise lasts. During a rollout, the leader's lease may be longer than ours. */
  get #promiseMs(): number {
    return Math.max(this.electionMs, (this.#leadersLeaseMs ?? 0) * ELECTION_PER_LEASE);
  }

  /** This member's name among the voters. */
  get name(): string {
    return nameOf(this.id);
  }

  /** The log is empty: this replica knows of no decision. */
  get fresh(): boolean {
    return this.log.lastIndex === 0;
  }

  /** When the next tick is needed. */
  get wakeAtMs(): number {
    return this.leader ? this.leader.wakeAtMs : this.#electionAtMs;
  }

  /** The leader and its token, as far as this replica knows at a time. */
  leadershipAt(nowMs: number): Leadership | undefined {
    if (this.leader?.leads && nowMs < this.leader.leaseUntilMs)
      return { leader: this.name, token: this.term, mine: true };
    if (!this.following?.leads || nowMs >= this.#promisedUntilMs) return undefined;
    return { leader: nameOf(this.following.id), token: this.term, mine: false };
  }

  /** Whether this replica certainly leads at a time, which may be later than that of the last input. */
  leads(nowMs: number): boolean {
    return this.leader?.isSure === true && this.leadershipAt(nowMs)?.mine === true;
  }

  /** Takes one input. @returns the effects. */
  handle(input: ReplicaInput, nowMs: number): ReplicaEffect[] {
    this.nowMs = nowMs;
    // After a sleep, the lease may have run out. This comes before everything else.
    if (this.leader && nowMs >= this.leader.leaseUntilMs) this.follow(this.term, 'leasesLost');
    switch (input.type) {
      case 'message':
        this.#onMessage(input.message);
        break;
      case 'propose':
        if (this.leader && !this.isPaused) this.leader.propose(input.command, input.ref);
        else this.settle(input.ref, 'not-leader');
        break;
      case 'change-voters':
        if (this.leader) this.leader.change(input.names, input.ref);
        else this.settle(input.ref, 'not-leader');
        break;
      case 'steer':
        this.leader?.steer(input.ids);
        break;
      case 'resume':
        this.isPaused = false;
        this.leader?.announce();
        break;
      case 'raise':
        this.#termFloor = input.term;
        if (!this.leader || input.term <= this.term) break;
        this.follow(input.term);
        this.#stand({ forced: true });
        break;
      case 'resign':
        this.leader?.resign();
        break;
      case 'slept':
        if (this.leader) this.count('leasesSlept');
        this.leader?.doubt();
        break;
      case 'eligible':
        // A leader that may no longer lead must not lead again in this term: its token has ended for others.
        if (this.leader?.leads && !input.eligible && !input.forGood) this.leader.resign();
        this.eligible = input.eligible;
        break;
      case 'called':
        this.#takeName(input.name);
    }
    if (this.leader) this.leader.tick();
    else if (nowMs >= this.#electionAtMs) this.#timeOut();
    if (this.#dirty && this.options.durable) this.#effects.unshift({ type: 'save', state: this.#state() });
    this.#dirty = false;
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  #state(): SavedState {
    const { id, term, votedFor, log } = this;
    const state = { id, term, votedFor, snapshot: log.snapshot, entries: [...log.entries] };
    const leaseMs = this.#leadersLeaseMs;
    return { ...state, ...(leaseMs && { leaseMs }), ...(this.#recovers && { recovers: true }) };
  }

  count(name: CounterOf<'quorum'>): void {
    this.counters[name] = (this.counters[name] ?? 0) + 1;
  }

  send(message: Unsigned): void {
    this.#effects.push({ type: 'send', message: { from: this.id, ...message } });
  }

  settle(ref: number, refused?: Refusal, result?: unknown): void {
    this.#effects.push(refused ? { type: 'settled', ref, refused } : { type: 'settled', ref, result });
  }

  #waitForElection(): void {
    // A replica that is ineligible or does not vote lets the others become candidates first.
    const timeoutFactor = this.eligible && this.votes ? 1 : 3;
    // A candidate votes for itself, so it must wait until its promise has expired.
    const fromMs = Math.max(this.nowMs, this.#promisedUntilMs - this.electionMs);
    this.#electionAtMs = fromMs + this.electionMs * (timeoutFactor + this.options.random());
  }

  /** Becomes a follower. The term may be the present one or a later one. */
  follow(term: number, why?: CounterOf<'quorum'>): void {
    if (why) this.count(why);
    if (term > this.term) {
      this.term = term;
      this.votedFor = undefined;
      this.#latest = { sentAtMs: Number.NEGATIVE_INFINITY, count: 0 };
      this.#dirty = true;
    }
    if (this.leader || this.#candidacy) this.#waitForElection();
    this.leader?.end();
    this.leader = undefined;
    this.#candidacy = undefined;
    this.following = undefined;
  }

  /**
   * Takes another name, unless the voters know this replica by its present one. It keeps its state, so the random part
   * of its id stays.
   */
  #takeName(name: string): void {
    const counted = this.options.names.includes(this.name) || votersOf(this.log.configuration).includes(this.id);
    if (counted || this.leader) return;
    this.follow(this.term);
    this.id = name + this.id.slice(this.name.length);
    this.#dirty = true;
  }

  /** Handles an election timeout. */
  #timeOut(): void {
    this.following = undefined;
    this.#latest.count = 0;
    if (this.votes || !this.fresh) this.#stand({ pre: true });
    else this.#waitForElection();
  }

  /** Whether this replica votes, as far as it knows. */
  get votes(): boolean {
    return this.fresh ? this.options.names.includes(this.name) : votersOf(this.log.configuration).includes(this.id);
  }

  /** The role of this replica, by the set of voters that it knows. */
  get standing(): Standing {
    const { log, name, id, committed } = this;
    if (this.fresh) return this.options.names.includes(name) ? 'new' : 'none';
    const { voters, next = voters, all } = log.configuration;
    if (!votersOf(log.configuration).some((other) => nameOf(other) === name)) return 'none';
    const isIn = voters.includes(id) && next.includes(id) && !all;
    // Without disks, a voter that restarts forgets the set of voters. So the set must be committed before this one
    // counts.
    return isIn && (this.options.durable || committed >= log.configurationIndex) ? 'counts' : 'awaited';
  }

  /**
   * Whether this replica may start a new quorum if all voters agree: when it has no state, when no voter has a disk, or
   * after `recoverQuorum`.
   */
  get #mayBegin(): boolean {
    return !this.options.automatic && (this.fresh || !this.options.durable || this.#recovers);
  }

  #onMessage(message: QuorumMessage): void {
    const { type, to, from } = message;
    const forName = nameOf(to) === this.name && from !== this.id;
    if (type === 'who' && forName) this.send({ type: 'here', to: from });
    // A vote is also asked of a replica that has lost its state and has a new id.
    const forUs = to === this.id || (type === 'vote' && forName);
    if (!forUs || from === this.id) {
      if (type !== 'who') this.count('messagesForOthers');
      return;
    }
    switch (type) {
      case 'here':
        this.leader?.met(from);
        return;
      case 'vote':
        this.#onVote(message);
        return;
      case 'vote-reply':
        this.#onVoteReply(message);
        return;
      case 'append':
        this.#onAppend(message);
        return;
      case 'append-reply':
        this.leader?.onReply(message);
        return;
      case 'timeout-now':
        if (message.term === this.term && !this.leader && !this.fresh) this.#stand({ forced: true });
    }
  }

  /** Starts an election. @param newQuorumMs - the median of the voters' wall clocks, to start a new quorum. */
  #stand({ pre = false, forced = false, newQuorumMs = Number.NaN }): void {
    const { names } = this.options;
    const wallMs = this.options.wallMs();
    const anew = !Number.isNaN(newQuorumMs);
    if (pre) this.#lookForForgotten();
    this.#waitForElection();
    this.following = undefined;
    let term = this.term + 1;
    if (!pre) {
      term = Math.max(term, this.#termFloor + 1);
      // Higher than all tokens of a quorum whose state was lost.
      if (anew) term = Math.max(term, termAt(newQuorumMs));
      this.term = term;
      this.votedFor = this.id;
      this.#dirty = true;
    }
    this.count(pre ? 'preVotes' : 'candidacies');
    const { lastIndex, lastTerm } = this.log;
    const known = votersOf(this.log.configuration);
    const others = this.#mayBegin ? names.filter((name) => !known.some((id) => nameOf(id) === name)) : [];
    const all = [...known, ...others.map((name) => `${name}#`)];
    const requested = new Set([this.name, ...all.map(nameOf)]);
    this.#candidacy = { pre, anew, requested, votes: new Map(), wallsMs: new Map() };
    for (const to of all) {
      if (nameOf(to) !== this.name) {
        this.send({ type: 'vote', to, term, lastIndex, lastTerm, pre, forced, anew, names, wallMs });
      }
    }
    this.#onVoteReply({ type: 'vote-reply', from: this.id, to: this.id, term, pre, granted: true, wallMs });
  }

  /**
   * Finds voters that have answered with a new id, because they have lost their disk. When these are a majority, no
   * leader can be elected.
   */
  #lookForForgotten(): void {
    const { configuration } = this.log;
    const votes = this.#candidacy?.votes;
    if (!votes || this.#mayBegin || this.options.automatic) return;
    const hasForgotten = (id: string) => (votes.get(nameOf(id)) ?? id) !== id;
    const names = votersOf(configuration).filter(hasForgotten).map(nameOf);
    if (isQuorum(configuration, (id) => !hasForgotten(id)) || listOf(names) === this.#forgotten) return;
    this.#forgotten = listOf(names);
    this.#effects.push({ type: 'forgotten', names });
  }

  #onVote(message: QuorumMessage & { type: 'vote' }): void {
    const { from, term, lastIndex, lastTerm, pre, forced, anew, names } = message;
    const { log } = this;
    const wallMs = this.options.wallMs();
    // This replica has promised its leader not to vote.
    if (!forced && (this.leader || this.nowMs < this.#promisedUntilMs)) {
      this.count('votesRefused');
      return;
    }
    if ((anew || this.fresh) && listOf(names) !== listOf(this.options.names)) {
      this.count('votersDiffer');
      return;
    }
    const complete = lastTerm > log.lastTerm || (lastTerm === log.lastTerm && lastIndex >= log.lastIndex);
    if (pre) {
      const granted = term > this.term && complete;
      this.send({ type: 'vote-reply', to: from, term: granted ? term : this.term, pre, granted, wallMs });
      return;
    }
    if (term > this.term) this.follow(term);
    const granted = term === this.term && complete && (this.votedFor ?? from) === from;
    if (granted) {
      this.votedFor = from;
      this.#dirty = true;
      this.#waitForElection();
    }
    this.send({ type: 'vote-reply', to: from, term: this.term, pre, granted });
  }

  #onVoteReply({ from, term, pre, granted, wallMs }: QuorumMessage & { type: 'vote-reply' }): void {
    const candidacy = this.#candidacy;
    // Only voters that were asked may raise the term.
    if (!candidacy?.requested.has(nameOf(from))) return;
    if (!granted && term > this.term) this.follow(term);
    if (!granted || candidacy.pre !== pre || term !== this.term + (pre ? 1 : 0)) return;
    const { votes, anew } = candidacy;
    votes.set(nameOf(from), from);
    // Only the voters of the option, so that every candidate takes the median of the same clocks.
    const isListed = this.options.names.includes(nameOf(from));
    if (wallMs !== undefined && isListed) candidacy.wallsMs.set(nameOf(from), wallMs);
    const elected = isQuorum(this.log.configuration, (id) => votes.get(nameOf(id)) === id);
    const beginning = elected ? undefined : this.#beginning(votes);
    if (!elected && !(beginning && (pre || anew))) return;
    if (pre) {
      // The median, so that no single wrong clock decides. A later candidate finds a later time.
      const walls = [...candidacy.wallsMs.values()].sort((a, b) => a - b);
      this.#stand(elected ? {} : { newQuorumMs: walls[Math.floor(walls.length / 2)] ?? this.options.wallMs() });
      return;
    }
    this.#candidacy = undefined;
    this.count(elected ? 'elections' : 'beginnings');
    this.#recovers = false;
    this.leader = new Leader(this);
    this.leader.begin(beginning);
  }

  /**
   * Returns the first configuration of a new quorum that starts from this replica's state. Every listed and every known
   * voter must have voted for it, so none of them has newer state. State held only by others is lost. Nothing is
   * committed until all of them have accepted this entry.
   */
  #beginning(votes: ReadonlyMap<string, string>): Configuration | undefined {
    if (!this.#mayBegin) return undefined;
    const { voters, next = voters } = this.log.configuration;
    const { names } = this.options;
    const idsOf = (some: readonly string[]) => [...new Set(some.map((name) => votes.get(name) ?? ''))];
    // After `recoverQuorum`, the option names the replacements of voters that are gone.
    const isListed = this.fresh || this.#recovers;
    const all = idsOf(this.#recovers ? names : [...names, ...votersOf(this.log.configuration).map(nameOf)]);
    return all.includes('') ? undefined : { voters: idsOf(isListed ? names : next.map(nameOf)), all };
  }

  #onAppend(message: QuorumMessage & { type: 'append' }): void {
    const { from, term, previousIndex, previousTerm, entries, snapshot } = message;
    const reply = (match: number, sentAtMs = message.sentAtMs) => {
      const { lastIndex } = this.log;
      this.send({
        type: 'append-reply',
        to: from,
        term: this.term,
        sentAtMs,
        match,
        lastIndex,
        eligible: this.eligible,
      });
    };
    if (term < this.term) {
      // The sender may become the leader of our term later. This reply must not extend that lease.
      reply(-1, NEVER_MS);
      return;
    }
    if (this.leader && term === this.term) {
      this.count('leadersTwice');
      return;
    }
    const installs = snapshot && snapshot.index > this.committed;
    if (installs) {
      try {
        this.options.machine.restore(snapshot.state);
      } catch (error) {
        this.count('snapshotsMalformed');
        this.#effects.push({ type: 'failed', what: 'restore', error });
        return;
      }
    }
    if (term > this.term) this.follow(term);
    this.#follow(message);
    if (installs) {
      this.log.install(snapshot);
      this.committed = this.applied = snapshot.index;
      this.#effects.push({ type: 'restored' });
      this.#dirty = true;
    }
    const merged = this.log.merge(previousIndex, previousTerm, entries, this.committed);
    if (merged === undefined) {
      reply(-1);
      return;
    }
    if (merged) this.#dirty = true;
    const match = previousIndex + entries.length;
    this.commit(Math.min(message.commit, match));
    reply(match);
  }

  /** A heartbeat of the leader extends the promise. A delayed one does not: a later one has already done so. */
  #follow({ from, leads, sentAtMs, leaseMs }: QuorumMessage & { type: 'append' }): void {
    /** This many consecutive newer heartbeats (two leases) prove that the leader is alive. Source: guess. */
    const LIVES = 8;
    if (sentAtMs < this.#latest.sentAtMs) return;
    if (this.#candidacy) this.follow(this.term);
    this.following = { id: from, leads };
    if (sentAtMs === this.#latest.sentAtMs) return;
    this.#latest = { sentAtMs, count: this.#latest.count + 1 };
    if (leaseMs !== this.#leadersLeaseMs) this.#dirty = true;
    this.#leadersLeaseMs = leaseMs;
    this.#promisedUntilMs = this.nowMs + this.#promiseMs;
    this.#waitForElection();
    if (!this.#recovers || this.#latest.count < LIVES) return;
    this.#recovers = false;
    this.#dirty = true;
  }

  append(entry: Entry): number {
    this.#dirty = true;
    return this.log.append(entry);
  }

  /** Applies all entries up to the commit index. */
  commit(index: number): void {
    const { machine } = this.options;
    if (index > this.committed) this.committed = index;
    while (this.applied < this.committed) {
      const at = ++this.applied;
      const entry = this.log.entry(at) as Entry;
      if (entry.type !== 'command') continue;
      const { term, command } = entry;
      try {
        const result = machine.apply(command, { index: at, term });
        this.#effects.push({ type: 'applied', command, result, index: at, term });
        this.leader?.applied(at, result);
      } catch (error) {
        // It throws at every voter alike, so that is the result of the command.
        this.#effects.push({ type: 'failed', what: 'apply', error });
        this.leader?.applied(at, undefined, 'failed');
      }
    }
    if (this.applied - this.log.snapshot.index < LOG_MAX) return;
    try {
      this.log.compact(this.applied, machine.snapshot());
      this.#dirty = true;
    } catch (error) {
      // The log keeps its length. The next command tries again.
      this.#effects.push({ type: 'failed', what: 'snapshot', error });
    }
  }
}

function listOf(names: readonly string[]): string {
  return [...names].sort().join(' ');
}
