/**
 * Hubs and browsers in virtual time, with skewed clocks, delays, crashes, restarts and partitions. The hubs
 * and the browsers' subscriptions are the real ones. Membership, streams and gateways are models.
 */

import { defineMessage } from '../../../../src/index.js';
import { Hub } from '../../../../src/modules/channel/hub/hub.js';
import { Random } from '../../../../src/protocol/random.js';
import { Timers } from '../../../../src/protocol/timers.js';
import type { Subscriber } from '../../../../src/subscriptions/port.js';
import { SubscriptionState } from '../../../../src/subscriptions/subscription.js';

const chat = defineMessage<string>('chat');
const encode = (text: string) => Uint8Array.from(text, (char) => char.charCodeAt(0));
const decode = (bytes: Uint8Array) => String.fromCharCode(...bytes);

/** A message that a hub has accepted, or whose sender got a confirmation. */
export interface Sent {
  readonly channel: string;
  readonly sender: string;
  readonly text: string;
  readonly atMs: number;
}

export class World {
  /** Whether hubs reach each other with direct packets. */
  hasDirect = true;
  readonly random: Random;
  readonly servers: Server[] = [];
  readonly browsers: Browser[] = [];
  readonly sent = new Map<string, Sent>();
  /** The guarantees' exception: messages of a server that was given up, and stopped before it reconnected. */
  readonly stranded = new Set<string>();
  /** Pairs of servers between which nothing passes. */
  readonly cuts = new Set<string>();
  nowMs = 0;
  readonly #timers = new Timers();

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  get serving(): Server[] {
    return this.servers.filter(({ state }) => state === 'serving');
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items[this.random.below(items.length)];
  }

  after(delayMs: number, run: () => void): () => void {
    const timer = this.#timers.schedule(this.nowMs + delayMs, run);
    return () => this.#timers.cancel(timer);
  }

  /** Mostly a few milliseconds, sometimes hundreds. */
  latency(): number {
    return this.random.unit() * (this.random.below(20) === 0 ? 300 : 8);
  }

  /** An ordered connection. */
  pipe(): (arrive: () => void) => void {
    let lastMs = 0;
    return (arrive) => {
      lastMs = Math.max(lastMs + 0.001, this.nowMs + this.latency());
      this.#timers.schedule(lastMs, arrive);
    };
  }

  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.#timers.nextMs <= endMs) {
      this.nowMs = Math.max(this.nowMs, this.#timers.nextMs);
      this.#timers.takeDue(this.nowMs)?.();
    }
    this.nowMs = endMs;
  }

  /** Lets subscriptions call their handlers. */
  async drain(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve));
  }

  isCut(a: Server, b: Server): boolean {
    return this.cuts.has(`${a.name} ${b.name}`) || this.cuts.has(`${b.name} ${a.name}`);
  }

  /** Starts a server. It learns of the others at once, and they learn of it by gossip. */
  start(): Server {
    const server = new Server(this, `s${this.servers.length}`);
    const running = this.servers.filter(({ state }) => state !== 'stopped');
    this.servers.push(server);
    // A seed may not know the newest members yet.
    for (const other of running) {
      const isKnown = other === running[0] || this.nowMs - other.startMs > 1000;
      if (isKnown) server.learn(other, 'alive');
      else this.after(this.random.below(500), () => other.state !== 'stopped' && server.learn(other, 'alive'));
      this.after(this.random.below(500), () => server.state !== 'stopped' && other.learn(server, 'alive'));
    }
    return server;
  }

  /** Cuts two servers apart. If that lasts, one or both declare the other dead. */
  partition(a: Server, b: Server, ms: number): void {
    if (a === b || this.isCut(a, b)) return;
    this.cuts.add(`${a.name} ${b.name}`);
    this.after(ms, () => this.cuts.delete(`${a.name} ${b.name}`));
    for (const [one, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const deadMs = 3000 + this.random.below(20_000);
      if (deadMs >= ms) continue;
      this.after(deadMs, () => one.learn(other, 'dead'));
      this.after(ms + this.random.below(2000), () => other.state !== 'stopped' && one.learn(other, 'alive'));
    }
  }

  note(at: Server, channel: string, sender: string, text: string): void {
    if (!this.sent.has(text) && at.isGivenUp) at.unseen.add(text);
    if (!this.sent.has(text)) this.sent.set(text, { channel, sender, text, atMs: this.nowMs });
  }
}

