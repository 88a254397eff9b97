/**
 * A model of a Go peer, based on the library's source (v0.12.7) and the differences of v0.31.1 and v0.34.0. Simulations and the stand-in
 * on real sockets share it. Subclasses supply the clock, timers, transports and application.
 */
import { type MemberId, NOBODY } from '../../src/base/member-id.js';
import type { Random } from '../../src/protocol/random.js';
import { GoLikeElection } from './election.js';
import { decodeFrame, encodeFrame, type Format, type GoPacket, since } from './frame.js';
import * as messages from './messages.js';
import { type GoMetadata, type GoState, type Message, TYPE } from './messages.js';
import { type GoNode, GoTable } from './table.js';

/** The options that a Go program would configure. */
export interface GoPeerOptions {
  tags?: readonly string[];
  metadata?: GoMetadata;
  applicationVersion?: string;
  versionCheck?: (applicationVersion: string) => boolean;
}

/** A message of an application. */
export interface GoMessage {
  type: number;
  from: GoNode;
  data: unknown;
  tag: string | undefined;
  /** It was sent to this peer alone. */
  direct: boolean;
  replyExpected: boolean;
}

/** How a message is sent. */
export interface SendOptions {
  type?: number;
  reliable?: boolean;
}

/** Responds on a waiting connection. Without a frame, closes it. */
export type Answer = (frame: Uint8Array | undefined) => void;

// Source: DefaultConfig of the Go library.
const METADATA_GOSSIP_MS = 500;
const STATE_GOSSIP_MS = 45_000;
const HEALTH_CHECK_MS = 2000;
const SUSPECT_MS = 1500;
const SUSPECT_RETRY_MS = 1000;
const DEAD_MS = 15_000;
const DEAD_RETRY_MS = 30_000;
/** Since v0.32. */
const QUICK_DEAD_RETRY_MS = 5000;
const DEAD_RETRY_FOR_MS = 600_000;
/** How long a peer remembers a message id, to drop further copies. */
export const HISTORY_MS = 30_000;
const CLEANUP_MS = 20_000;
const LEAVING_MS = 30_000;
const RECOVERY_MS = 30_000;
const JOIN_WORKERS = 3;
const JOIN_QUEUE_SIZE = 100;
/** The capabilities that v0.31 announces: windows of an hour, and both kinds of persistent connections. */
const ABILITIES: messages.Abilities = { keyWindow: 3600, keeps: 3 };

export abstract class GoPeer {
  readonly table: GoTable;
  state: GoState = 'alive';
  /** Members that announced keyed encryption or persistent connections. A real peer would use formats with them that are not modelled. */
  readonly able = new Set<MemberId>();
  metadata: GoMetadata;
  election: GoLikeElection | undefined;
  #seeds: string[] = [];
  #lastTime = 0n;
  #metadataTime = 0n;
  #startTime = 0n;
  #history = new Map<string, number>();
  #joinQueue: string[] = [];
  #joinsUnderWay = 0;

  constructor(
    readonly id: MemberId,
    public address: string,
    readonly options: GoPeerOptions,
    protected readonly format: Format,
    protected readonly random: Random,
    /** Unix milliseconds at zero of its clock. */
    private readonly epochMs: number,
  ) {
    this.metadata = options.metadata ?? {};
    this.table = new GoTable(this, random);
  }

  // Supplied by subclasses.

  /** Monotonic milliseconds. */
  abstract get nowMs(): number;
  /** Runs something later, unless this peer has ended by then. */
  protected abstract after(ms: number, run: () => void): void;
  /** Sends a frame, without confirmation. `packet` is its decoded form. */
  protected abstract transmit(to: string, frame: Uint8Array, reliable: boolean, packet: GoPacket): void;
  /** Sends a frame on its own connection. `done` gets the response frame or an error. */
  protected abstract exchange(
    to: string,
    frame: Uint8Array,
    packet: GoPacket,
    done: (answer: Uint8Array | Error) => void,
  ): void;
  /** Hands a message to the application. @returns `undefined` when it has no handler for the type. */
  protected abstract deliver(message: GoMessage): { reply?: unknown } | undefined;
  abstract stateChanged(node: GoNode, previous: GoState): void;
  abstract metadataChanged(node: GoNode): void;
  /** A join got no response, or was rejected. */
  protected abstract joinFailed(address: string, reason: string, refused: boolean): void;
  /** A frame or its payload could not be read. */
  protected abstract unreadable(reason: string): void;

