/**
 * Four fuzzing roles: an unauthenticated peer, a page, a member with the key, and a Go peer. Each sends, in random
 * order, recorded packets (unchanged or mutated) and other packets that the formats allow.
 */

import { REVISION } from '../../../src/base/features.js';
import { Hlc } from '../../../src/base/hlc.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { resolveLogger } from '../../../src/base/logger.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { snappy } from '../../../src/compressor/snappy.js';
import type { Cluster, Transport } from '../../../src/index.js';
import type { Packet } from '../../../src/protocol/input.js';
import { Random } from '../../../src/protocol/random.js';
import { gossipV1 } from '../../../src/v1.js';
import { ALL_PACKETS } from '../../../src/wire/native/gateway-packets.js';
import type { MemberRecord, NativePacket, StreamPacket } from '../../../src/wire/packet.js';
import type { V1Message, V1Packet, V1State } from '../../../src/wire/v1/packet.js';
import { Wire } from '../../../src/wire/wire.js';
import { mutate } from '../../support/mutate.js';
import { PairSocket } from '../../support/socket-pair.js';
import { Bender } from './bend.js';
import { KEY, TICKET, VOTERS, type World } from './world.js';

/** A fuzzing peer. */
export interface Speaker {
  /** Sends one input. */
  say(): void;
  /** Disappears without a leave message. */
  stop(): Promise<void> | void;
}

export type Role = 'a stranger' | 'a page' | 'a member' | 'a Go peer';

const codec = msgpack();
const common = {
  codec,
  compressor: snappy(),
  compressBytesMin: Number.POSITIVE_INFINITY,
  limits: DEFAULT_LIMITS,
  packets: ALL_PACKETS,
};
const sealed = new Wire({ ...common, cipher: aesGcm([KEY]) }, gossipV1().wire);
const otherKey = new Wire({ ...common, cipher: aesGcm([new Uint8Array(32).fill(8)]) }, gossipV1().wire);
const open = new Wire(common, gossipV1().wire);

/** What a speaker knows of a cluster, in virtual time or on real transports. */
export interface Scene extends Pick<World, 'page' | 'session' | 'frames' | 'pageFrames' | 'newId'> {
  clock: Pick<World['clock'], 'epochMs' | 'now'>;
  servers: readonly { cluster: Cluster }[];
}

/** A packet and its frame. */
interface Said {
  packet: NativePacket;
  frame: Uint8Array;
}

/** A packet with a payload of a module or an application. */
type Carrier = Extract<NativePacket, { messageType: number }>;

/** The corpus that all roles use: the recorded packets, and ways to mutate them. */
export class Words {
  readonly random: Random;
  readonly bender: Bender;
  readonly #hlc: Hlc;
  /** Sample packets and their frames by kind, which combines the types of the packet and of its payload. */
  readonly #kinds = new Map<string, Said[]>();
  /** The kind that it sends most. Deep states are reached only by many packets of one kind. */
  readonly #topic: string;

  /** @param topic - the kinds to focus on. Default: chosen at random. */
  constructor(
    private readonly world: Scene,
    seed: number,
    topic = /./,
  ) {
    this.random = new Random(seed);
    this.#hlc = new Hlc(world.clock.epochMs);
    const members = [...world.servers.map(({ cluster }) => cluster), world.page];
    const words = [
      ...members.flatMap(({ id, address }) => [id, address, `${address}#1`]),
      ...['held', 'each', 'locks', 'lock/locks', 'count', 'election first', 'default', 'key 1', 'names'],
      // A session's number is one less than its first lock's token.
      world.session,
    ];
    this.bender = new Bender(this.random, () => [...words, this.time(), this.time() + (1n << 44n)]);
    for (const frame of world.frames) this.#hear(sealed.decode(frame, false) as Packet, frame);
    for (const frame of world.pageFrames) this.#hear(open.decode(frame, false) as Packet, frame);
    const topics = [...this.#kinds.keys()].filter((kind) => topic.test(kind));
    if (topics.length === 0) throw new Error(`no recorded packet matches ${topic}`);
    this.#topic = this.bender.pick(topics);
  }

  #hear(packet: Packet, frame: Uint8Array): void {
    if (packet.dialect === 'v1') return;
    if (packet.type === 'stream') for (const one of itemsOf(packet)) this.#hear(one, frame);
    if (packet.type === 'relay') {
      for (const one of packet.messages)
        this.#keep(`relay ${kindOf(one)}`, { packet: { ...packet, messages: [one] }, frame });
    } else this.#keep('messageType' in packet ? `${packet.type} ${kindOf(packet)}` : packet.type, { packet, frame });
  }

