/**
 * The Raft leader for one term. It replicates the log, commits entries that a majority holds, changes the voters and
 * hands over leadership. Its lease counts from the send time of the latest message that a majority acknowledged.
 */
import type { CounterOf } from '../metrics.js';
import type { Refusal, ReplicaOptions } from './input.js';
import {
  type Configuration,
  type Entry,
  isQuorum,
  type Log,
  nameOf,
  quorumValue,
  type Snapshot,
  votersOf,
} from './log.js';
import type { QuorumMessage, Unsigned } from './messages.js';
import { fitting } from './size.js';

interface LeadingReplica {
  readonly options: ReplicaOptions;
  readonly id: string;
  readonly term: number;
  readonly log: Log;
  readonly committed: number;
  readonly nowMs: number;
  readonly electionMs: number;
  readonly eligible: boolean;
  readonly isPaused: boolean;
  append(entry: Entry): number;
  commit(index: number): void;
  send(message: Unsigned): void;
  settle(ref: number, refused?: Refusal, result?: unknown): void;
  count(name: CounterOf<'quorum'>): void;
  /** Becomes a follower in this term, which ends the leadership. */
  follow(term: number, why?: CounterOf<'quorum'>): void;
}

/** The state of another replica, as the leader knows it. */
interface Progress {
  /** The last index up to which its log equals ours. */
  match: number;
  next: number;
  /** The send time, by our clock, of the latest message that it acknowledged. */
  ackedAtMs: number;
  /** The send times of unacknowledged messages, oldest first. */
  readonly sentAtMs: number[];
  /** The latest message is still unacknowledged. */
  awaitsAck: boolean;
  eligible: boolean;
}

/**
 * A change of voters. First the new voters catch up. Then both sets must agree to every decision, and in the end the
 * new set decides alone.
 */
interface Change {
  names: readonly string[];
  /** The request that asked for it. `undefined`: this leader replaces a voter that has lost its state. */
  ref: number | undefined;
  sinceMs: number;
  untilMs: number;
}

/** Commands that may wait to be committed. Source: guess. */
const PENDING_MAX = 256;
/**
 * A log with this many entries takes no more commands: its machine fails to make snapshots. Source: half the entries
 * that are accepted from the storage.
 */
const LOG_FULL = 512;
/** Entries in one message. Source: all that may wait, because each message waits for a disk. */
const ENTRIES_MAX = PENDING_MAX;
/** How many unacknowledged messages are tracked per voter. Source: guess, the messages of 16 leases. */
const WORDS_MAX = 64;

export class Leader {
  leaseUntilMs: number;
  /** When a possible sleep was last detected. Replies to earlier messages do not extend the lease. */
  #doubtedAtMs = Number.NEGATIVE_INFINITY;
  /** False after a possible sleep, until a majority replies. If none does, the leadership ends. */
  isSure = true;
  #heartbeatAtMs: number;
  readonly #progress = new Map<string, Progress>();
  /**
   * The index of this term's first entry. Once that is committed, the leader knows all earlier commits. In a new quorum
   * it is the entry after which a majority suffices, and the leader is not announced until then.
   */
  #start = Number.POSITIVE_INFINITY;
  /** By index: the request that waits for the entry. */
  readonly #pending = new Map<number, number>();
  #change: Change | undefined;
  /**
   * By name: the ids of replicas that are to become voters. They are new members of the set, or voters that have lost
   * their state.
   */
  readonly #newcomers = new Map<string, string>();
  /** Removed voters that are still being notified of their removal, each with a deadline. */
  readonly #dismissed = new Map<string, number>();
  /** Set during a handover: the deadline for finding a voter with a complete log. */
  #leavingUntilMs: number | undefined;
  /**
   * A random fraction of a clock tick that is added to `sentAtMs`. Replies echo `sentAtMs`, and this distinguishes them
   * from replies in an earlier term in which the clock had the same value.
   */
  readonly #mark: number;
  readonly #sinceMs: number;