export class Server {
  readonly hub: Hub;
  readonly startMs: number;
  state: 'serving' | 'leaving' | 'stopped' = 'serving';
  /** Drops the next frame with operations that takes the stream. */
  losesFrame = false;
  /** What it has accepted since all others gave it up. */
  readonly unseen = new Set<string>();
  readonly #members = new Map<string, 'alive' | 'dead' | 'left'>();
  readonly #streams = new Map<Server, { pipe: ReturnType<World['pipe']>; queue: (() => void)[] }>();
  #isAwake = false;
  #timerMs = Number.POSITIVE_INFINITY;
  #published = 0;

  constructor(
    private readonly world: World,
    readonly name: string,
  ) {
    const { random } = world;
    const rate = 1 + (random.unit() - 0.5) / 100;
    const named = (id: string) => world.servers.find((one) => one.name === id) as Server;
    this.startMs = world.nowMs;
    this.hub = new Hub({
      self: name,
      epochMs: 1.8e12 + random.below(600_000),
      messageBytesMax: 2000,
      queueBytesMax: 2 ** 24,
      now: () => world.nowMs * rate,
      random: () => random.uint32() || 1,
      send: (to, frame) => this.#send(named(to), frame),
      direct: {
        reaches: () => world.hasDirect,
        send: (ids, packet) => {
          for (const id of ids) this.#sendDirect(named(id), packet);
        },
        overdue: () => {},
      },
      probe: (id) => this.#probe(named(id)),
      wake: (atMs) => (atMs === undefined ? this.#wake() : this.#arm(atMs)),
      afterTurn: (run) => world.after(0, run),
      count: () => {},
    });
    this.hub.mesh.isJoined = true;
    const run = () => {
      this.#timerMs = Number.POSITIVE_INFINITY;
      this.#wake();
    };
    this.#arm = (hubMs) => {
      const atMs = hubMs / rate + 0.01;
      if (atMs >= this.#timerMs) return;
      this.#timerMs = atMs;
      world.after(atMs - world.nowMs, () => this.#timerMs === atMs && run());
    };
    this.#wake();
  }

  readonly #arm: (hubMs: number) => void;

  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.world.after(this.world.random.unit(), () => {
      this.#isAwake = false;
      if (this.state === 'stopped') return;
      this.hub.run();
      this.#arm(this.hub.wakeAtMs);
    });
  }

  /** Every other server is cut off from this one, and has declared it dead. */
  get isGivenUp(): boolean {
    const others = this.world.servers.filter((one) => one !== this && one.state !== 'stopped');
    return (
      others.length > 0 && others.every((one) => this.world.isCut(one, this) && one.#members.get(this.name) === 'dead')
    );
  }

  learn(other: Server, state: 'alive' | 'dead' | 'left'): void {
    if (this.state === 'stopped') return;
    this.#members.set(other.name, state);
    if (state === 'alive') {
      other.unseen.clear();
      this.hub.mesh.found(other.name);
    } else {
      this.#streams.get(other)?.queue.splice(0);
      this.hub.mesh.gone(other.name, state === 'dead');
    }
  }

  #probe(other: Server): void {
    const { world } = this;
    const known = this.#members.get(other.name);
    const isReachable = other.state !== 'stopped' && !world.isCut(this, other);
    const local = known === undefined ? 'unknown' : known === 'dead' ? 'dead' : known === 'left' ? 'none' : undefined;
    const result = local ?? (isReachable ? (other.hub.isHub ? 'hub' : 'none') : 'failed');
    world.after(result === 'failed' ? 2000 : world.latency(), () => this.hub.mesh.probed(other.name, result));
  }

  #send(to: Server, frame: Uint8Array): void {
    const { world } = this;
    if (this.#members.get(to.name) === 'dead') return;
    if (this.losesFrame && frame.length > 50) {
      this.losesFrame = false;
      return;
    }
    const stream = this.#streams.get(to) ?? { pipe: world.pipe(), queue: [] };
    this.#streams.set(to, stream);
    const flush = () => {
      if (this.state === 'stopped') return;
      if (world.isCut(this, to)) world.after(200, flush);
      else for (const arrive of stream.queue.splice(0)) stream.pipe(arrive);
    };
    if (stream.queue.push(() => to.#receive(this, frame)) === 1) flush();
  }

  /** Most packets keep their order with the stream. Some are lost, late, or replayed to any server. */
  #sendDirect(to: Server, packet: Uint8Array): void {
    const { world } = this;
    const dice = world.random.below(100);
    const arrive = (at = to) => at.#receive(this, packet, true);
    if (dice < 3) world.after(world.random.below(3000), () => arrive(world.pick(world.servers)));
    if (dice === 3) world.after(world.latency(), () => this.hub.mesh.interrupted(to.name));
    if (world.isCut(this, to) || dice === 3 || dice === 4) return;
    if (dice === 5 || dice === 6) world.after(world.random.below(50), arrive);
    else this.#streams.get(to)?.pipe(arrive);
  }

  #receive(from: Server, frame: Uint8Array, isDirect = false): void {
    if (this.state !== 'stopped' && (this.#members.get(from.name) ?? 'alive') === 'alive')
      this.hub.receive(from.name, frame, isDirect);
  }

  publish(channel: string): void {
    const text = `${this.name}/${channel}#${++this.#published}`;
    this.hub.publish({ channel, type: 'chat', payload: encode(text) }, 'accepted', () =>
      this.world.note(this, channel, `${this.name}/${channel}`, text),
    );
  }

  leave(): void {
    this.state = 'leaving';
    this.hub.leave(() => this.world.after(0, () => this.#stop('left', 0)));
  }

  crash(): void {
    this.#stop('dead', 6000);
  }

  #stop(how: 'left' | 'dead', detectionMs: number): void {
    const { world } = this;
    this.state = 'stopped';
    if (this.isGivenUp) for (const text of this.unseen) world.stranded.add(text);
    for (const browser of world.browsers) if (browser.server === this) browser.move(1000);
    for (const other of world.servers) world.after(world.random.below(detectionMs + 50), () => other.learn(this, how));
  }
}

/** One subscription of a browser, and the gateway's side of its connection. */
export class Browser {
  readonly received: string[] = [];
  readonly gapsMs: number[] = [];
  readonly state: SubscriptionState;
  server: Server | undefined;
  /** When it was ready for the first time. */
  readyMs = Number.POSITIVE_INFINITY;
  presence = 'new';
  isClosed = false;
  readonly unconfirmed = new Map<number, string>();
  readonly #confirmed = new Set<number>();
  #seq = 0;
  #advancedMs = 0;
  #connection:
    | { isReady: boolean; up(act: (hub: Hub, subscriber: Subscriber) => void): void; down(arrive: () => void): void }
    | undefined;

  constructor(
    private readonly world: World,
    readonly name: string,
    readonly channel: string,
    readonly user: string,
  ) {
    const unused = () => {
      throw new Error('the simulation does not use this');
    };
    this.state = new SubscriptionState(channel, {
      clock: { now: () => world.nowMs, schedule: (ms, run) => world.after(ms, run) },
      decode,
      failed: unused,
      publish: unused,
      setPresence: unused,
      unsubscribe: unused,
    });
    this.state.subscription.on(chat, ({ data }) => this.received.push(data));
    // The event itself would come too late to read the virtual time.
    this.state.gap = () => void this.gapsMs.push(world.nowMs);
    world.browsers.push(this);
    this.#connect();
  }

  #connect(): void {
    const { world, state } = this;
    const server = world.pick(world.serving);
    if (this.isClosed) return;
    if (!server) return void world.after(500, () => this.#connect());
    const [upPipe, downPipe] = [world.pipe(), world.pipe()];
    // What the browser has sent may still arrive after it has moved.
    const up = (act: (hub: Hub, subscriber: Subscriber) => void) =>
      upPipe(() => (server.state === 'serving' ? act(server.hub, subscriber) : down(() => this.move(100))));
    const down = (arrive: () => void) => downPipe(() => this.#connection === connection && arrive());
    const connection = { isReady: false, up, down };
    const subscriber: Subscriber = {
      channel: this.channel,
      sender: this.name,
      user: this.user,
      reads: true,
      watches: true,
      ready: (position, present) => {
        world.after(0, ping);
        down(() => {
          state.ready(position, present);
          connection.isReady = true;
          this.readyMs = Math.min(this.readyMs, world.nowMs);
          for (const seq of this.unconfirmed.keys()) this.#send(seq);
        });
      },
      message: (message) => down(() => state.message(message)),
      presence: (changes) => down(() => state.presence(changes)),
      gap: () => down(() => state.gap()),
      ended: ({ code }) => down(() => (code === 'ERR_REFUSED' ? this.close() : this.move(500))),
    };
    const ping = () => {
      if (this.#connection !== connection || server.state !== 'serving') return;
      const position = server.hub.position();
      down(() => {
        state.advance(position);
        this.#advancedMs = world.nowMs;
      });
      world.after(world.random.below(3000), ping);
    };
    this.server = server;
    this.#connection = connection;
    const options = { position: state.position, presence: encode(this.presence) };
    up((hub) => hub.attach(subscriber, options));
  }

  /** Loses the connection, which the gateway notices late, and connects to any server. */
  move(awayMsMax: number): void {
    const { world } = this;
    const connection = this.#connection;
    if (!connection) return;
    this.#connection = undefined;
    this.server = undefined;
    world.after(world.random.below(4000), () => connection.up((hub, subscriber) => hub.detach(subscriber, true)));
    // Without a new position, two absences count as one.
    const isBehind = world.nowMs - this.#advancedMs > 5000;
    world.after(world.random.below(isBehind ? 20 : awayMsMax), () => this.#connect());
  }

  publish(): void {
    if (this.isClosed) return;
    this.unconfirmed.set(++this.#seq, `${this.name}#${this.#seq}`);
    if (this.#connection?.isReady) this.#send(this.#seq);
  }

  #send(seq: number): void {
    const { channel, name, user, unconfirmed, server } = this;
    const text = unconfirmed.get(seq) as string;
    const connection = this.#connection;
    connection?.up((hub) => {
      const confirm = () => {
        // Confirmations count only without a hole before them.
        this.#confirmed.add(seq);
        for (const open of unconfirmed.keys()) if (!this.#confirmed.has(open) || !unconfirmed.delete(open)) break;
      };
      this.world.note(server as Server, channel, name, text);
      const draft = { channel, type: 'chat', payload: encode(text), sender: name, seq, user };
      hub.publish(draft, 'processed', () => connection.down(confirm));
    });
  }

  setPresence(state: string): void {
    this.presence = state;
    this.#connection?.up((hub, subscriber) => hub.setPresence(subscriber, encode(state)));
  }

  close(): void {
    this.isClosed = true;
    this.#connection?.up((hub, subscriber) => hub.detach(subscriber, false));
    this.#connection = undefined;
    this.server = undefined;
  }
}
