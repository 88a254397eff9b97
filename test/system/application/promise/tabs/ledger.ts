/** The servers and tabs of a browser's day use the public API. This records each call, arrival and report. */
import type { Subscription } from '../../../../../src/client/index.js';
import type { Exposed, GatewayInput } from '../../../../../src/gateway/gateway.js';
import { defineMessage, defineRequest, type GossipError } from '../../../../../src/index.js';
import { createChannels } from '../../../../../src/modules/channel/index.js';
import { type Application, type Browser, Member, type Process, Server, type Workload } from '../../application.js';

/** The number of a call, padded with spaces. */
type Text = string;

const TYPES = {
  channel: defineMessage<Text>('chat'),
  sendToUser: defineMessage<Text>('notice'),
  broadcast: defineMessage<Text>('news'),
  send: defineMessage<Text>('letter'),
};
const QUESTION = defineRequest<Text, null>('question');
const ROOM = 'room';
/** Longer than any reconnect, so that a request fails for a better reason than its timeout. */
const REQUEST = { timeoutMs: 60_000 };

export type Kind = keyof typeof TYPES | 'request';

export interface Call {
  readonly n: number;
  readonly kind: Kind;
  readonly from: Process;
  /** Absent if it is for all. */
  readonly to: Process | undefined;
  readonly calledMs: number;
  /** When the handler of each process got it. */
  readonly arrivals: Map<Process, number>;
  settled?: { atMs: number; error?: GossipError };
}

/** A `gap`, a `resumed` with `missedMs`, or the sender's `lost`. */
export interface Report {
  readonly atMs: number;
  readonly receiver: Process | undefined;
  readonly kinds: readonly Kind[];
  /** Absent if it is about all senders. */
  readonly sender?: Process | undefined;
}

export class Ledger implements Workload {
  readonly expose: readonly Exposed[] = [
    TYPES.channel,
    QUESTION,
    { message: TYPES.sendToUser, receiveOnly: true },
    { message: TYPES.broadcast, broadcast: true },
    { message: TYPES.send, direct: true },
    { leaves: true },
  ];
  readonly gatewayOptions: GatewayInput = {
    authorize: ({ ticket }) => {
      this.app.log(`${ticket} connects to ${(this.app.world.time.current as Server).name}`);
      this.connections.push({ name: ticket, atMs: this.app.nowMs });
      return { user: ticket };
    },
  };
  readonly calls: Call[] = [];
  readonly reports: Report[] = [];
  readonly connections: { name: string | undefined; atMs: number }[] = [];
  /** Each arrival, in order, and also a repeated one. */
  readonly arrivals: { call: Call; at: Process; atMs: number }[] = [];
  readonly rooms = new Map<Process, Subscription>();

  constructor(private readonly app: Application) {}

  /** The one server that subscribes. It has no browsers, and is never replaced. */
  get service(): Server {
    return this.app.servers[0] as Server;
  }

  async member(member: Member): Promise<void> {
    const { app } = this;
    const { cluster } = member;
    const isServer = member instanceof Server;
    cluster.on('lost', ({ id }) => this.#report('lost', app.memberOf(id), ['send'], member));
    cluster.handle(QUESTION, ({ data }) => this.#arrive(isServer ? this.service : member, data));
    for (const type of [TYPES.broadcast, TYPES.send]) cluster.on(type, ({ data }) => void this.#arrive(member, data));
    if (isServer) {
      if (member === this.service) this.#follow(member, await member.channels.subscribe(ROOM));
      return;
    }
    cluster.on('gap', ({ member: of }) =>
      this.#report('gap', member, of ? ['broadcast'] : ['broadcast', 'send'], app.memberOf(of?.id)),
    );
    cluster.on('resumed', ({ awayMs, missedMs }) => {
      app.log(`${member.name} has resumed after ${Math.round(awayMs)} ms`);
      if (missedMs > 0) this.#report('missedMs', member, ['broadcast', 'send']);
    });
    const channels = createChannels(cluster);
    channels.on(TYPES.sendToUser, ({ data }) => void this.#arrive(member, data));
    channels.on('gap', () => this.#report('gap', member, ['sendToUser']));
    await cluster.join();
    this.#follow(member, await channels.subscribe(ROOM));
  }

  async client(browser: Browser): Promise<void> {
    const { client } = browser;
    client.on(TYPES.sendToUser, ({ data }) => void this.#arrive(browser, data));
    client.on('gap', () => this.#report('gap', browser, ['sendToUser']));
    this.#follow(browser, await client.subscribe(ROOM));
  }

  /** Makes a call. Use it inside the sender's process. @param to - ignored by broadcasts and channels. */
  call(from: Process, kind: Kind, to: Process, bytes = 100): Call {
    const { app } = this;
    const n = this.calls.length;
    const isForAll = kind === 'broadcast' || kind === 'channel';
    const call: Call = { n, kind, from, to: isForAll ? undefined : to, calledMs: from.nowMs, arrivals: new Map() };
    this.calls.push(call);
    if (!(from instanceof Server)) app.log(`${from.name} calls ${describe(call)}`);
    this.#make(call, `${n}`.padEnd(bytes)).then(
      () => (call.settled = { atMs: from.nowMs }),
      (error) => {
        call.settled = { atMs: from.nowMs, error };
        app.log(`${describe(call)} rejects: ${error.message}`);
      },
    );
    return call;
  }

  async #make({ kind, from, to }: Call, text: Text): Promise<unknown> {
    if (kind === 'sendToUser') return (from as Server).channels.sendToUser(to?.name as string, TYPES[kind], text);
    if (kind === 'channel' && from instanceof Server) return from.channels.publish(ROOM, TYPES[kind], text);
    if (kind === 'channel') return this.rooms.get(from)?.publish(TYPES[kind], text);
    if (!(from instanceof Member)) return (from as Browser).client.request(QUESTION, text, REQUEST);
    if (kind === 'broadcast') return from.cluster.broadcast(TYPES[kind], text);
    const { id } = (to as Member).cluster;
    return kind === 'send'
      ? from.cluster.send(id, TYPES.send, text)
      : from.cluster.request(id, QUESTION, text, REQUEST);
  }

  #follow(process: Process, room: Subscription): void {
    this.rooms.set(process, room);
    room.on(TYPES.channel, ({ data }) => void this.#arrive(process, data));
    room.on('gap', () => this.#report('gap', process, ['channel']));
    room.on('closed', (error) => process.isActive && this.app.fail(`${process.name} lost its room: ${error?.message}`));
  }

  #arrive(at: Process, text: Text): null {
    const call = this.calls[Number(text)] as Call;
    const atMs = this.app.nowMs;
    this.arrivals.push({ call, at, atMs });
    if (!call.arrivals.has(at)) call.arrivals.set(at, atMs);
    return null;
  }

  #report(event: string, receiver: Process | undefined, kinds: readonly Kind[], sender?: Process): void {
    this.app.log(`${event} for ${receiver?.name} (${kinds})${sender ? ` of ${sender.name}` : ''}`);
    this.reports.push({ atMs: this.app.nowMs, receiver, kinds, sender });
  }
}

export const seconds = (ms: number) => (ms / 1000).toFixed(3);

export function describe({ n, kind, from, to, calledMs }: Call): string {
  return `${kind} ${n} of ${from.name}${to ? ` to ${to.name}` : ''} at ${seconds(calledMs)}`;
}
