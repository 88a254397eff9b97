/**
 * One member of a simulation: a real protocol core, and a small shell that carries out its effects. Packets are encoded
 * and decoded as in a real member.
 */

import { GossipError } from '../base/errors.js';
import type { MemberId } from '../base/member-id.js';
import type { Effect } from '../protocol/effect.js';
import type { Input, Packet, PacketSource } from '../protocol/input.js';
import { GatewayRules } from '../protocol/leaf-host/gateway-rules.js';
import type { Machine } from '../protocol/machine.js';
import { Core, type CoreConfig } from '../protocol/member.js';
import type { KnownMember } from '../protocol/membership/row.js';
import type { NativePacket } from '../wire/packet.js';
import { peekFrame, type Wire } from '../wire/wire.js';
import type { Audit } from './audit.js';
import { Buffers } from './buffers.js';
import type { Scheduled } from './event-queue.js';
import { decodeFrame, encodeFrame } from './frames.js';
import { Handlers } from './handlers.js';
import { type EndOwner, GatewayEnd, LeafEnd } from './leaf-ends.js';
import type { Line, LineEnd } from './line.js';
import type {
  Answer,
  Delivery,
  Loss,
  Outcome,
  SimulatedGatewayOptions,
  SimulationEvent,
  SimulationOptions,
} from './options.js';
import type { Place } from './place.js';
import type { SharedRows } from './shared-rows.js';
import { noTraffic } from './traffic.js';
import type { SimulatedTransport } from './transport.js';

/** The simulation that a member belongs to. */
export interface MemberOwner {
  readonly audit: Audit;
  readonly transport: SimulatedTransport;
  readonly wire: Wire;
  readonly nativeWire: Wire;
  indexOf(id: MemberId): number;
  readonly options: Pick<SimulationOptions, 'lookUp'>;
  changed(event: SimulationEvent): void;
  delivered(delivery: Delivery): void;
  lost(loss: Loss): void;
}

/** The rounding error that is tolerated in a drifting clock. */
const ROUNDING_MS = 1e-6;
const TICK: Input = { type: 'tick' };
/** Frames queued for a suspended process before datagrams are dropped. Source: guess, an ordinary socket buffer. */
const INBOX_MAX = 512;