  constructor(private readonly replica: LeadingReplica) {
    this.#mark = replica.options.random() / 1024;
    this.leaseUntilMs = replica.nowMs + replica.options.leaseMs;
    this.#heartbeatAtMs = this.#sinceMs = replica.nowMs;
  }

  /** @param initial - the voters of a new quorum; absent for a leader that continues an existing one. */
  begin(initial?: Configuration): void {
    const { replica } = this;
    const { term } = replica;
    this.#start = replica.append(initial ? { type: 'voters', term, configuration: initial } : { type: 'start', term });
    this.#advance();
  }

  /** Suspends the lease until a majority replies, because the host may have slept or the wall clock was set. */
  doubt(): void {
    const { nowMs, options } = this.replica;
    this.isSure = false;
    this.#doubtedAtMs = nowMs;
    this.leaseUntilMs = nowMs + options.leaseMs / 2;
    // A message from before the sleep may have the same time.
    this.#heartbeatAtMs = nowMs + 1;
  }

  /** Everything that was committed before this term is known here. */
  get isReady(): boolean {
    return this.replica.committed >= this.#start;
  }

  /** Whether this leader is ready and may lead. The lease is checked elsewhere. */
  get leads(): boolean {
    return this.isReady && this.replica.eligible && !this.replica.isPaused && this.#leavingUntilMs === undefined;
  }

  /** Whether it has stopped leading in order to hand over. */
  get handsOver(): boolean {
    return this.#leavingUntilMs !== undefined || !this.replica.eligible;
  }

