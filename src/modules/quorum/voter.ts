/**
 * The I/O shell around a replica. It feeds inputs to the replica in order and performs the effects. State is saved
 * before any effect that depends on it.
 */

import { TurnDriver } from '../../base/drive.js';
import { isActive } from '../../cluster/module-host.js';
import type { Cluster, Member, MemberId } from '../../index.js';
import type { GaugeOf } from '../metrics.js';
import type { LeaseClock } from './clock.js';
import { DatagramLoss } from './datagram-loss.js';
import { type QuorumHost, SAY } from './host.js';
import type { ReplicaEffect, ReplicaInput, ReplicaOptions } from './input.js';
import type { Leader } from './leader.js';
import { nameOf } from './log.js';
import type { Leadership } from './machine.js';
import { type QuorumMessage, readMessage } from './messages.js';
import { findMember, isNamed } from './names.js';
import type { QuorumStorage } from './options.js';
import { Replica, type Standing } from './replica.js';
import { FAILED, type LeaderRequest, type Outcome } from './requests.js';
import { readCommand } from './size.js';

/** A query to the state machine. It runs only after the machine's current state has been saved. */
interface PendingQuery {
  readonly type: 'query';
  readonly query: unknown;
  readonly ref: number;
}

type VoterInput = ReplicaInput | PendingQuery;
/** Tells the driver that inputs are waiting. */
interface Turn {
  readonly type: 'turn';
}
type VoterEffect = ReplicaEffect | PendingQuery;

interface VoterOwner {
  readonly cluster: Cluster;
  readonly host: QuorumHost;
  readonly clock: LeaseClock;
  readonly name: string;
  readonly storage: QuorumStorage | undefined;
  /** Whether a name is this member's address or id. */
  isOurs(name: string): boolean;
  eligible(): boolean;
  /** With automatic voters: the id of the quorum. */
  readonly origin?: string | undefined;
  readonly isClosed?: boolean;
  /** Inputs were handled, so the leader may have changed. */
  handled(): void;
  notify(event: 'applied' | 'restored', value: object): void;
  /** These voters have lost their saved state, and no leader can be elected without them. */
  forgotten(names: readonly string[]): void;
  /** The storage has failed, and this voter has stopped. */
  ended(): void;
}

/** Inputs that may wait for a disk. Source: guess, several seconds of messages. */
const INPUTS_MAX = 1024;
/**
 * How many of them may carry entries or a snapshot. Each can fill a frame, and a leader repeats it until it is
 * acknowledged.
 */
const APPENDS_MAX = 16;
/** Names whose members are remembered. Source: above the largest number of voters. */
const IDS_MAX = 64;

export class Voter {
  readonly #replica: Replica;
  readonly #driver: TurnDriver<Turn, VoterEffect>;
  /** Inputs that have not been handled yet. */
  readonly #inputs: VoterInput[] = [];
  readonly #requests = new Map<number, (outcome: Outcome) => void>();
  readonly #ids = new Map<string, { id: MemberId | undefined; atMs: number }>();
  readonly #loss: DatagramLoss;
  /** The leadership whose state has been saved. */
  #saved: Leader | undefined;
  #savedIndex = 0;
  /** The machine has slept, and the replica has not been told yet. */
  #slept = false;
  #stopped = false;
  #refs = 0;
  #aheadMs: number;
  readonly #origin: string | undefined;