  #keep(kind: string, said: Said): void {
    const list = this.#kinds.get(kind) ?? [];
    this.#kinds.set(kind, list);
    // Keep the latest, because they match the members' current state.
    if (list.push(said) > 12) list.shift();
  }

  /** Picks a recorded packet. */
  heard(fits: (kind: string) => boolean = () => true): Said {
    const { bender, random } = this;
    const isTopic = fits(this.#topic) && random.below(3) > 0;
    const kind = isTopic ? this.#topic : bender.pick([...this.#kinds.keys()].filter(fits));
    return bender.pick(this.#kinds.get(kind) as Said[]);
  }

  /** The id of somebody else. */
  other(): string {
    const { servers, page } = this.world;
    return this.bender.pick([...servers.map(({ cluster }) => cluster), page]).id;
  }

  /** A new time for a message. */
  time(): bigint {
    return this.#hlc.now(this.world.clock.now());
  }

  #bent<T extends { messageType: number; payload: Uint8Array }>(message: T, by: string): T {
    const { bender, random } = this;
    let payload: Uint8Array;
    try {
      const value = codec.decode(message.payload);
      payload = codec.encode(bender.bend(random.below(2) === 0 ? renamed(value, by) : value));
    } catch {
      payload = bender.bend(message.payload) as Uint8Array;
    }
    const messageType = random.below(20) === 0 ? random.below(300) : message.messageType;
    return { ...message, messageType, payload, messageId: this.time() };
  }

  /** Returns a mutated packet from the given sender, with a new id so that it is not dropped as a replay. */
  packet(id: string, address: string): NativePacket {
    const { bender, random } = this;
    const heard = this.heard().packet;
    const own = replaced(heard, heard.from, id) as NativePacket;
    const to = 'to' in own && random.below(4) === 0 ? { to: bender.pick(this.world.servers).cluster.id } : {};
    if (own.type === 'relay') return { ...own, messages: own.messages.map((one) => this.#bent(one, address)) };
    if ('messageType' in own) return { ...this.#bent(own as Carrier, address), ...to };
    if (own.type === 'stream' && own.batch && random.below(4) > 0) {
      // Only the segments of a batch that opens a new stream are read.
      const batch = { ...own.batch, stream: this.time(), seq: 0, round: 0, opening: 0n };
      return bender.bend({ ...own, batch }, random.below(3)) as NativePacket;
    }
    return bender.bend({ ...own, ...to }, random.below(3)) as NativePacket;
  }

  /** A packet in the Go wire format. */
  v1(id: string, address: string): V1Packet {
    const { bender, random } = this;
    const about = bender.pick([
      ...this.world.servers.map(({ cluster }) => ({ id: cluster.id, address: cluster.address })),
      { id, address },
      { id: this.world.newId(), address: 'nowhere' },
    ]);
    const state = () => bender.pick<V1State>(['unknown', 'alive', 'suspect', 'dead', 'leaving']);
    const time = this.time();
    const own = { id, address, metadataTime: time, metadata: { go: random.below(9) }, tags: [] };
    const said = this.heard((kind) => /^(message|request) /.test(kind)).packet as Carrier;
    const { messageType, payload } = this.#bent(said, address);
    const data = { kind: 'data', payload } as const;
    const [type, message] = bender.pick<readonly [number, V1Message]>([
      [0, { kind: 'join-reply', accepted: true, reason: '', nodes: [{ ...about, tags: [] }], ...own }],
      [0, data],
      [1, { kind: 'join', protocolVersion: 1, applicationVersion: '', state: state(), ...own }],
      [2, { kind: 'leave' }],
      [3, { kind: 'push-pull', entries: [{ id: about.id, address: about.address, state: state(), stateTime: time }] }],
      [4, { kind: 'metadata', metadataTime: time, metadata: { a: 1 }, state: state() }],
      [5, { kind: 'ping', id: about.id, address: about.address }],
      ...Array<readonly [number, V1Message]>(5).fill([messageType, data]),
    ]);
    const targetId = random.below(2) === 0 ? { targetId: bender.pick(this.world.servers).cluster.id } : {};
    const head = { dialect: 'v1', type, senderId: id, messageId: time, ttl: random.below(6) } as const;
    const packet = { ...head, ...targetId, replyExpected: random.below(3) === 0, message };
    return bender.bend(packet, random.below(2)) as V1Packet;
  }

  /** Sends a frame to a server as a datagram, a reliable frame or an exchange. */
  send(transport: Transport, frame: Uint8Array): void {
    const to = this.bender.pick(VOTERS);
    const { random } = this;
    if (random.below(4) === 0) {
      transport.request(to, frame, { timeoutMs: 1000 }).catch(() => {});
    } else {
      const connection = random.below(2) === 0 ? 'shared' : 'single';
      transport.send(to, frame, { reliable: random.below(2) === 0, connection }).catch(() => {});
    }
  }

  /** Encodes a packet. If it cannot be encoded, returns bytes that are almost a valid frame. */
  encode(wire: Wire, packet: () => Packet): Uint8Array {
    for (let tries = 0; tries < 20; tries++) {
      try {
        return wire.encode(packet(), false) as Uint8Array;
      } catch {}
    }
    return mutate(this.random.uint32(), this.world.frames.slice(0, 100), 4);
  }
}

/** The whole messages and requests in a stream packet, each as a packet of its own. */
function itemsOf({ from, receiver: to, batch }: StreamPacket): Carrier[] {
  return (batch?.segments ?? []).flatMap(({ kind: type, route, messageId, code, total, payload }) =>
    (type === 'message' || type === 'request') && total === payload.length
      ? [{ type, from, to, ...route, messageId, messageType: code as number, payload }]
      : [],
  );
}

/** Classifies a message by its content too, because one type can have many meanings. */
function kindOf({ messageType, payload }: { messageType: number; payload: Uint8Array }): string {
  const kinds: unknown[] = [messageType];
  const look = (value: unknown) => {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return;
    for (const [key, one] of Object.entries(value)) {
      if (/^(type|do|q)$/.test(key)) kinds.push(one);
      else if (!Array.isArray(value)) look(one);
    }
  };
  try {
    look(codec.decode(payload));
  } catch {}
  return kinds.join(' ');
}

/** Returns a copy with one string replaced by another. */
function replaced(value: unknown, from: string, to: string): unknown {
  if (value === from) return to;
  if (Array.isArray(value)) return value.map((one) => replaced(one, from, to));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date) return value;
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, replaced(one, from, to)]));
}