  /** The voters and those about to become voters. `undefined` while a change is not committed. */
  get needs(): readonly string[] | undefined {
    const { committed, log } = this.replica;
    if (!this.isReady || committed < log.configurationIndex) return undefined;
    return [...votersOf(this.#configuration), ...this.#newcomers.values()];
  }

  /** Whether a replica has responded within a time. A leader assumes so during its first lease. */
  isResponsive(id: string, ms: number): boolean {
    return this.replica.nowMs - this.#sinceMs < this.replica.options.leaseMs || this.receivedWithin(id, ms);
  }

  /** Sends the next heartbeat at once. */
  announce(): void {
    this.#heartbeatAtMs = this.replica.nowMs;
  }

  get wakeAtMs(): number {
    return Math.min(this.#heartbeatAtMs, this.leaseUntilMs, this.#leavingUntilMs ?? Number.POSITIVE_INFINITY);
  }

  get #configuration(): Configuration {
    return this.replica.log.configuration;
  }

  /** The voters are not being changed. */
  get #isPlain(): boolean {
    return !this.#configuration.next && !this.#configuration.all;
  }

  propose(command: unknown, ref: number): void {
    const { replica } = this;
    if (this.#leavingUntilMs !== undefined) {
      replica.settle(ref, 'not-leader');
      return;
    }
    if (this.#pending.size >= PENDING_MAX || replica.log.entries.length >= LOG_FULL) {
      replica.settle(ref, 'overloaded');
      return;
    }
    this.#pending.set(replica.append({ type: 'command', term: replica.term, command }), ref);
    this.#advance();
  }

  /** An entry was applied. @param refused - the machine threw. */
  applied(index: number, result: unknown, refused?: 'failed'): void {
    const ref = this.#pending.get(index);
    this.#pending.delete(index);
    if (ref !== undefined) this.replica.settle(ref, refused, result);
  }

  /** The leadership is over. Uncommitted commands may still be applied by the next leader. */
  end(): void {
    for (const ref of this.#pending.values()) this.replica.settle(ref, 'lost');
    this.#endChange('lost');
  }

  resign(): void {
    this.#leavingUntilMs ??= this.replica.nowMs + this.replica.options.leaseMs / 2;
  }

  change(names: readonly string[], ref: number): void {
    const { names: first, durable } = this.replica.options;
    // Without disks, the first voters may start a new quorum together when all of them have lost their state. That is
    // safe only if nobody else votes.
    if (!durable && names.some((name) => !first.includes(name))) {
      this.replica.settle(ref, 'strangers');
      return;
    }
    if (this.#change || !this.#isPlain) {
      this.replica.settle(ref, 'busy');
      return;
    }
    this.#startChange(names, ref);
  }

  steer(ids: readonly string[]): void {
    const { voters, next = voters } = this.#configuration;
    const before = this.#change;
    this.#endChange('lost');
    if (ids.length === next.length && ids.every((id) => next.includes(id))) return;
    for (const id of ids) if (!next.includes(id)) this.#newcomers.set(nameOf(id), id);
    const names = ids.map(nameOf);
    // On a slow link, a change that always began again would never get its acknowledgements.
    const isRepeated = before?.names.length === names.length && names.every((name) => before.names.includes(name));
    this.#startChange(names, undefined, isRepeated ? before.sinceMs : undefined);
    this.#advance();
  }

  #startChange(names: readonly string[], ref?: number, sinceMs = this.replica.nowMs): void {
    const { nowMs, electionMs } = this.replica;
    this.#change = { names, ref, sinceMs, untilMs: nowMs + 2 * electionMs };
    this.#heartbeatAtMs = nowMs;
  }

  #endChange(refused?: 'lost' | 'unreachable'): void {
    if (this.#change?.ref !== undefined) this.replica.settle(this.#change.ref, refused);
    this.#change = undefined;
    this.#newcomers.clear();
  }

  /** Handles a reply to `who`. A voter's name with a new id means that it has restarted and lost its state. */
  met(id: string): void {
    const name = nameOf(id);
    const known = votersOf(this.#configuration);
    const former = known.find((other) => nameOf(other) === name);
    if (!this.#isPlain || known.includes(id) || this.#newcomers.get(name) === id) return;
    if (!former && !this.#change?.names.includes(name)) return;
    // Two processes use this name, or a message from the former one was still in flight.
    if (former && this.receivedWithin(former, this.replica.electionMs)) {
      this.replica.count('namesTwice');
      return;
    }
    this.#newcomers.set(name, id);
    if (!this.#change) this.#startChange(known.map(nameOf));
  }

  /** Whether a replica has really responded to this leader within a time. */
  receivedWithin(id: string, ms: number): boolean {
    return id === this.replica.id || this.replica.nowMs - this.#of(id).ackedAtMs < ms;
  }

  /** Does everything that is due. */
  tick(): void {
    const { replica } = this;
    const { nowMs } = replica;
    if (nowMs >= this.#heartbeatAtMs) {
      this.#heartbeatAtMs = nowMs + replica.options.leaseMs / 4;
      if (this.#change && this.#isPlain && nowMs >= this.#change.untilMs) this.#endChange('unreachable');
      for (const id of this.#others()) this.#append(id);
      if (!replica.options.automatic) this.#lookForVoters();
      this.#renew();
    }
    if (this.#leavingUntilMs !== undefined || (this.isReady && !replica.eligible)) this.#handOver();
  }

  /** Asks for the present ids of voters that are silent, and of new ones. */
  #lookForVoters(): void {
    const { replica } = this;
    const known = votersOf(this.#configuration);
    const silent = known.filter((id) => !this.receivedWithin(id, replica.electionMs)).map(nameOf);
    const wanted = this.#change?.names.filter((name) => !known.some((id) => nameOf(id) === name)) ?? [];
    for (const name of new Set([...silent, ...wanted])) {
      if (!this.#newcomers.has(name)) replica.send({ type: 'who', to: `${name}#` });
    }
  }

  /** All replicas that get messages. Forgets the others. */
  #others(): string[] {
    const { log, nowMs } = this.replica;
    for (const [id, untilMs] of this.#dismissed) {
      if (nowMs >= untilMs || this.#of(id).match >= log.configurationIndex) this.#dismissed.delete(id);
    }
    const ids = new Set([...votersOf(this.#configuration), ...this.#newcomers.values(), ...this.#dismissed.keys()]);
    ids.delete(this.replica.id);
    for (const known of this.#progress.keys()) if (!ids.has(known)) this.#progress.delete(known);
    return [...ids];
  }

  #of(id: string): Progress {
    let progress = this.#progress.get(id);
    if (!progress) {
      const never = Number.NEGATIVE_INFINITY;
      const next = this.replica.log.lastIndex + 1;
      progress = { match: 0, next, ackedAtMs: never, sentAtMs: [], awaitsAck: false, eligible: false };
      this.#progress.set(id, progress);
    }
    return progress;
  }

  #append(to: string): void {
    const { log, term, nowMs, committed } = this.replica;
    const progress = this.#of(to);
    progress.awaitsAck = true;
    if (progress.sentAtMs.at(-1) !== nowMs) progress.sentAtMs.push(nowMs);
    if (progress.sentAtMs.length > WORDS_MAX) progress.sentAtMs.shift();
    let snapshot: Snapshot | undefined;
    let previousIndex = progress.next - 1;
    if (previousIndex < log.snapshot.index) {
      ({ snapshot } = log);
      previousIndex = snapshot.index;
    }
    this.replica.send({
      type: 'append',
      to,
      term,
      sentAtMs: nowMs + this.#mark,
      previousIndex,
      previousTerm: log.termAt(previousIndex) as number,
      // A snapshot may fill a whole frame.
      entries: snapshot ? [] : fitting(log.from(previousIndex + 1, ENTRIES_MAX)),
      commit: committed,
      leads: this.leads,
      leaseMs: this.replica.options.leaseMs,
      ...(snapshot && { snapshot }),
    });
  }

  onReply({ from, term, sentAtMs, match, lastIndex, eligible }: QuorumMessage & { type: 'append-reply' }): void {
    const { log } = this.replica;
    const progress = this.#progress.get(from);
    // A higher term ends ours, even in a stale reply.
    if (progress && term > this.replica.term) {
      this.replica.follow(term, 'termsOverheard');
      return;
    }
    const word = progress?.sentAtMs.findIndex((atMs) => atMs + this.#mark === sentAtMs) ?? -1;
    if (!progress || term < this.replica.term || word < 0 || match > log.lastIndex) {
      this.replica.count('repliesNobodyAskedFor');
      return;
    }
    // This reply also covers all earlier messages.
    progress.sentAtMs.splice(0, word);
    progress.eligible = eligible;
    progress.ackedAtMs = progress.sentAtMs[0] as number;
    const responded = progress.sentAtMs.length === 1;
    if (match >= 0) {
      if (responded) progress.awaitsAck = false;
      progress.match = Math.max(progress.match, match);
      progress.next = progress.match + 1;
    } else {
      const next = Math.max(progress.match + 1, Math.min(progress.next - 1, lastIndex + 1));
      // If a follower rejects entries that it must have, retry with the next heartbeat to avoid a busy loop.
      if (responded) progress.awaitsAck = next === progress.next;
      progress.next = next;
    }
    this.#renew();
    this.#advance();
  }

  /**
   * Extends the lease to `leaseMs` after the send time of the latest message that a majority acknowledged. A voter that
   * acknowledges a message votes for no other candidate for longer than that.
   */
  #renew(): void {
    const { nowMs, id, options } = this.replica;
    const lastReceivedMs = quorumValue(this.#configuration, (voter) =>
      voter === id ? nowMs : this.#of(voter).ackedAtMs,
    );
    if (lastReceivedMs <= this.#doubtedAtMs) return;
    this.isSure = true;
    this.leaseUntilMs = Math.max(this.leaseUntilMs, lastReceivedMs + options.leaseMs);
  }

  /** Commits what a majority holds, continues a change of voters, and sends new entries. */
  #advance(): void {
    const { replica } = this;
    const { log, id, term } = replica;
    const wasReady = this.isReady;
    const held = quorumValue(this.#configuration, (voter) => (voter === id ? log.lastIndex : this.#of(voter).match));
    // Entries of earlier terms are committed only together with one of this term (Raft, 5.4.2).
    if (held > replica.committed && log.termAt(held) === term) replica.commit(held);
    // Tells the followers at once that this leader is ready.
    if (this.isReady && !wasReady) this.#heartbeatAtMs = replica.nowMs;
    // A leader that hands over adds no entries, or no other voter would ever have all of them.
    const next = this.isReady && this.#leavingUntilMs === undefined && this.#nextConfiguration();
    if (next) {
      const dismissed = votersOf(this.#configuration).filter((voter) => !votersOf(next).includes(voter));
      for (const voter of dismissed) this.#dismissed.set(voter, replica.nowMs + 2 * replica.electionMs);
      const begins = this.#configuration.all !== undefined;
      const index = replica.append({ type: 'voters', term, configuration: next });
      if (begins) this.#start = index;
      this.#advance();
      return;
    }
    for (const other of this.#others()) {
      const progress = this.#of(other);
      if (!progress.awaitsAck && progress.next <= log.lastIndex) this.#append(other);
    }
  }

  #nextConfiguration(): Configuration | undefined {
    const { log, committed, id, electionMs } = this.replica;
    const { voters, next = voters } = log.configuration;
    const change = this.#change;
    if (committed < log.configurationIndex) return undefined;
    if (!this.#isPlain) return { voters: next };
    if (!voters.includes(id)) this.resign();
    if (!change) return undefined;
    const ids = change.names.map((name) => this.#newcomers.get(name) ?? voters.find((other) => nameOf(other) === name));
    const target = ids.filter((other) => other !== undefined);
    if (target.length === voters.length && target.every((other) => voters.includes(other))) {
      this.#endChange();
      return undefined;
    }
    // A voter that crashed or lost its disk just before the change would block all decisions for ever.
    const responds = (other: string) =>
      other === id || (this.receivedWithin(other, electionMs) && this.#of(other).ackedAtMs >= change.sinceMs);
    if (!isQuorum({ voters: target }, responds)) return undefined;
    // A voter that was just removed for its silence still has a matching log.
    const caughtUp = (other: string) =>
      voters.includes(other) || (responds(other) && this.#of(other).match >= this.#start);
    return target.length === ids.length && target.every(caughtUp) ? { voters, next: target } : undefined;
  }

  /** Makes a voter with a complete log the next leader. This replica does not lead again in this term. */
  #handOver(): void {
    const { replica } = this;
    if (replica.options.delaysHandover?.()) {
      // The time to find a successor starts afterwards.
      if (this.#leavingUntilMs !== undefined) this.#leavingUntilMs = replica.nowMs + replica.options.leaseMs / 2;
      return;
    }
    const { voters, next = voters } = this.#configuration;
    // The search starts after this voter, so that two that keep resigning do not always choose each other.
    const after = next.indexOf(replica.id) + 1;
    const others = [...next.slice(after), ...next.slice(0, after)].filter((id) => id !== replica.id);
    const responsive = others.filter((id) => this.receivedWithin(id, replica.options.leaseMs));
    const eligible = responsive.filter((id) => this.#of(id).eligible);
    // If all automatic voters leave, one of them must still lead to find their successors.
    const needsAnyone = replica.options.automatic && this.#leavingUntilMs !== undefined && !next.includes(replica.id);
    const able = needsAnyone && eligible.length === 0 ? responsive : eligible;
    // A new leader has received no replies yet.
    const isNew = replica.nowMs < this.#sinceMs + replica.options.leaseMs / 2;
    const isHopeless = able.length === 0 && (others.length === 0 || !isNew);
    const heir = able.find((id) => this.#of(id).match === replica.log.lastIndex);
    if (heir) {
      replica.send({ type: 'timeout-now', to: heir, term: replica.term });
      replica.follow(replica.term, 'handOvers');
    } else if (this.#leavingUntilMs !== undefined && (isHopeless || replica.nowMs >= this.#leavingUntilMs)) {
      replica.follow(replica.term, 'handOversToNobody');
    }
  }
}