export class SimulatedMember implements EndOwner, Scheduled {
  process: Place['process'] = 'running';
  life = 0;
  readonly traffic = noTraffic();
  core: Machine;
  /** The member's table, if it was filled by `connectAll`. */
  shared: SharedRows | undefined;
  bytesPerS = Number.POSITIVE_INFINITY;
  /** Timers of this member run late by up to this time. */
  lateMs = 0;
  /** The log lines of its core. */
  readonly log: Extract<Effect, { type: 'log' }>[] = [];
  /** By error code: frames that could not be decoded. */
  readonly refused = new Map<string, number>();
  /** The times of the scheduled timer checks, the earliest last. */
  readonly #ticksMs: number[] = [];
  #shownMs = 0;
  #suspended = false;
  /** While suspended, only network traffic waits. */
  #timersRun = false;
  readonly #inbox: (() => void)[] = [];
  readonly #buffers = new Buffers();
  readonly handlers = new Handlers((delayMs, run) =>
    this.#later(delayMs, () => {
      run();
      this.#read();
    }),
  );
  #ref = 0;
  readonly #outcomes = new Map<number, Outcome>();
  #exchange = 0;
  readonly #responses = new Map<number, (frame: Uint8Array | undefined) => void>();
  readonly #leafEnd = new LeafEnd(this);
  #gatewayEnd: GatewayEnd | undefined;

  constructor(
    private readonly owner: MemberOwner,
    readonly index: number,
    public config: CoreConfig,
    private readonly requestHandler: Answer,
    private readonly clockDrift: number,
    /** Makes the state machine of a leaf. Default: that of a full member. */
    private readonly create: (config: CoreConfig, nowMs: number) => Machine = (config, nowMs) =>
      new Core(config, nowMs),
  ) {
    this.core = this.#start();
  }

  get transport(): SimulatedTransport {
    return this.owner.transport;
  }

  indexOf(id: MemberId): number {
    return this.owner.indexOf(id);
  }

  /** Accepts leaves, also after restarts. */
  beGateway(url: string, options: SimulatedGatewayOptions): void {
    this.#gatewayEnd = new GatewayEnd(this, url, options);
    this.transport.bind(url, this);
    this.#host(this.core);
    this.input(TICK);
  }

  #host(core: Machine): void {
    const end = this.#gatewayEnd;
    if (!end || !(core instanceof Core)) return;
    end.restart();
    core.leaves.host = new GatewayRules(core, end.config);
  }

  /** The number of connected leaves, if it is a gateway. */
  get connections(): number {
    return this.#gatewayEnd?.size ?? 0;
  }

  /** Asks its leaves to move to other gateways, and serves them until they have moved. */
  handOver(): void {
    this.input({ type: 'leaf', event: { kind: 'hand-over' } });
  }

  /** Closes the connections of its leaves, and accepts no more. */
  closeGateway(): void {
    const end = this.#gatewayEnd;
    if (!end || !(this.core instanceof Core)) return;
    this.input({ type: 'leaf', event: { kind: 'close' } });
    this.core.leaves.host = undefined;
    this.transport.unbind(end.url);
    this.#gatewayEnd = undefined;
  }

  get accept(): ((line: Line) => LineEnd) | undefined {
    const end = this.#gatewayEnd;
    return end && ((line) => end.accept(line));
  }

  /** Cuts the connection to its gateway from outside. */
  cutLine(): void {
    this.#leafEnd.cut();
  }

  get address(): string {
    return this.config.address;
  }

  get #wire(): Wire {
    return this.config.goRules ? this.owner.wire : this.owner.nativeWire;
  }

  /** The member's monotonic clock. It may be fast or slow, and never goes back. */
  get #clockMs(): number {
    this.#shownMs = Math.max(this.#shownMs, this.owner.transport.nowMs * (1 + this.clockDrift));
    return this.#shownMs;
  }

  /** Sets the member's wall clock. Its monotonic clock does not change. */
  setWallClock(epochMs: number): void {
    this.config = { ...this.config, epochMs };
  }

  /** Ends the process without a leave message. */
  crash(how: 'killed' | 'silent'): void {
    const { transport } = this.owner;
    if (this.process !== 'running') return;
    this.owner.audit.ended(this);
    this.process = how;
    this.life++;
    this.#ticksMs.length = 0;
    this.#inbox.length = 0;
    this.#outcomes.clear();
    this.#responses.clear();
    this.handlers.clear();
    this.#buffers.clear();
    transport.broken(this.address, this);
  }

  /** Starts a new process with the same id. */
  restart(change: Partial<CoreConfig>): void {
    const { transport } = this.owner;
    this.crash('killed');
    transport.unbind(this.address);
    this.config = { ...this.config, ...change };
    this.life++;
    this.#suspended = false;
    this.process = 'running';
    this.shared = undefined;
    this.core = this.#start();
  }

  #start(): Machine {
    this.owner.transport.bind(this.address, this);
    const core = this.create(this.config, this.#clockMs);
    this.#host(core);
    this.#arm(core);
    return core;
  }

  /** Suspends the process. Everything that arrives waits. @param timersRun - only network traffic waits. */
  suspend(forMs: number, timersRun: boolean): void {
    const { life } = this;
    this.#suspended = true;
    this.#timersRun = timersRun;
    this.owner.transport.at(forMs, () => {
      if (this.life !== life) return;
      this.#suspended = false;
      // Timers run before sockets are read, as in Node's event loop.
      this.input(TICK);
      this.#read();
      for (const run of this.#inbox.splice(0)) run();
    });
  }

  /** The row of a member in its table. Do not change it. */
  look(id: MemberId): KnownMember | undefined {
    return this.shared ? this.shared.peek(id) : this.core.members.get(id);
  }

  /** Passes an input to the core and executes the effects. */
  input(input: Input): void {
    if (this.process !== 'running') return;
    const { core } = this;
    for (const effect of this.owner.audit.handle(this, input, this.#clockMs, this.config.epochMs))
      this.#perform(effect);
    this.#arm(core);
    if (core.left) this.crash('killed');
  }

  /** Passes an application call to the core. The returned outcome is updated when it settles. */
  call(input: (ref: number) => Input): Outcome {
    const ref = ++this.#ref;
    const outcome: Outcome = {
      id: ref,
      settled: false,
      cancel: () => {
        this.#outcomes.delete(ref);
        this.input({ type: 'cancel', ref });
      },
    };
    this.#outcomes.set(ref, outcome);
    this.input(input(ref));
    return outcome;
  }

  receive(frame: Uint8Array, source: PacketSource, respond?: (frame: Uint8Array | undefined) => void): void {
    const take = () => this.#take(frame, source, respond);
    if (!source.reliable) {
      if (!this.#suspended || this.#inbox.length < INBOX_MAX) this.whenAwake(take);
    } else if (this.#canRead() && !this.#buffers.hasUnread) take();
    else this.#buffers.keep(frame.length, take);
  }

  whenAccepted(run: () => void): void {
    this.#buffers.whenAccepted(this.transport.network.receiveBufferBytes, run);
  }

  #canRead(): boolean {
    return !this.#suspended && !this.handlers.isFull;
  }

  #read(): void {
    this.#buffers.read(() => this.#canRead());
  }

  /** Calls a function after a delay, when the process is not suspended, unless it has ended. */
  #later(delayMs: number, run: () => void): void {
    const { life } = this;
    this.transport.at(delayMs, () => {
      if (this.life === life) this.whenAwake(run);
    });
  }

  #take(frame: Uint8Array, source: PacketSource, respond?: (frame: Uint8Array | undefined) => void): void {
    if (!this.#wire.v1 && peekFrame(frame).dialect === 'v1') {
      respond?.(this.encode({ type: 'native-only', from: this.core.self.id }));
      return;
    }
    const packet = this.#open(frame);
    if (!packet) {
      respond?.(undefined);
      return;
    }
    if (!respond) {
      this.input({ type: 'packet', packet, source });
      return;
    }
    const exchange = ++this.#exchange;
    this.#responses.set(exchange, respond);
    this.input({ type: 'packet', packet, source: { ...source, exchange } });
  }

  refuse(frame: Uint8Array): void {
    this.#open(frame);
  }

  disconnected(address: string): void {
    this.whenAwake(() => this.input({ type: 'disconnected', address }));
  }

  /** Calls a function when the process is not suspended. */
  whenAwake(run: () => void): void {
    if (this.#suspended) this.#inbox.push(run);
    else run();
  }

  #arm(core: Machine): void {
    const atMs = core.wakeAtMs / (1 + this.clockDrift);
    const nextMs = this.#ticksMs[this.#ticksMs.length - 1] ?? Number.POSITIVE_INFINITY;
    if (nextMs <= atMs) return;
    const lateMs = this.lateMs > 0 ? core.random.unit() * this.lateMs : 0;
    if (nextMs <= atMs + lateMs) return;
    this.#ticksMs.push(this.owner.transport.when(atMs + lateMs, this));
  }

  /** Checks the timers. */
  happen(atMs: number): void {
    const ticks = this.#ticksMs;
    // This event may belong to a former process.
    if (ticks[ticks.length - 1] !== atMs) return;
    ticks.pop();
    if (this.#suspended && !this.#timersRun) return;
    const dueMs = this.core.wakeAtMs;
    const aheadMs = dueMs - this.#clockMs;
    if (aheadMs > 0 && aheadMs < ROUNDING_MS) this.#shownMs = dueMs;
    this.input(TICK);
  }

  encode(packet: Packet): Uint8Array {
    return encodeFrame(this.#wire, packet, false);
  }

  encodeForMany(packet: Packet): Uint8Array {
    return encodeFrame(this.#wire, packet, true);
  }

  open(frame: Uint8Array): NativePacket | undefined {
    return this.#open(frame) as NativePacket | undefined;
  }

  /** Decodes a frame. Every error must be a GossipError. */
  #open(frame: Uint8Array, replyTo?: number): Packet | undefined {
    try {
      return decodeFrame(this.#wire, frame, replyTo);
    } catch (error) {
      if (!(error instanceof GossipError)) throw error;
      this.refused.set(error.code, (this.refused.get(error.code) ?? 0) + 1);
      return undefined;
    }
  }

  #lookUp(address: string): void {
    const addresses = this.owner.options.lookUp?.(address, this.index) ?? [address];
    const error =
      addresses.length > 0 ? {} : { error: new GossipError('ERR_RESOLVE', `${address} could not be resolved`) };
    this.input({ type: 'found', address, addresses, ...error });
  }

  #perform(effect: Effect): void {
    const { owner, index } = this;
    const { transport } = owner;
    switch (effect.type) {
      case 'send':
        this.#send(effect);
        return;
      case 'exchange': {
        const { exchange, packet } = effect;
        const { life } = this;
        transport.exchange(this, effect.to, this.encode(packet), effect.timeoutMs, (response) => {
          if (this.life === life) this.whenAwake(() => this.#exchanged(exchange, packet, response));
        });
        return;
      }
      case 'respond': {
        const response = this.#responses.get(effect.exchange);
        this.#responses.delete(effect.exchange);
        response?.(effect.packet && this.encode(effect.packet));
        return;
      }
      case 'renew':
        transport.renew(this, effect.address);
        return;
      case 'lookup':
        this.#later(0, () => this.#lookUp(effect.address));
        return;
      case 'turn':
        // After everything else of this moment, which is one turn of the event loop.
        this.#later(0, () => this.input({ type: 'turn-over' }));
        return;
      case 'change': {
        const { change } = effect;
        const { row, kind } = change;
        const state = kind === 'state' ? change.state : row.state;
        const previous = kind === 'state' ? change.previous : row.state;
        owner.changed({ atMs: transport.nowMs, at: index, about: owner.indexOf(row.id), kind, state, previous });
        return;
      }
      case 'message':
      case 'incoming-request':
        this.handlers.add(effect.payload.length, () => this.#handle(effect));
        return;
      case 'stream-lost': {
        const member = owner.indexOf(effect.id);
        owner.lost({ atMs: transport.nowMs, at: index, kind: 'lost', member, sends: effect.refs });
        return;
      }
      case 'missed': {
        const member = effect.origin === undefined ? undefined : owner.indexOf(effect.origin);
        owner.lost({ atMs: transport.nowMs, at: index, kind: 'gap', member });
        return;
      }
      case 'settled': {
        const value = effect.payload ? owner.wire.env.codec.decode(effect.payload) : effect.joined;
        this.#settle(this.#outcomes.get(effect.ref), value, effect.error);
        this.#outcomes.delete(effect.ref);
        return;
      }
      case 'leaf-send':
        this.#gatewayEnd?.send(effect.sessions, effect.packet);
        return;
      case 'leaf-close':
        this.#gatewayEnd?.close(effect.session);
        return;
      case 'attach':
        this.#leafEnd.attach(effect);
        return;
      case 'disconnect':
        this.#leafEnd.disconnect(effect.address);
        return;
      case 'log':
        this.log.push(effect);
        return;
      case 'resumed':
        this.log.push({ type: 'log', level: 'info', message: 'resumed', fields: { ...effect, atMs: transport.nowMs } });
        return;
    }
  }

  /** Calls the application's handler. */
  #handle(effect: Extract<Effect, { type: 'message' | 'incoming-request' }>): void {
    const { owner } = this;
    const { codec } = owner.wire.env;
    const [from, data] = [owner.indexOf(effect.from), codec.decode(effect.payload)];
    const { credit } = effect;
    if (credit) this.#later(0, () => this.input({ type: 'consumed', credits: [credit] }));
    if (effect.type === 'message') {
      const { messageType, tag, direct, hops } = effect;
      owner.delivered({ atMs: this.transport.nowMs, to: this.index, from, messageType, data, tag, direct, hops });
      return;
    }
    const response = this.requestHandler(data, from);
    if (response === undefined) return;
    const reply = { type: 'reply', exchange: effect.exchange, status: 'ok', payload: codec.encode(response) } as const;
    // The application responds later, not within the core's call.
    this.#later(this.handlers.callMs, () => this.input(reply));
  }

  #exchanged(exchange: number, requested: Packet, response: Uint8Array | GossipError): void {
    const failed = response instanceof GossipError;
    const packet = failed ? undefined : this.#open(response, requested.dialect === 'v1' ? requested.type : undefined);
    const error = failed ? response : new GossipError('ERR_PACKET', 'the response could not be decoded');
    this.input(packet ? { type: 'exchange-done', exchange, packet } : { type: 'exchange-done', exchange, error });
  }

  #send(effect: Extract<Effect, { type: 'send' }>): void {
    if (this.#suspended && this.#timersRun) {
      this.#inbox.push(() => this.#send(effect));
      return;
    }
    if (!(this.core instanceof Core)) {
      this.#leafEnd.send(effect.to[0] as string, effect.packet as NativePacket);
      if (effect.ref !== undefined) this.#settle(this.#outcomes.get(effect.ref), undefined, undefined);
      return;
    }
    const { datagramBytesMax, sendQueueBytesMax } = this.config.limits;
    const many = effect.to.length > 1 && effect.packet.dialect !== 'v1';
    const frame = many ? this.encodeForMany(effect.packet) : this.encode(effect.packet);
    const outcome = effect.ref === undefined ? undefined : this.#outcomes.get(effect.ref);
    for (const address of effect.to) {
      const isQueued = !effect.alone && (effect.reliable || frame.length >= datagramBytesMax);
      const taken = outcome || isQueued ? this.#taken(outcome, address, effect) : undefined;
      const dequeue = isQueued ? this.#buffers.enqueue(address, frame.length, sendQueueBytesMax) : undefined;
      if (isQueued && !dequeue) {
        this.#later(0, () => taken?.(new GossipError('ERR_OVERLOADED', `the send queue for ${address} is full`)));
        continue;
      }
      const done = (error?: GossipError) => {
        dequeue?.();
        taken?.(error);
      };
      if (isQueued && effect.packet.dialect === 'v1') this.owner.transport.sendSingle(this, address, frame, done);
      else this.owner.transport.send(this, this.address, address, frame, effect.reliable, taken && done, effect.alone);
    }
  }

  /** Returns the callback for when the transport accepts a frame or fails. */
  #taken(
    outcome: Outcome | undefined,
    address: string,
    { packet, reliable }: Extract<Effect, { type: 'send' }>,
  ): (error?: GossipError) => void {
    const { life } = this;
    const ping = packet.type === 'ping' ? packet.seq : undefined;
    const batch = packet.type === 'stream' ? packet.batch : undefined;
    return (error) => {
      if (this.life !== life) return;
      this.#settle(outcome, undefined, error);
      if (error) this.whenAwake(() => this.input({ type: 'send-failed', address, reliable, error, ping, batch }));
    };
  }

  #settle(outcome: Outcome | undefined, value: unknown, error: GossipError | undefined): void {
    if (!outcome || outcome.settled) return;
    outcome.settled = true;
    if (value !== undefined) outcome.value = value;
    if (error) outcome.error = error;
  }
}
