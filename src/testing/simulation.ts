/**
 * A cluster in one process and in virtual time: real members, a simulated network, and one seed for everything random.
 * An hour of twenty members takes seconds, and every run can be repeated.
 */

import { GossipError } from '../base/errors.js';
import { DEFAULT_LIMITS, type Limits } from '../base/limits.js';
import type { MemberId } from '../base/member-id.js';
import { type Metadata, NO_METADATA } from '../base/metadata.js';
import { checkKnown, type Kinds, readOptions } from '../base/read-options.js';
import { idReader } from '../cluster/framing/ids.js';
import { PRESETS } from '../cluster/options.js';
import { msgpack } from '../codec/msgpack.js';
import type { Timing } from '../protocol/config.js';
import type { Packet, PacketSource } from '../protocol/input.js';
import { LeafCore } from '../protocol/leaf/leaf-core.js';
import { Core, type CoreConfig } from '../protocol/member.js';
import { MemberRow, toRecord } from '../protocol/membership/row.js';
import { Random } from '../protocol/random.js';
import { ALL_PACKETS } from '../wire/native/gateway-packets.js';
import type { MemberRecord, MemberState } from '../wire/packet.js';
import { Wire } from '../wire/wire.js';
import { Audit } from './audit.js';
import { encodeFrame } from './frames.js';
import { SimulatedMember } from './member.js';
import { type FlipFlop, Network } from './network.js';
import {
  type Delivery,
  GATEWAY_KINDS,
  LEAF_KINDS,
  type Loss,
  MEMBER_KINDS,
  type Named,
  type Outcome,
  type SeenMember,
  SIMULATION_KINDS,
  type SimulatedGatewayOptions,
  type SimulatedLeafOptions,
  type SimulatedMemberOptions,
  type SimulationEvent,
  type SimulationOptions,
} from './options.js';
import type { Place } from './place.js';
import { connectCores } from './shared-rows.js';
import type { Traffic } from './traffic.js';
import { SimulatedTransport } from './transport.js';

/** The type of application messages, if none is given. */
const MESSAGE_TYPE = 128;
/** The numbers of stations start here, above those of members. */
const STATIONS_FROM = 1_000_000;
const EPOCH_MS = Date.UTC(2026, 0, 1);

/** A running simulation. Members are numbered 0, 1, 2 … in the order they were added. */
export class Simulation {
  /** All delivered application messages, in order. Empty with `record: false`. */
  readonly deliveries: Delivery[] = [];
  /** All membership changes seen by any member, in order. Empty with `record: false`. */
  readonly events: SimulationEvent[] = [];
  /** All reports of possibly lost messages, in order. Empty with `record: false`. */
  readonly losses: Loss[] = [];
  /** The simulated network. Its loss, delay and blocked links can be changed at any time. */
  readonly network: Network;
  /** @internal */
  readonly audit = new Audit((id) => this.indexOf(id));
  /** @internal */
  readonly transport: SimulatedTransport;
  /** @internal */
  readonly wire: Wire;
  /** The wire format of members that do not talk to Go peers. @internal */
  readonly nativeWire: Wire;
  readonly #random: Random;
  readonly #readId = idReader(65_536);
  readonly #members: SimulatedMember[] = [];
  readonly #stations: MemberId[] = [];
  readonly #indexes = new Map<MemberId, number>();
  readonly #timing: Timing;
  readonly #limits: Limits;
  readonly #epochMs: number;