/** Rewrites a voter's message as if another member had sent it. */
function renamed(value: unknown, by: string): unknown {
  const { m, ...others } = (value ?? {}) as { m?: { from?: unknown } };
  if (typeof m?.from !== 'string') return value;
  return { ...others, m: { ...m, from: m.from.replace(/^.*#/, `${by}#`) } };
}

/** Listens at an address without being a member. */
async function listen(
  world: World,
  address: string,
  answer: (frame: Uint8Array) => Uint8Array | undefined,
): Promise<Transport> {
  const transport = world.network.transport({ address });
  await transport.start({
    logger: resolveLogger(),
    limits: DEFAULT_LIMITS,
    receive: async (frame) => answer(frame),
    disconnected() {},
    count() {},
  });
  return transport;
}

/** Generates input of a peer without the key: five kinds for members, and one for a gateway, without a ticket. */
export function withoutKey(scene: Scene, words: Words, address: string) {
  const own = scene.newId();
  const { random } = words;
  const packet = () => words.packet(random.below(2) === 0 ? words.other() : own, address);
  return {
    toMember(how: number): Uint8Array {
      if (how === 0) return words.heard().frame;
      if (how === 1) return mutate(random.uint32(), scene.frames.slice(-200), 3);
      if (how === 2) return words.encode(otherKey, packet);
      if (how === 3) return words.encode(open, packet);
      return words.encode(open, () => words.v1(own, address));
    },
    toGateway: () => words.encode(open, () => ({ ...packet(), ticket: '' }) as NativePacket),
  };
}

async function stranger(world: World, words: Words): Promise<Speaker> {
  const transport = await listen(world, 'eve', () => undefined);
  const said = withoutKey(world, words, 'eve');
  const sockets: PairSocket[] = [];
  const { random } = words;
  return {
    say() {
      const how = random.below(6);
      if (how < 5) words.send(transport, said.toMember(how));
      else {
        // At the gateway, without a ticket.
        const socket = dialled(world);
        sockets.push(socket);
        if (random.below(5) > 0) socket.send('isogossip 1 -');
        for (let i = random.below(4); i > 0; i--) socket.send(said.toGateway() as Uint8Array<ArrayBuffer>);
        if (random.below(2) === 0) socket.close(1000);
      }
    },
    async stop() {
      for (const socket of sockets) socket.terminate();
      await transport.close();
    },
  };
}

/** What a page uses of its connection to the gateway. */
export type PageSocket = Pick<PairSocket, 'readyState' | 'send' | 'terminate'>;

/** An authorized page. @param dial - connects it to the gateway. */
export function page(scene: Scene, words: Words, dial: () => PageSocket): Speaker {
  const { random } = words;
  let id = scene.newId();
  let socket: PageSocket | undefined;
  const attach = () => {
    socket = dial();
    socket.send('isogossip 1 -');
    id = scene.newId();
    const record = {
      ...{ id, incarnation: 0n, version: 0n, state: 'alive', dialect: 'native', bilingual: false, address: '' },
      ...{ tags: [], protocolVersion: 1, applicationVersion: '', metadata: {}, metadataBytes: 0 },
    } as MemberRecord;
    const login = { proof: new Uint8Array(), ticket: TICKET, extensions: { revision: REVISION } };
    say({ type: 'attach', from: id, record, hidden: false, fingerprint: 0, members: 0, ...login });
  };
  const say = (packet: NativePacket) => socket?.send(open.encode(packet, false) as Uint8Array<ArrayBuffer>);
  return {
    say() {
      if (socket?.readyState !== 1) attach();
      const frame = words.encode(open, () => words.packet(random.below(4) === 0 ? words.other() : id, id));
      socket?.send((random.below(8) === 0 ? mutate(random.uint32(), [frame], 3) : frame) as Uint8Array<ArrayBuffer>);
    },
    stop: () => socket?.terminate(),
  };
}

/** A socket of a page in virtual time, connected to the gateway. */
function dialled(world: World): PairSocket {
  const socket = new PairSocket();
  world.dial(socket);
  return socket;
}

async function member(world: World, words: Words): Promise<Speaker> {
  const cluster: Cluster = await world.member('eve');
  await world.within(cluster.join('m1'), 5000);
  cluster.on({ type: 96, schema: undefined }, ({ data }) => {
    const to = String((data as { m?: { to?: unknown } }).m?.to);
    if (VOTERS.some((name) => to.startsWith(`${name}#`))) world.errors.push(`eve was taken for the voter ${to}`);
  });
  const { transport } = cluster.shell.framer;
  return {
    say: () =>
      words.send(
        transport,
        words.encode(sealed, () => words.packet(cluster.id, 'eve')),
      ),
    stop: () => cluster.close(),
  };
}

async function goPeer(world: World, words: Words): Promise<Speaker> {
  const id = world.newId();
  const transport = await listen(world, 'go', (frame) => {
    const packet = sealed.decode(frame, false) as Packet;
    if (packet.dialect !== 'v1' || !packet.replyExpected) return undefined;
    const own = { id, address: 'go', metadataTime: 1n, metadata: {} };
    const answers: Partial<Record<V1Message['kind'], V1Message>> = {
      join: { kind: 'join-reply', accepted: true, reason: '', tags: [], nodes: [], ...own },
      ping: { kind: 'pong', state: 'alive', ...own },
      'push-pull': { kind: 'push-pull', entries: [] },
    };
    const message = answers[packet.message.kind];
    if (!message) return undefined;
    const head = {
      dialect: 'v1',
      type: 0,
      senderId: id,
      messageId: words.time(),
      ttl: 1,
      replyExpected: false,
    } as const;
    return sealed.encode({ ...head, message }, false) as Uint8Array;
  });
  await world.within((world.servers[0] as { cluster: Cluster }).cluster.join('go'), 5000);
  return {
    say: () =>
      words.send(
        transport,
        words.encode(sealed, () => words.v1(words.random.below(4) === 0 ? words.other() : id, 'go')),
      ),
    stop: () => transport.close(),
  };
}

/** Starts a speaker in one of the roles. */
export async function speaker(role: Role, world: World, seed: number, topic?: RegExp): Promise<Speaker> {
  const words = new Words(world, seed, topic);
  if (role === 'a page') return page(world, words, () => dialled(world));
  const make = { 'a stranger': stranger, 'a member': member, 'a Go peer': goPeer }[role];
  return make(world, words);
}