  constructor(
    private readonly owner: VoterOwner,
    options: ReplicaOptions,
  ) {
    this.#replica = new Replica(options, owner.clock.now());
    this.#origin = owner.origin;
    this.#loss = new DatagramLoss(options.leaseMs);
    this.#aheadMs = owner.clock.aheadMs?.() ?? 0;
    this.#driver = new TurnDriver<Turn, VoterEffect>(
      {
        handle: (input) => this.#takeTurn(input),
        wakeAtMs: () => this.#replica.wakeAtMs,
        perform: (effect) => this.#perform(effect),
        failed: (error, { type }) => this.#failed(error, type),
        done: () => this.#done(),
      },
      owner.clock,
    );
  }

  start(): void {
    this.#input({ type: 'tick' });
  }

  get name(): string {
    return this.#replica.name;
  }

  get replica(): Replica {
    return this.#replica;
  }

  /** The role of this voter in decisions. */
  get standing(): Standing {
    return this.#stopped ? 'none' : this.#replica.standing;
  }

  leads(): boolean {
    // Both may change without an input. An input that already waits will tell the replica.
    const changed = this.#hasSlept() || this.owner.eligible() !== this.#replica.eligible;
    if (changed && this.#inputs.length === 0) this.#input({ type: 'tick' });
    const nowMs = this.owner.clock.now();
    return !this.#slept && this.#replica.leads(nowMs) && this.leadershipAt(nowMs)?.mine === true;
  }

  /**
   * The leader, as far as this voter knows. Its own leadership counts only when it has been saved, so that no crash can
   * undo it.
   */
  leadershipAt(nowMs: number): Leadership | undefined {
    const leadership = this.#replica.leadershipAt(nowMs);
    const holds = !this.#stopped && this.#saved === this.#replica.leader;
    return leadership?.mine && !holds ? undefined : leadership;
  }

  /** Whether the machine has slept since the replica was last told. */
  #hasSlept(): boolean {
    const aheadMs = this.owner.clock.aheadMs?.() ?? 0;
    // A voter's promise outlasts the lease. A shorter sleep fits in what clock drift leaves of that margin.
    if (aheadMs - this.#aheadMs > this.#replica.options.leaseMs / 50) this.#slept = true;
    this.#aheadMs = aheadMs;
    return this.#slept;
  }

  /** A message from another member. Those of another quorum of the same name are ignored. */
  said(value: unknown, from: Member, origin?: string, wantsReliable = false): void {
    if (origin !== this.#origin) {
      this.owner.host.count('messagesForOthers');
      return;
    }
    const message = readMessage(value);
    const name = nameOf(message?.from ?? '');
    if (!message || !isNamed(from, name)) {
      this.owner.host.count('messagesMalformed');
      return;
    }
    if (this.#ids.has(name)) this.#ids.set(name, { id: from.id, atMs: this.owner.clock.now() });
    this.#loss.received(name, wantsReliable, this.owner.clock.now());
    const called = nameOf(message.to);
    if (called !== this.name && this.owner.isOurs(called)) this.#input({ type: 'called', name: called });
    if (carriesData(message)) {
      const waiting = this.#inputs.filter((one) => one.type === 'message' && carriesData(one.message));
      if (waiting.length >= APPENDS_MAX) {
        this.#inputs.splice(this.#inputs.indexOf(waiting[0] as VoterInput), 1);
        this.owner.host.count('queueOverLimit');
      }
    }
    this.#input({ type: 'message', message });
  }

  async #propose(given: unknown): Promise<Outcome> {
    const read = readCommand(given);
    if ('refused' in read) return read;
    const { command } = read;
    return this.#request((ref) => this.#input({ type: 'propose', command, ref }));
  }

  /** Carries out a request of this member or of another one. */
  async carryOut(request: LeaderRequest): Promise<Outcome> {
    if (request.do === 'propose') return this.#propose(request.value);
    return request.do === 'query' ? this.#query(request.value) : this.#change(request.value);
  }

  #change(names: readonly string[]): Promise<Outcome> {
    return this.#request((ref) => this.#input({ type: 'change-voters', names, ref }));
  }

  #query(query: unknown): Promise<Outcome> {
    return this.#request((ref) => this.#input({ type: 'query', query, ref }));
  }

  /** @returns false when too many inputs wait. */
  dispatch(input: ReplicaInput): boolean {
    return this.#input(input);
  }

  /** @param takes - passes the request on; false when too many inputs wait. */
  #request(takes: (ref: number) => boolean): Promise<Outcome> {
    return new Promise((resolve) => {
      const ref = ++this.#refs;
      this.#requests.set(ref, resolve);
      if (!takes(ref)) this.#settle(ref, { refused: 'overloaded' });
    });
  }

  #settle(ref: number, outcome: Outcome): void {
    this.#requests.get(ref)?.(outcome);
    this.#requests.delete(ref);
  }

  /** @returns false when too many inputs wait. */
  #input(input: VoterInput): boolean {
    if (this.#stopped) return false;
    if (this.#inputs.length >= INPUTS_MAX) {
      this.owner.host.count('queueOverLimit');
      return false;
    }
    if (this.#inputs.push(input) === 1) this.#driver.dispatch({ type: 'turn' });
    return true;
  }

  /**
   * Handles all inputs that came while the disk was busy. The whole state is saved once for all of them, before the
   * effects that depend on it.
   */
  #takeTurn(turn: Turn | Extract<ReplicaInput, { type: 'tick' }>): VoterEffect[] {
    const effects = turn.type === 'tick' ? this.#handle(turn) : [];
    for (const input of this.#inputs.splice(0)) {
      try {
        for (const effect of this.#handle(input)) effects.push(effect);
      } catch (error) {
        this.#failed(error, input.type);
      }
    }
    const last = effects.filter(({ type }) => type === 'save').slice(-1);
    if (last.length === 0) return effects;
    const early = effects.filter((effect) => this.#precedesSave(effect));
    return [...early, ...last, ...effects.filter((effect) => effect.type !== 'save' && !this.#precedesSave(effect))];
  }

  /**
   * A leader sends new entries before it saves them, so that all disks work at the same time. Its term is saved, so
   * after a crash it cannot make other entries in that term. It handles no reply until its own save has finished.
   * @source Ongaro's thesis, 10.2.1
   */
  #precedesSave(effect: VoterEffect): boolean {
    if (effect.type !== 'send' || effect.message.type !== 'append') return false;
    // A leader that is a majority by itself has committed entries that are not saved yet.
    return (
      this.#saved !== undefined && this.#saved === this.#replica.leader && effect.message.commit <= this.#savedIndex
    );
  }

  #handle(input: VoterInput): VoterEffect[] {
    if (this.#stopped) return [];
    if (input.type === 'query') return [input];
    const replica = this.#replica;
    const nowMs = this.owner.clock.now();
    const eligible = this.owner.eligible();
    const updates: ReplicaInput[] = [];
    if (this.#hasSlept()) updates.push({ type: 'slept' });
    // An automatic voter that leaves keeps its office until it has found a successor.
    const forGood = this.owner.isClosed && replica.options.automatic;
    if (eligible !== replica.eligible) updates.push({ type: 'eligible', eligible, forGood });
    this.#slept = false;
    if (updates.length === 0) return replica.handle(input, nowMs);
    return [...updates, input].flatMap((one) => replica.handle(one, nowMs));
  }

  /** All effects of the inputs were carried out, and the state is saved. */
  #done(): void {
    if (this.#stopped) return;
    const { leader, log } = this.#replica;
    this.#saved = leader?.leads ? leader : undefined;
    this.#savedIndex = log.lastIndex;
    this.owner.handled();
  }

  #failed(error: unknown, type: string): void {
    if (type !== 'save') {
      this.owner.host.failed('effectsFailed', `${type} failed`, error);
      return;
    }
    // A voter that continued could forget its promises.
    this.stop();
    this.owner.host.failed('storageFailed', 'storage.save failed, so this voter has stopped participating', error);
    this.owner.ended();
  }

  #perform(effect: VoterEffect): Promise<void> | void {
    if (this.#stopped) return;
    switch (effect.type) {
      case 'save':
        return this.owner.storage?.save(effect.state);
      case 'send':
        this.#send(effect.message);
        return;
      case 'settled': {
        const { ref, refused, result } = effect;
        this.#settle(ref, refused === 'failed' ? FAILED : refused ? { refused } : { result });
        return;
      }
      case 'query':
        this.#respond(effect);
        return;
      case 'forgotten':
        this.owner.forgotten(effect.names);
        return;
      case 'failed':
        this.owner.host.failed('machineFailed', `machine.${effect.what} failed`, effect.error);
        return;
      default:
        this.owner.notify(effect.type, effect);
    }
  }

  #respond({ query, ref }: PendingQuery): void {
    if (!this.leads()) {
      this.#settle(ref, { refused: 'not-leader' });
      return;
    }
    try {
      this.#settle(ref, { result: this.#replica.options.machine.query?.(query) });
    } catch (error) {
      this.owner.host.failed('machineFailed', 'machine.query failed', error);
      this.#settle(ref, FAILED);
    }
  }

  #send(message: QuorumMessage): void {
    const { owner } = this;
    const name = nameOf(message.to);
    const id = this.#memberOf(name);
    if (id === undefined) {
      owner.host.count('votersNotFound');
      return;
    }
    const { isDoubled, requestsReliable } = this.#loss.sending(name, message.type, owner.clock.now());
    const data = {
      q: owner.name,
      ...(this.#origin && { o: this.#origin }),
      ...(requestsReliable && { r: true }),
      m: message,
    };
    const send = (reliable: boolean) =>
      owner.cluster.send(id, SAY, data, { reliable }).catch(() => owner.host.count('messagesNotSent'));
    if (!carriesData(message)) void send(false);
    if (carriesData(message) || isDoubled) void send(true);
  }

  /** The member that has a name now. */
  #memberOf(name: string): MemberId | undefined {
    const { cluster, clock } = this.owner;
    const nowMs = clock.now();
    const known = this.#ids.get(name);
    if (known?.id !== undefined && isActive(cluster.member(known.id))) return known.id;
    // A search through thousands of members is slow.
    if (known && nowMs - known.atMs < this.#replica.options.leaseMs / 8) return undefined;
    const id = findMember(cluster, name)?.id;
    // A hostile peer may send any number of names.
    if (this.#ids.size >= IDS_MAX) this.#ids.delete(this.#ids.keys().next().value as string);
    this.#ids.set(name, { id, atMs: nowMs });
    return id;
  }

  gauges(): Partial<Record<GaugeOf<'quorum'>, number>> {
    return {
      counts: this.standing === 'counts' ? 1 : 0,
      logEntries: this.#replica.log.entries.length,
      wishesOpen: this.#requests.size,
      queued: this.#inputs.length,
      namesKnown: this.#ids.size,
    };
  }

  /** Stops this voter. Commands that wait may still be applied. */
  stop(): void {
    this.#stopped = true;
    this.#driver.stop();
    for (const settle of this.#requests.values()) settle({ refused: 'lost' });
    this.#requests.clear();
  }
}

function carriesData(message: QuorumMessage): boolean {
  return message.type === 'append' && (message.entries.length > 0 || message.snapshot !== undefined);
}