  /** @internal Use {@link createSimulation}. */
  constructor(readonly options: SimulationOptions) {
    const { preset = 'lan', timing, limits } = readOptions(options, SIMULATION_KINDS);
    checkKnown(`option preset ${preset}`, preset, PRESETS);
    this.#random = new Random(options.seed);
    this.#timing = { ...PRESETS[preset], ...readOptions(timing, numbers(PRESETS.lan), 'timing.') };
    this.#limits = { ...DEFAULT_LIMITS, ...readOptions(limits, numbers(DEFAULT_LIMITS), 'limits.') };
    this.#epochMs = options.epochMs ?? EPOCH_MS;
    this.network = new Network(options.network ?? {}, new Random(this.#random.uint32()));
    this.transport = new SimulatedTransport(this.network, this.#limits.datagramBytesMax);
    const codec = msgpack({ depthMax: this.#limits.depthMax });
    const env = { codec, compressBytesMin: 256, limits: this.#limits, packets: ALL_PACKETS, readId: this.#readId };
    this.wire = new Wire(env, options.v1);
    this.nativeWire = new Wire(env, undefined);
    for (let i = 0; i < (options.members ?? 0); i++) this.addMember();
  }

  /** Virtual milliseconds since the start. */
  get nowMs(): number {
    return this.transport.nowMs;
  }

  /**
   * A hash of everything sent so far. The same seed and calls give the same hash on every runtime.
   */
  get traceHash(): string {
    return this.transport.trace.hash;
  }

  /** The number of members added so far, including crashed ones. */
  get size(): number {
    return this.#members.length;
  }

  /** Returns the traffic so far for one member, or for all if none is given. */
  traffic(member?: number): Traffic {
    return { ...(member === undefined ? this.transport.total : this.at(member).traffic) };
  }

  /**
   * Starts a member that has not joined a cluster yet.
   * @returns its member number.
   */
  addMember(given: SimulatedMemberOptions & Named = {}): number {
    const options = readOptions(given, MEMBER_KINDS);
    const index = this.#members.length;
    const { address = `m${index}`, answer = (data) => data, clockDrift = 0 } = options;
    this.#add(new SimulatedMember(this, index, this.#config({ ...options, address }), answer, clockDrift));
    return index;
  }

  /**
   * Starts a leaf, which connects to one of its gateways automatically.
   * @returns its member number, which is used like that of any other member.
   */
  addLeaf(given: SimulatedLeafOptions): number {
    const options = readOptions<SimulatedLeafOptions & Named>(given, LEAF_KINDS);
    const index = this.#members.length;
    const gateways = options.gateways.map(gatewayUrl);
    const config = this.#config({ ...options, address: `leaf${index}` });
    const create = (now: CoreConfig, nowMs: number) =>
      new LeafCore({ ...now, address: '', gateways, proof: new Uint8Array() }, nowMs);
    const { answer = (data) => data, clockDrift = 0 } = options;
    this.#add(new SimulatedMember(this, index, config, answer, clockDrift, create));
    return index;
  }

  /** @internal */
  changed(event: SimulationEvent): void {
    if (this.options.record ?? true) this.events.push(event);
    this.options.onEvent?.(event);
  }

  /** @internal */
  delivered(delivery: Delivery): void {
    if (this.options.record ?? true) this.deliveries.push(delivery);
    this.options.onDelivery?.(delivery);
  }

  /** @internal */
  lost(loss: Loss): void {
    if (this.options.record ?? true) this.losses.push(loss);
    this.options.onLoss?.(loss);
  }

  #add(member: SimulatedMember): void {
    this.#indexes.set(member.config.id, member.index);
    this.#members.push(member);
  }

  #config(options: SimulatedMemberOptions & Named & { address: string }): CoreConfig {
    const { metadata = NO_METADATA } = options;
    return {
      id: options.id ?? this.#newId(),
      address: options.address,
      tags: options.tags ?? [],
      clusterName: options.clusterName ?? '',
      acceptUnnamed: options.acceptUnnamed ?? false,
      applicationVersion: options.applicationVersion ?? '',
      metadata,
      metadataBytes: this.#metadataBytes(metadata),
      timing: this.#timing,
      limits: this.#limits,
      epochMs: this.#epochMs + (options.clockAheadMs ?? 0),
      seed: this.#random.uint32(),
      refuseVersion: options.refuseVersion ?? (() => undefined),
      ...(options.v1 && { goRules: options.v1 }),
    };
  }

  /** Makes a member a gateway. It remains one after a restart. */
  gateway(member: number, options: SimulatedGatewayOptions = {}): void {
    this.at(member).beGateway(gatewayUrl(member), readOptions(options, GATEWAY_KINDS));
  }

  /**
   * Drains a gateway: its leaves move to other gateways, and it serves them until they have moved.
   */
  handOver(member: number): void {
    this.at(member).handOver();
  }

  /**
   * Returns the number of leaves connected to a gateway, including those that have already moved to
   * another one but are still connected.
   */
  connections(gateway: number): number {
    return this.at(gateway).connections;
  }

  /** Closes a gateway's leaf connections and makes it an ordinary member again. */
  closeGateway(member: number): void {
    this.at(member).closeGateway();
  }

  /** Returns the gateway that a leaf is attached to, or `undefined` if there is none. */
  gatewayOf(leaf: number): number | undefined {
    const { self } = this.at(leaf).core;
    return self.state === 'alive' && self.via ? this.indexOf(self.via) : undefined;
  }

  /**
   * Hides or shows a leaf's browser tab. `asleep` puts the tab into the back-forward cache, which
   * closes its connections.
   */
  page(leaf: number, is: 'hidden' | 'visible' | 'asleep'): void {
    this.at(leaf).input({ type: 'page', hidden: is !== 'visible', asleep: is === 'asleep' });
  }

  /** Changes the bandwidth of a leaf's link. */
  narrow(leaf: number, bytesPerS: number): void {
    this.at(leaf).bytesPerS = bytesPerS;
  }

  /** Breaks a leaf's connection to its gateway. Both sides notice. */
  disconnect(leaf: number): void {
    this.at(leaf).cutLine();
  }

  /**
   * Adds a station: a host on the network that does not run this library, such as a simulated Go peer. It must bind its
   * own address with `transport.bind()`.
   * @param make - gets an id, a number from 1,000,000 up, a seed and the wall clock at the start.
   * @internal
   */
  addStation<T extends Place>(make: (id: MemberId, index: number, seed: number, epochMs: number) => T): T {
    const id = this.#newId();
    const index = STATIONS_FROM + this.#stations.length;
    this.#stations.push(id);
    this.#indexes.set(id, index);
    return make(id, index, this.#random.uint32(), this.#epochMs);
  }

  /** Returns the member number for an id, or -1 if it is not in the simulation. */
  indexOf(id: MemberId): number {
    return this.#indexes.get(id) ?? -1;
  }

  id(member: number): MemberId {
    // Compare first, because an out-of-range array index is slow, and this runs for every frame.
    return (member >= STATIONS_FROM && this.#stations[member - STATIONS_FROM]) || this.at(member).config.id;
  }

  address(member: number): string {
    return this.at(member).address;
  }

  isRunning(member: number): boolean {
    return this.at(member).process === 'running';
  }

  /** Returns the numbers of the running members. */
  running(): number[] {
    return this.#members.filter(({ process }) => process === 'running').map(({ index }) => index);
  }

  /** Returns a member's protocol counters, named as in `cluster.stats()`. */
  stats(member: number): Record<string, number> {
    return this.at(member).core.stats();
  }

  /** Returns how many frames a member could not decode, by error code. */
  refused(member: number): Record<string, number> {
    return Object.fromEntries(this.at(member).refused);
  }

  /** Returns all members that a member knows, including itself. */
  view(member: number): SeenMember[] {
    return Array.from(this.at(member).core.members.all(), (row) => ({
      index: this.indexOf(row.id),
      id: row.id,
      address: row.address,
      state: row.state,
      tags: row.tags,
      metadata: row.metadata,
    }));
  }

  /** Returns the numbers of a member's neighbours in the broadcast overlay. */
  neighbours(member: number): number[] {
    const { core } = this.at(member);
    return core instanceof Core ? Array.from(core.neighbours.all(), ({ id }) => this.indexOf(id)) : [];
  }

  /** Returns the record that `member` would gossip for `about`, with incarnation and version. */
  record(member: number, about: number): MemberRecord {
    const row = this.at(member).look(this.id(about));
    if (!row) throw new GossipError('ERR_UNKNOWN_MEMBER', `member ${member} does not know ${about}`);
    return row instanceof MemberRow ? toRecord(row, true) : { ...row };
  }

  /** Returns the state of `about` as `member` sees it, or `unknown` if it is not in the table. */
  state(member: number, about: number): MemberState | 'unknown' {
    return this.at(member).look(this.id(about))?.state ?? 'unknown';
  }

  /** Returns true if these members all see each other as alive. Default: all running members. */
  converged(members: readonly number[] = this.running()): boolean {
    return members.every((a) => members.every((b) => this.state(a, b) === 'alive'));
  }

  /** Makes a member join the cluster through seeds, given by member number or address. */
  join(member: number, ...through: (number | string)[]): Outcome {
    const addresses = through.map((to) => (typeof to === 'number' ? this.address(to) : to));
    return this.at(member).call((ref) => ({ type: 'join', addresses, ref }));
  }

  /**
   * Adds these members to each other's tables as if they had joined long ago, without emitting
   * events. Default: all running members. Leaves are not affected; they join on their own.
   * @throws GossipError `ERR_OPTION` if one of them already knows another member.
   */
  connectAll(members: readonly number[] = this.running()): void {
    const tables = connectCores(
      members.map((member) => this.at(member).core),
      this.nowMs,
    );
    for (const member of this.#members) member.shared = tables.get(member.core) ?? member.shared;
  }

  /** Makes all members join the cluster through one seed member. */
  joinAll(through = 0): void {
    for (const member of this.running()) if (member !== through) this.join(member, through);
  }

  /** Makes a member leave gracefully and stop. */
  leave(member: number): void {
    this.at(member).input({ type: 'leave' });
  }

  /** @param options - `tag`: only members with this tag get it. `reliable` defaults to false. `messageType` is the type's number. */
  broadcast(
    member: number,
    data: unknown,
    options: { tag?: string; reliable?: boolean; messageType?: number } = {},
  ): Outcome {
    const kinds = { tag: 'text', reliable: 'flag', messageType: 'number' } as const;
    const { tag = '', reliable = false, messageType = MESSAGE_TYPE } = readOptions(options, kinds);
    const input = { type: 'broadcast', messageType, payload: this.wire.env.codec.encode(data), tag, reliable } as const;
    const one = this.at(member);
    // Only a leaf waits for a confirmation.
    if (!(one.core instanceof Core)) return one.call((ref) => ({ ...input, ref }));
    one.input(input);
    return { id: 0, settled: true, cancel() {} };
  }

  /** Returns true while a member's application would wait in `await broadcast()`. */
  isBroadcastWaiting(member: number): boolean {
    const { core } = this.at(member);
    return core instanceof Core && core.tree.feeds.isFull;
  }

  /** @param options - `reliable` defaults to true. `messageType` is the type's number. */
  send(member: number, to: number, data: unknown, options: { reliable?: boolean; messageType?: number } = {}): Outcome {
    const kinds = { reliable: 'flag', messageType: 'number' } as const;
    const { reliable = true, messageType = MESSAGE_TYPE } = readOptions(options, kinds);
    const payload = this.wire.env.codec.encode(data);
    return this.at(member).call((ref) => ({ type: 'send', to: this.id(to), messageType, payload, reliable, ref }));
  }

  /** @param options - `timeoutMs` defaults to 10,000. `messageType` is the type's number. */
  request(
    member: number,
    to: number,
    data: unknown,
    options: { timeoutMs?: number; messageType?: number } = {},
  ): Outcome {
    const kinds = { timeoutMs: 'positive', messageType: 'number' } as const;
    const { timeoutMs = 10_000, messageType = MESSAGE_TYPE } = readOptions(options, kinds);
    const payload = this.wire.env.codec.encode(data);
    return this.at(member).call((ref) => ({ type: 'request', to: this.id(to), messageType, payload, timeoutMs, ref }));
  }

  /**
   * Replaces a member's metadata.
   * @param keys - the keys that may have changed. Default: all.
   */
  setMetadata(member: number, metadata: Metadata, keys?: readonly string[]): void {
    const metadataBytes = this.#metadataBytes(metadata);
    this.at(member).input({ type: 'set-metadata', metadata, metadataBytes, ...(keys && { keys }) });
  }

  /** Removes `about` from the table of `member` immediately. */
  forget(member: number, about: number): void {
    this.at(member).input({ type: 'forget', id: this.id(about) });
  }

  /**
   * Stops a member without a leave message.
   * @param how - `killed`: the process dies, so its host closes open connections and refuses new
   *   ones. `silent`: the host goes down too, and nothing responds.
   */
  crash(member: number, how: 'killed' | 'silent' = 'killed'): void {
    this.at(member).crash(how);
  }

  /** Restarts a member with the same id, an empty membership table and, optionally, new options. */
  restart(member: number, change: Pick<SimulatedMemberOptions, 'address' | 'tags' | 'metadata'> & Named = {}): void {
    const { address, tags, metadata, clusterName, acceptUnnamed } = MEMBER_KINDS;
    readOptions(change, { address, tags, metadata, clusterName, acceptUnnamed });
    this.at(member).restart({
      ...change,
      ...(change.metadata && { metadataBytes: this.#metadataBytes(change.metadata) }),
      seed: this.#random.uint32(),
    });
  }

  /**
   * Pauses a member for `forMs`, like a laptop going to sleep. Incoming traffic is queued or lost.
   * With `io`, only I/O is paused and timers keep running.
   */
  suspend(member: number, forMs: number, what: 'process' | 'io' = 'process'): void {
    this.at(member).suspend(forMs, what === 'io');
  }

  /**
   * Sets a member's wall clock ahead of the simulation's, or behind it if `aheadMs` is negative.
   * Timers are not affected.
   * @example
   * ```ts
   * sim.setClock(2, 3_600_000); // an hour ahead
   * sim.run(5000);
   * sim.setClock(2, 0); // correct again
   * ```
   */
  setClock(member: number, aheadMs: number): void {
    this.at(member).setWallClock(this.#epochMs + aheadMs);
  }

  /** Makes a member's timers fire up to `lateMs` late. */
  slow(member: number, lateMs: number): void {
    this.at(member).lateMs = lateMs;
  }

  /** Makes each call of a member's message and request handlers take `ms`. Other messages wait meanwhile. */
  handlerTime(member: number, ms: number): void {
    this.at(member).handlers.callMs = ms;
  }

  /**
   * Restarts a TCP proxy in front of a member, such as a sidecar. It closes the member's connections.
   * For `forMs` it accepts new ones, discards their data and closes them. UDP is not affected.
   */
  restartProxy(member: number, forMs: number): void {
    this.transport.restartProxy(this.at(member), this.address(member), forMs);
  }

  /** Blocks traffic between two members, in both directions or only from `a` to `b`. */
  cut(a: number, b: number, ways: 'both' | 'one' = 'both'): void {
    this.network.cut(a, b);
    if (ways === 'both') this.network.cut(b, a);
  }

  /** Partitions the network, so that only members of the same group can reach each other. */
  partition(groups: readonly (readonly number[])[]): void {
    this.network.partition(groups);
  }

  /**
   * Gives a member a flapping link: its traffic is blocked for `everyMs`, then passes for
   * `everyMs`, and so on. Pass `undefined` to stop; `heal()` does not stop it.
   */
  flipFlop(member: number, how: FlipFlop | undefined): void {
    this.network.flipFlop(member, how, this.nowMs);
  }

  /** Removes all cuts and partitions. */
  heal(): void {
    this.network.heal();
  }

  /**
   * Delivers a packet to a member from outside the simulation, encoding and decoding it on the way.
   */
  inject(member: number, packet: Packet, source: PacketSource = { reliable: false }): void {
    this.injectFrame(member, encodeFrame(this.wire, packet, false), source);
  }

  /** Delivers a raw frame to a member. */
  injectFrame(member: number, frame: Uint8Array, source: PacketSource = { reliable: false }): void {
    this.audit.isValid = false;
    this.at(member).receive(frame, source);
  }

  /**
   * Advances virtual time by `ms`.
   * @throws Error if the library has lost a message without a report, or delivered one twice.
   */
  run(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.transport.nextMs <= untilMs) this.transport.step();
    this.transport.nowMs = untilMs;
    this.audit.check();
  }

  /**
   * Advances virtual time until a condition is true, checking it every 10 ms.
   * @returns true if the condition was met within `maxMs`.
   */
  runUntil(condition: () => boolean, maxMs: number): boolean {
    const untilMs = this.nowMs + maxMs;
    while (!condition()) {
      if (this.nowMs >= untilMs) return false;
      this.run(Math.min(LOOK_EVERY_MS, untilMs - this.nowMs));
    }
    return true;
  }

  /** @internal For fast access to many members. Do not change it. */
  at(member: number): SimulatedMember {
    const found = this.#members[member];
    if (!found) throw new GossipError('ERR_UNKNOWN_MEMBER', `the simulation has no member ${member}`);
    return found;
  }

  #newId(): MemberId {
    const bytes = new Uint8Array(16);
    for (let i = 0; i < 16; i++) bytes[i] = this.#random.below(256);
    return this.#readId(bytes);
  }

  #metadataBytes(metadata: Metadata): number {
    return Object.keys(metadata).length && this.wire.env.codec.encode(metadata).length;
  }
}

/** Declares every option in `defaults` as a number, for validation. */
function numbers<T extends object>(defaults: T): Kinds<{ [Name in keyof T]?: number }> {
  return Object.fromEntries(Object.keys(defaults).map((name) => [name, 'number'])) as never;
}

const LOOK_EVERY_MS = 10;
const gatewayUrl = (member: number) => `wss://gateway${member}/`;

/**
 * Starts a simulation at virtual time 0.
 * @example
 * ```ts
 * import { createSimulation } from 'isogossip/testing';
 *
 * const sim = createSimulation({ seed: 1, members: 5 });
 * sim.joinAll();
 * sim.runUntil(() => sim.converged(), 10_000);
 * sim.crash(3);
 * console.log(sim.runUntil(() => sim.state(0, 3) === 'dead', 30_000)); // true
 * ```
 */
export function createSimulation(options: SimulationOptions): Simulation {
  return new Simulation(options);
}
