/** Every process sends and subscribes through the public API. This records what was accepted, received and reported. */
import type { Subscription } from '../../../../src/client/index.js';
import type { Exposed, GatewayInput } from '../../../../src/gateway/gateway.js';
import { defineMessage, defineRequest } from '../../../../src/index.js';
import { createChannels } from '../../../../src/modules/channel/index.js';
import { type Application, type Browser, Member, type Process, Server, sleep, type Workload } from '../application.js';
import { BLUE, type Fleet, type Replica } from './fleet.js';

const TYPES = {
  channel: defineMessage<number>('chat'),
  sendToUser: defineMessage<number>('notice'),
  broadcast: defineMessage<number>('news'),
};
const ROOM = 'room';
/** What a script asks a server. */
export const STATUS = defineRequest<null, boolean>('status');

export type Kind = keyof typeof TYPES;

export interface Sent {
  readonly n: number;
  readonly kind: Kind;
  readonly from: Process;
  /** The user or the tag that it is for. */
  readonly to: string | undefined;
  readonly calledMs: number;
  /** The server that took it, and when. A browser's call may wait for a gateway, so an earlier `gap` does not follow it. */
  taken: { by: Replica; atMs: number } | undefined;
  /** Absent until the call has settled. */
  isAccepted?: boolean;
}

export interface Gap {
  readonly atMs: number;
  readonly of: Member | undefined;
  /** The subscriber's server or gateway. */
  readonly at: Replica;
}

export class Subscriber {
  /** It is owed the messages that are sent from then on. */
  sinceMs = Number.POSITIVE_INFINITY;
  readonly received = new Set<number>();
  readonly gaps: Gap[] = [];
  /** When its leaf resumed after an outage. */
  readonly returnsMs: number[] = [];

  constructor(
    readonly kind: Kind,
    readonly process: Process,
  ) {}
}

/** Pages that are opened together have the same user. */
function userOf(browser: Process): string {
  const { browsers, leaves } = browser.app;
  return `user${Math.max(browsers.indexOf(browser as Browser), leaves.indexOf(browser as Member))}`;
}

export class Traffic implements Workload {
  readonly expose: readonly Exposed[];
  readonly gatewayOptions: GatewayInput;
  readonly sent: Sent[] = [];
  readonly subscribers: Subscriber[] = [];
  fleet!: Fleet;
  readonly #leavesSeeLeaves: boolean;
  /** The mean pause between the calls of a process. A later message reveals a missing one, so quiet runs hide more. */
  readonly #everyMs: number;
  readonly #rooms = new Map<Process, Subscription>();
  /** The gateway that has last admitted each browser. */
  readonly #gateways = new Map<Process, Replica>();