  /** A new HLC time: microseconds since 2025 and a counter of ten bits. */
  now(): bigint {
    const time = BigInt(Math.floor((this.epochMs + this.nowMs - Date.UTC(2025)) * 1000)) << 10n;
    this.#lastTime = time > this.#lastTime ? time : this.#lastTime + 1n;
    return this.#lastTime;
  }

  /** Starts as a new process, with an empty table. */
  protected start(): void {
    this.state = 'alive';
    this.table.clear();
    this.election = undefined;
    this.#seeds = [];
    this.#joinQueue = [];
    this.#joinsUnderWay = 0;
    this.#history = new Map();
    this.#metadataTime = this.#startTime = this.now();
    this.#every(METADATA_GOSSIP_MS, METADATA_GOSSIP_MS / 4, () => this.#gossipMetadata());
    this.#every(STATE_GOSSIP_MS, STATE_GOSSIP_MS / 2, () => this.#exchangeStates());
    this.#every(HEALTH_CHECK_MS, 0, () => this.#check('alive', (node) => this.nowMs - node.heardMs > SUSPECT_MS));
    this.#every(SUSPECT_RETRY_MS, 0, () => this.#check('suspect', () => true));
    const deadRetryMs = since('0.34', this.format) ? QUICK_DEAD_RETRY_MS : DEAD_RETRY_MS;
    this.#every(deadRetryMs, 0, () => this.#check('dead', (node) => this.table.ageMs(node) < DEAD_RETRY_FOR_MS));
    this.#every(CLEANUP_MS, CLEANUP_MS / 4, () => {
      for (const node of this.table.in('leaving'))
        if (this.table.ageMs(node) > LEAVING_MS) this.table.setState(node, 'dead');
    });
    const retrySeeds = () => {
      for (const seed of this.#seeds) this.#queueJoin(seed);
      this.#exchangeStates();
    };
    this.after(3000 + this.random.unit() * 2000, () => {
      retrySeeds();
      this.after(5000 + this.random.unit() * 2000, () => {
        retrySeeds();
        this.#every(RECOVERY_MS, 0, () => {
          if (this.table.aliveCount > Math.ceil(this.#seeds.length / 2)) return;
          for (const seed of this.#seeds) this.#queueJoin(seed);
        });
      });
    });
  }

  #every(ms: number, jitterMs: number, run: () => void): void {
    const again = () => {
      run();
      this.after(ms, again);
    };
    this.after(this.random.unit() * jitterMs + ms, again);
  }

  // The API that a Go program calls.

  /** Joins all these addresses at once. `done` is called when each has responded or failed. */
  join(addresses: string | readonly string[], done: () => void = () => {}): void {
    const others = [addresses].flat().filter((address) => address !== this.address);
    let left = others.length;
    for (const address of others) {
      this.#join(address, () => {
        if (--left > 0) return;
        this.#seeds.push(...others);
        done();
      });
    }
    if (others.length === 0) done();
  }

  broadcast(data: unknown, { type = TYPE.user, tag, reliable = false }: SendOptions & { tag?: string } = {}): void {
    this.#enqueue({ ...this.#packet(type, this.#encoded(data), this.table.maxTtl), tag }, reliable, [this.id]);
  }

  tell({ id, address }: GoNode, data: unknown, { type = TYPE.user, reliable = false }: SendOptions = {}): void {
    this.#enqueue({ ...this.#packet(type, this.#encoded(data), 1), targetId: id }, reliable, [], [address]);
  }

  /** Sends a request. `done` gets the decoded response and its claimed sender, or an error. */
  ask(
    { id, address }: GoNode,
    data: unknown,
    done: (answer: unknown, senderId?: MemberId) => void,
    type: number = TYPE.user,
  ): void {
    const anything = { decode: (payload: Uint8Array) => this.format.codec.decode(payload) };
    this.#exchange(address, id, type, this.#encoded(data), anything, done);
  }

  setMetadata(metadata: GoMetadata): void {
    this.metadata = metadata;
    this.#metadataTime = this.now();
    this.#enqueue(this.#packet(TYPE.metadata, this.#own(), this.table.maxTtl), false, [this.id]);
  }

  /** Starts the library's leader election. */
  elect(minClusterSize = 0): void {
    const wallMs = () => this.epochMs + this.nowMs;
    this.election = new GoLikeElection(this, this.#incarnation, minClusterSize, wallMs, this.after.bind(this));
  }

  /** Sends the leave message. The process ends a tenth of a second later. */
  leave(): void {
    this.state = 'leaving';
    this.#enqueue(this.#packet(TYPE.leave, this.#encoded(null), this.table.maxTtl), false, [this.id]);
  }

  // Receiving.

  /**
   * Handles a frame.
   * @param source - `reliable` if it came over a connection.
   * @param answer - present if the frame came on its own connection. It is called at most once.
   * @returns whether the frame could be decoded.
   */
  receive(frame: Uint8Array, source: { reliable: boolean }, answer?: Answer): boolean {
    let packet: GoPacket | undefined;
    try {
      packet = decodeFrame(frame, this.format);
      this.take(packet, source.reliable, answer);
    } catch (error) {
      this.unreadable(error instanceof Error ? error.message : String(error));
      answer?.(undefined);
    }
    return packet !== undefined;
  }

  protected take(packet: GoPacket, reliable: boolean, answer?: Answer): void {
    const key = `${packet.senderId} ${packet.messageId}`;
    const { type, targetId, tag } = packet;
    const known = this.table.get(packet.senderId);
    if (
      packet.senderId === this.id ||
      (this.#history.get(key) ?? Number.NEGATIVE_INFINITY) > this.nowMs - HISTORY_MS ||
      (type !== TYPE.join && targetId !== undefined && targetId !== this.id)
    ) {
      answer?.(undefined);
      return;
    }
    this.#history.set(key, this.nowMs);
    if (known) known.heardMs = this.nowMs;
    if (known?.state === 'dead' && answer && since('0.34', this.format)) this.#check('dead', (node) => node === known);
    const isNewer = since('0.31', this.format);
    // Only newer versions forward a packet that came over a connection, and none forwards one that expects a response.
    if (!reliable || (isNewer && !answer)) this.#enqueue({ ...packet }, reliable, [this.id, packet.senderId]);
    if (
      (tag !== undefined && !(this.options.tags ?? []).includes(tag)) ||
      (!known && type !== TYPE.join && type !== TYPE.ping)
    ) {
      answer?.(undefined);
      return;
    }
    const handled = this.#handle(packet, known);
    // A connection for a type without a handler stays open until its deadline.
    if (!handled || !answer) return;
    // The library reuses the request's packet for the response, so the target id stays the same.
    if (handled.reply && packet.replyExpected) {
      const reply = { ...this.#packet(TYPE.reply, handled.reply, 1), targetId, tag };
      answer(this.#frame(isNewer ? { ...reply, messageId: packet.messageId } : reply));
    } else answer(undefined);
  }

  #handle(packet: GoPacket, known: GoNode | undefined): { reply?: Uint8Array } | undefined {
    const read = <T>(message: Message<T>) => {
      const said = message.decode(packet.payload, this.format.codec);
      this.#note(packet.senderId, said);
      return said;
    };
    if (packet.type === TYPE.join) return { reply: this.#onJoin(read(messages.join), known) };
    if (packet.type === TYPE.ping) {
      const { address } = read(messages.ping);
      if (known) this.#follow(known, address);
      else this.#queueJoin(address);
      const pong = { id: this.id, address: this.address, ...this.#self(), incarnation: this.#incarnation };
      return { reply: messages.pong.encode(pong, this.format.codec) };
    }
    if (!known) return {};
    switch (packet.type) {
      case TYPE.leave:
        this.table.setState(known, 'leaving');
        return {};
      case TYPE.metadata: {
        const update = read(messages.metadataUpdate);
        if (update.metadataTime >= known.metadataTime) this.#follow(known, update.address);
        this.table.updateMetadata(known, update);
        this.table.setState(known, update.state);
        return {};
      }
      case TYPE.pushPull: {
        this.#combine(read(messages.pushPull));
        const self = { id: this.id, address: this.address, stateTime: this.#startTime, ...this.#self() };
        return { reply: this.#entries([self], packet.senderId) };
      }
    }
    const { type, tag, targetId, replyExpected } = packet;
    const data = this.format.codec.decode(packet.payload);
    const message = { type, from: known, data, tag, direct: targetId !== undefined, replyExpected };
    const handled = this.election?.receive(message) ?? this.deliver(message);
    return handled && (handled.reply === undefined ? {} : { reply: this.#encoded(handled.reply) });
  }

  #onJoin(joiner: messages.Join, known: GoNode | undefined): Uint8Array {
    let reason = '';
    let node = known;
    if (joiner.id === this.id) reason = 'unable to join self';
    else if (joiner.protocolVersion !== 1) reason = `incompatible protocol version: ${joiner.protocolVersion} != 1`;
    else if (this.options.versionCheck && !this.options.versionCheck(joiner.applicationVersion)) {
      reason = `incompatible application version: ${joiner.applicationVersion}`;
    } else if (known) {
      this.#follow(known, joiner.address);
      this.table.setState(known, joiner.state);
    } else node = this.table.add(joiner.id, joiner.address, joiner.tags, joiner.state);
    if (node && reason === '') this.table.updateMetadata(node, joiner);
    const alive = this.table.in('alive').filter(({ id }) => id !== joiner.id);
    const nodes = reason === '' ? this.random.sample(alive, this.table.joinReplySize) : [];
    const { tags = [] } = this.options;
    const reply = { ...this.#self(), accepted: reason === '', reason, id: this.id, address: this.address, tags, nodes };
    return messages.joinReply.encode(reply, this.format.codec);
  }

  /** Since v0.31.1, a known node is followed to the address that it gives. Before, only a pong could change it. */
  #follow(node: GoNode, address: string | undefined): void {
    if (address && since('0.31', this.format)) node.address = address;
  }

  #combine(entries: readonly messages.StateEntry[] | null): void {
    for (const entry of entries ?? []) {
      if (entry.id === this.id) continue;
      const node = this.table.get(entry.id);
      const { metadata = {}, metadataTime = 0n } = entry;
      if (node && since('0.34', this.format)) this.table.updateMetadata(node, { metadata, metadataTime });
      const thinksAlive = entry.state === 'alive' || entry.state === 'suspect';
      if (!node) {
        if (thinksAlive) this.#queueJoin(entry.address);
        else this.table.add(entry.id, entry.address, [], entry.state).stateTime = entry.stateTime;
      } else if (entry.stateTime > node.stateTime && entry.state !== node.state) {
        const gone = node.state === 'dead' || node.state === 'leaving';
        if (thinksAlive && !gone) continue;
        this.table.setState(node, entry.state, entry.stateTime);
        if (thinksAlive) this.#queueJoin(entry.address);
      }
    }
  }

  // Background tasks.

  /** Joins by a few workers; what does not fit their queue is dropped. @source NumJoinWorkers and JoinQueueSize of the Go library */
  #queueJoin(address: string): void {
    if (this.#joinQueue.length < JOIN_QUEUE_SIZE) this.#joinQueue.push(address);
    this.#joinNext();
  }

  #joinNext(): void {
    const address = this.#joinsUnderWay < JOIN_WORKERS ? this.#joinQueue.shift() : undefined;
    if (address === undefined) return;
    this.#joinsUnderWay++;
    this.#join(address, () => {
      this.#joinsUnderWay--;
      this.#joinNext();
    });
  }

  #join(address: string, done: () => void): void {
    const { tags = [], applicationVersion = '' } = this.options;
    const self = { ...this.#self(), id: this.id, address: this.address, tags, applicationVersion, protocolVersion: 1 };
    const payload = messages.join.encode(self, this.format.codec);
    this.#exchange(address, NOBODY, TYPE.join, payload, messages.joinReply, (reply) => {
      if (reply instanceof Error) this.joinFailed(address, reply.message, false);
      else if (reply.accepted) this.#joined(reply);
      else this.joinFailed(address, reply.reason, true);
      done();
    });
  }

  #joined(reply: messages.JoinReply): void {
    const node = this.table.get(reply.id) ?? this.table.add(reply.id, reply.address, reply.tags, 'alive');
    this.#follow(node, reply.address);
    if (node.state === 'dead' && since('0.31', this.format)) this.table.setState(node, 'alive');
    this.table.updateMetadata(node, reply);
    for (const { id, address, tags } of reply.nodes ?? []) {
      const existing = this.table.get(id);
      if (id === this.id || (existing && existing.state !== 'dead' && existing.state !== 'leaving')) continue;
      if (!existing) this.table.add(id, address, tags, 'alive');
      this.#queueJoin(address);
    }
  }

  #gossipMetadata(): void {
    if (Number((this.now() - this.#metadataTime) >> 10n) <= (METADATA_GOSSIP_MS / 2) * 1000) return;
    const to = this.table.some(3, [this.id]).map(({ address }) => address);
    this.#enqueue(this.#packet(TYPE.metadata, this.#own(), this.table.maxTtl), false, [], to);
  }

  #exchangeStates(): void {
    if (this.table.nodes.length === 0) return;
    const entries = this.#entries([], this.id);
    for (const node of this.table.some(this.table.fanOut, [this.id])) {
      this.#exchange(node.address, node.id, TYPE.pushPull, entries, messages.pushPull, (reply) => {
        if (reply instanceof Error) return this.table.setState(node, 'suspect');
        if (node.state === 'suspect') this.table.setState(node, 'alive');
        node.heardMs = this.nowMs;
        this.#combine(reply);
      });
    }
  }

  #check(state: GoState, fits: (node: GoNode) => boolean): void {
    const self = { id: this.id, address: this.address, ...this.#abilities };
    const ping = messages.ping.encode(self, this.format.codec);
    for (const node of this.table.in(state).filter(fits)) {
      this.#exchange(node.address, node.id, TYPE.ping, ping, messages.pong, (pong) => {
        if (!(pong instanceof Error)) {
          if (pong.address !== '') node.address = pong.address;
          this.table.updateMetadata(node, pong);
          this.table.setState(node, pong.state);
          if (state !== 'alive') this.table.setState(node, 'alive');
          node.heardMs = this.nowMs;
        } else if (state === 'alive') this.table.setState(node, 'suspect');
        else if (state === 'suspect' && this.table.ageMs(node) > DEAD_MS) this.table.setState(node, 'dead');
      });
    }
  }

  // Sending.

  #packet(type: number, payload: Uint8Array, ttl: number): GoPacket {
    const { id: senderId } = this;
    const messageId = this.now();
    return { type, senderId, targetId: undefined, tag: undefined, messageId, ttl, replyExpected: false, payload };
  }

  #encoded(data: unknown): Uint8Array {
    return this.format.codec.encode(data);
  }

  #self(): messages.OwnState {
    const { metadata, state } = this;
    return { metadataTime: this.#metadataTime, metadata, state, ...this.#abilities };
  }

  get #abilities(): messages.Abilities {
    return since('0.31', this.format) ? ABILITIES : {};
  }

  /** Like Go's, it is too large for a number. */
  get #incarnation(): bigint | undefined {
    return since('0.34', this.format) ? this.#startTime : undefined;
  }

  #note(senderId: MemberId, said: unknown): void {
    const { keyWindow, keeps } = (said ?? {}) as messages.Abilities;
    if (keyWindow || keeps) this.able.add(senderId);
  }

  #own(): Uint8Array {
    const address = since('0.31', this.format) ? this.address : undefined;
    return messages.metadataUpdate.encode({ ...this.#self(), address }, this.format.codec);
  }

  #entries(self: readonly messages.StateEntry[], without: MemberId): Uint8Array {
    const hasMetadata = since('0.34', this.format);
    const entries = this.table
      .entries(self, without)
      .map(({ metadata, metadataTime, ...entry }) =>
        hasMetadata && metadataTime ? { ...entry, metadata, metadataTime } : entry,
      );
    return messages.pushPull.encode(entries.length > 0 ? entries : null, this.format.codec);
  }

  #frame(packet: GoPacket): Uint8Array {
    return encodeFrame(packet, this.format);
  }

  /** Sends a request to its target. A response that cannot be decoded counts as none. */
  #exchange<T>(
    address: string,
    targetId: MemberId,
    type: number,
    payload: Uint8Array,
    expected: Pick<Message<T>, 'decode'>,
    done: (reply: T | Error, senderId?: MemberId) => void,
  ): void {
    const packet = { ...this.#packet(type, payload, 1), targetId, replyExpected: true };
    this.exchange(address, this.#frame(packet), packet, (answer) => {
      if (answer instanceof Error) return done(answer);
      let reply: T;
      let senderId: MemberId;
      try {
        const read = decodeFrame(answer, this.format);
        senderId = read.senderId;
        reply = expected.decode(read.payload, this.format.codec);
        this.#note(senderId, reply);
        if (since('0.31', this.format)) checkReply(read, packet, reply);
      } catch (error) {
        return done(error instanceof Error ? error : new Error(String(error)));
      }
      done(reply, senderId);
    });
  }

  /** The library's `enqueuePacketForBroadcast`: one hop less, to those named or to a few at random. */
  #enqueue(packet: GoPacket, reliable: boolean, without: readonly MemberId[], to?: readonly string[]): void {
    if (packet.ttl === 0) return;
    packet.ttl--;
    const frame = this.#frame(packet);
    const some = () => this.table.some(this.table.fanOut, without, packet.tag).map(({ address }) => address);
    for (const address of to ?? some()) this.transmit(address, frame, reliable, packet);
  }
}

/** @throws Error: since v0.31 a reply must have the id of its request, and come from the request's target. */
function checkReply(reply: GoPacket, request: GoPacket, said: unknown): void {
  const asked = request.targetId === NOBODY ? (said as messages.JoinReply).id : request.targetId;
  if (reply.messageId !== request.messageId) throw new Error('the reply is not one to this request');
  if (reply.senderId !== asked) throw new Error('the reply is not from the node that was asked');
}
