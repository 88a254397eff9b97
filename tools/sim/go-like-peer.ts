/** Runs the model of a Go peer on a simulation's clock and network, with an application that counts messages. */
import type { GossipError } from '../../src/base/errors.js';
import type { MemberId } from '../../src/base/member-id.js';
import { Random } from '../../src/protocol/random.js';
import type { Simulation } from '../../src/testing/index.js';
import type { Place } from '../../src/testing/place.js';
import { noTraffic } from '../../src/testing/traffic.js';
import type { GoPacket } from '../go-like/frame.js';
import { type GoMetadata, type GoState, TYPE } from '../go-like/messages.js';
import { shamaton } from '../go-like/msgpack.js';
import { type Answer, type GoMessage, GoPeer, type GoPeerOptions } from '../go-like/peer.js';
import type { GoNode } from '../go-like/table.js';

export interface GoLikeOptions extends GoPeerOptions {
  address?: string;
  /** How far its wall clock is ahead. Default 0. */
  clockAheadMs?: number;
  /** Handles requests of type 128. `undefined` means no handler, so the caller times out. */
  answer?: (data: unknown, from: number) => unknown;
}

export interface GoDelivery {
  atMs: number;
  from: number;
  data: unknown;
  tag: string;
  direct: boolean;
}

/** Source: TCPDeadline of the Go library. */
const TCP_DEADLINE_MS = 2000;

export class GoLikePeer extends GoPeer implements Place {
  process: Place['process'] = 'running';
  life = 0;
  readonly traffic = noTraffic();
  /** The errors of frames that it could not decode. */
  readonly broken: string[] = [];
  readonly deliveries: GoDelivery[] = [];
  /** How often each application message arrived, including duplicates. */
  readonly copies = new Map<string, number>();
  /** The packets of application messages that it has sent or forwarded. */
  spread = 0;
  /** Packets that arrived, by type and sender's number: `4 from 0`. */
  readonly received = new Map<string, number>();
  /** The pings that it has sent over connections, by member number. */
  readonly pings = new Map<number, number>();
  /** Why its joins were refused. */
  readonly rejections: string[] = [];
  /** Changes of states and metadata that it saw. */
  readonly events: { atMs: number; about: number; state: GoState }[] = [];
  readonly metadataEvents: { atMs: number; about: number; metadata: GoMetadata }[] = [];

  constructor(
    readonly sim: Simulation,
    id: MemberId,
    readonly index: number,
    seed: number,
    epochMs: number,
    override readonly options: GoLikeOptions,
  ) {
    const { address = `go${index - 1_000_000}`, clockAheadMs = 0 } = options;
    super(id, address, options, { codec: shamaton() }, new Random(seed), epochMs + clockAheadMs);
    sim.transport.bind(address, this);
    this.start();
  }

  get nowMs(): number {
    return this.sim.nowMs;
  }

  // Members by their numbers.

  sendTo(to: number, data: unknown, reliable = false): void {
    this.tell(this.#node(to), data, { reliable });
  }

  request(to: number, data: unknown): { value?: unknown; failed?: string; senderId?: MemberId } {
    const outcome: { value?: unknown; failed?: string; senderId?: MemberId } = {};
    this.ask(this.#node(to), data, (answer, senderId) => {
      Object.assign(outcome, answer instanceof Error ? { failed: answer.message } : { value: answer, senderId });
    });
    return outcome;
  }

  /** The state of a member in its table. */
  stateOf(about: number): GoState {
    return this.table.get(this.sim.id(about))?.state ?? 'unknown';
  }

  /** Numbers of those it sees in a state. */
  sees(state: GoState): number[] {
    return this.table
      .in(state)
      .map(({ id }) => this.sim.indexOf(id))
      .sort((a, b) => a - b);
  }

  #node(index: number): GoNode {
    const node = this.table.get(this.sim.id(index));
    if (!node) throw new Error(`${this.address} does not know ${index}`);
    return node;
  }

  // Its process.

  override leave(): void {
    super.leave();
    this.after(100, () => this.crash('killed'));
  }

  crash(how: 'killed' | 'silent' = 'killed'): void {
    if (this.process !== 'running') return;
    this.process = how;
    this.life++;
    this.sim.transport.broken(this.address, this);
  }

  /** Restarts with the same id and an empty table. */
  restart(address = this.address): void {
    this.crash();
    this.sim.transport.unbind(this.address);
    this.address = address;
    this.life++;
    this.process = 'running';
    this.sim.transport.bind(address, this);
    this.start();
  }

  // The network.

  refuse(): void {}

  disconnected(): void {}

  protected after(ms: number, run: () => void): void {
    const { life } = this;
    this.sim.transport.at(ms, () => {
      if (this.life === life && this.process === 'running') run();
    });
  }

  protected transmit(to: string, frame: Uint8Array, reliable: boolean, { type }: GoPacket): void {
    if (type >= TYPE.library) this.spread++;
    this.sim.transport.send(this, this.address, to, frame, reliable, () => {});
  }

  protected exchange(to: string, frame: Uint8Array, packet: GoPacket, done: (answer: Uint8Array | Error) => void) {
    if (packet.type === TYPE.ping) count(this.pings, this.sim.indexOf(packet.targetId as MemberId));
    const { life } = this;
    this.sim.transport.exchange(this, to, frame, TCP_DEADLINE_MS, (answer: Uint8Array | GossipError) => {
      if (this.life === life) done(answer);
    });
  }

  protected override take(packet: GoPacket, reliable: boolean, answer?: Answer): void {
    const { type, senderId, messageId } = packet;
    count(this.received, `${type} from ${this.sim.indexOf(senderId)}`);
    if (type >= TYPE.library) count(this.copies, `${senderId} ${messageId}`);
    super.take(packet, reliable, answer);
  }

  // Its application.

  protected deliver({ from, data, tag = '', direct, replyExpected }: GoMessage): { reply?: unknown } | undefined {
    const index = this.sim.indexOf(from.id);
    if (replyExpected) {
      const reply = this.options.answer?.(data, index);
      return reply === undefined ? undefined : { reply };
    }
    this.deliveries.push({ atMs: this.nowMs, from: index, data, tag, direct });
    return {};
  }

  stateChanged({ id, state }: GoNode): void {
    this.events.push({ atMs: this.nowMs, about: this.sim.indexOf(id), state });
  }

  metadataChanged({ id, metadata }: GoNode): void {
    this.metadataEvents.push({ atMs: this.nowMs, about: this.sim.indexOf(id), metadata });
  }

  protected joinFailed(_address: string, reason: string, refused: boolean): void {
    if (refused) this.rejections.push(reason);
  }

  protected unreadable(reason: string): void {
    this.broken.push(reason);
  }
}

function count<Key>(map: Map<Key, number>, key: Key): void {
  map.set(key, (map.get(key) ?? 0) + 1);
}

/** Starts a simulated Go peer that has not joined yet. */
export function addGoLike(sim: Simulation, options: GoLikeOptions = {}): GoLikePeer {
  return sim.addStation((id, index, seed, epochMs) => {
    return new GoLikePeer(sim, id, index, seed, epochMs, options);
  });
}