  constructor(private readonly app: Application) {
    this.#leavesSeeLeaves = app.random.below(2) === 0;
    this.#everyMs = [2000, 8000, 30_000][app.random.below(3)] as number;
    this.expose = [
      TYPES.channel,
      { message: TYPES.sendToUser, receiveOnly: true },
      { message: TYPES.broadcast, broadcast: true },
      ...(this.#leavesSeeLeaves ? [{ leaves: true as const }] : []),
    ];
    this.gatewayOptions = {
      authorize: ({ ticket }) => {
        const browser = app.processes.find(({ name }) => name === ticket) as Process;
        const gateway = this.fleet.replicaOf(app.world.time.current as Server) as Replica;
        app.log(`${browser.name} connects to ${gateway.server.name}`);
        this.#gateways.set(browser, gateway);
        gateway.admitted.set(browser, browser.nowMs);
        return { user: userOf(browser), tags: app.leaves[0] === browser ? [BLUE] : [] };
      },
    };
  }

  /** Whether a message is addressed to a subscriber. */
  isFor({ kind, from, to }: Sent, { kind: wanted, process }: Subscriber): boolean {
    if (kind !== wanted) return false;
    if (kind === 'sendToUser') return to === userOf(process);
    if (kind === 'channel') return from !== process || from instanceof Server;
    const isHidden = !this.#leavesSeeLeaves && !(from instanceof Server) && !(process instanceof Server);
    const isBlue =
      process instanceof Server ? process.cluster.self.tags.includes(BLUE) : process === this.app.leaves[0];
    return from !== process && !isHidden && (to === undefined || isBlue);
  }

  async member(member: Member): Promise<void> {
    const { app } = this;
    const { cluster } = member;
    const news = this.#subscriber('broadcast', member);
    cluster.on(TYPES.broadcast, ({ data }) => this.#receive(news, data));
    cluster.on('gap', (gap) => this.#gap(news, app.memberOf(gap.member?.id)));
    let wasIsolated = false;
    cluster.on('status', ({ previous }) => (wasIsolated ||= previous === 'isolated'));
    cluster.on('resumed', () => {
      if (wasIsolated) news.returnsMs.push(member.nowMs);
      wasIsolated = false;
    });
    cluster.on('state', ({ member: { id, state } }) =>
      app.log(`${member.name}: ${app.memberOf(id)?.name} is ${state}`),
    );
    if (member instanceof Server) {
      cluster.handle(STATUS, () => true);
      void this.#subscribe(member, () => member.channels.subscribe(ROOM));
      const replica = this.fleet.replicaOf(member) as Replica;
      while (replica.readyMs > member.nowMs) await sleep(50);
      news.sinceMs = replica.readyMs;
    } else {
      const channels = createChannels(cluster);
      const inbox = this.#subscriber('sendToUser', member);
      channels.on(TYPES.sendToUser, ({ data }) => this.#receive(inbox, data));
      channels.on('gap', () => this.#gap(inbox));
      while (!(await succeeds(cluster.join()))) await sleep(1000);
      news.sinceMs = inbox.sinceMs = member.nowMs;
      await this.#subscribe(member, () => channels.subscribe(ROOM));
    }
    await this.#work(member);
  }

  async client(browser: Browser): Promise<void> {
    const { client } = browser;
    const inbox = this.#subscriber('sendToUser', browser);
    client.on(TYPES.sendToUser, ({ data }) => this.#receive(inbox, data));
    client.on('gap', () => this.#gap(inbox));
    while (!(await succeeds(client.whenReady()))) await sleep(1000);
    inbox.sinceMs = browser.nowMs;
    await this.#subscribe(browser, () => client.subscribe(ROOM));
    await this.#work(browser);
  }

  /** Makes one call of each kind that a process has. Call it inside the process. */
  sendAll(from: Process): Promise<unknown> {
    return Promise.all(this.#kindsOf(from).map((kind) => this.#send(from, kind)));
  }

  #kindsOf(from: Process): Kind[] {
    if (from instanceof Server) return ['channel', 'sendToUser', 'broadcast'];
    return from instanceof Member ? ['channel', 'broadcast'] : ['channel'];
  }

  async #work(from: Process): Promise<void> {
    for (;;) {
      await sleep(-Math.log(1 - Math.random()) * this.#everyMs);
      if (!from.isActive || this.app.isStopping) return;
      await this.#send(from, this.fleet.oneOf(...this.#kindsOf(from)));
    }
  }

  async #send(from: Process, kind: Kind): Promise<void> {
    const { app, fleet } = this;
    const user = `user${app.random.below(Math.max(1, app.browsers.length))}`;
    const to = { channel: undefined, sendToUser: user, broadcast: fleet.oneOf(undefined, undefined, BLUE) }[kind];
    const [n, calledMs, own] = [this.sent.length, from.nowMs, fleet.replicaOf(from)];
    const sent: Sent = { n, kind, from, to, calledMs, taken: own && { by: own, atMs: calledMs } };
    this.sent.push(sent);
    app.log(`${from.name} sends ${kind} ${n}${to ? ` to ${to}` : ''}`);
    sent.isAccepted = await succeeds(this.#call(sent));
    sent.taken ??= { by: this.#gateways.get(from) as Replica, atMs: calledMs };
  }

  async #call({ n, kind, from, to }: Sent): Promise<unknown> {
    if (kind === 'broadcast') return (from as Member).cluster.broadcast(TYPES.broadcast, n, to ? { tag: to } : {});
    if (!(from instanceof Server)) return (this.#rooms.get(from) as Subscription).publish(TYPES.channel, n);
    if (kind === 'channel') return from.channels.publish(ROOM, TYPES.channel, n);
    return from.channels.sendToUser(to as string, TYPES.sendToUser, n);
  }

  async #subscribe(process: Process, subscribe: () => Promise<Subscription>): Promise<void> {
    let room: Subscription | undefined;
    while (!room && process.isActive) room = await subscribe().catch(() => sleep(1000).then(() => undefined));
    if (!room) return;
    const subscriber = this.#subscriber('channel', process);
    subscriber.sinceMs = process.nowMs;
    this.#rooms.set(process, room);
    room.on(TYPES.channel, ({ data }) => this.#receive(subscriber, data));
    room.on('gap', () => this.#gap(subscriber));
    room.on('closed', (error) => process.isActive && this.app.fail(`${process.name} lost its room: ${error?.message}`));
  }

  #subscriber(kind: Kind, process: Process): Subscriber {
    const subscriber = new Subscriber(kind, process);
    this.subscribers.push(subscriber);
    return subscriber;
  }

  #receive(subscriber: Subscriber, n: number): void {
    const { kind, process, received } = subscriber;
    const sent = this.sent[n] as Sent;
    if (!this.isFor(sent, subscriber) && sent.from !== process)
      this.app.fail(`${process.name} got ${kind} ${n}, which is for others`);
    received.add(n);
    const gateway = this.#gateways.get(sent.from);
    if (gateway?.server === process) sent.taken ??= { by: gateway, atMs: process.nowMs };
  }

  #gap({ kind, process, gaps }: Subscriber, of?: Member): void {
    this.app.log(`${process.name}: gap (${kind})${of ? ` of ${of.name}` : ''}`);
    gaps.push({
      atMs: process.nowMs,
      of,
      at: (this.#gateways.get(process) ?? this.fleet.replicaOf(process)) as Replica,
    });
  }
}

const succeeds = (call: Promise<unknown>) =>
  call.then(
    () => true,
    () => false,
  );
