/** Three servers are replaced one by one under traffic, in virtual time. Pages of both versions stay open. */
import { expect, onTestFinished, test } from 'vitest';
import type { Subscription } from '../../../src/client/index.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { Harness, recorder } from '../../support/cluster-harness.js';
import { Device } from '../../support/device.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const BALANCER = 'wss://balancer/';
const TICK_MS = 200;
const note = defineMessage<[topic: string, n: number]>('note');
const order = defineRequest<string, string>('order');

/** The numbers that were sent or received, by topic. A topic has one sender and one route, and so an order. */
type Log = Record<string, number[]>;

function append(log: Log, topic: string, n: number): void {
  log[topic] = [...(log[topic] ?? []), n];
}

class Deployment {
  readonly h = new Harness();
  /** The servers behind the load balancer. */
  readonly servers: Awaited<ReturnType<Deployment['startServer']>>[] = [];
  readonly pages: Awaited<ReturnType<Deployment['openPage']>>[] = [];
  readonly sent: Log = {};
  /** The orders that pages have requested, and those that a handler has run for. */
  readonly orders = { requested: [] as string[], handled: [] as string[] };
  /** Gaps, closed subscriptions and failed calls. */
  readonly troubles: string[] = [];
  readonly #calls: Promise<unknown>[] = [];
  #count = 0;
  #connections = 0;

  #options() {
    return { clock: this.h.clock, seed: ++this.#count, logger: recorder() };
  }

  async startServer(version: Version, seed: string | undefined) {
    const transport = this.h.network.transport();
    const cluster = await version['.'].createCluster({ transport, tags: ['api'], ...this.#options() });
    onTestFinished(() => this.h.within(cluster.close(), 30_000));
    cluster.handle(order, ({ data }) => {
      this.orders.handled.push(data);
      return data;
    });
    const channels = version['./channels'].createChannels(cluster);
    const store = await version['./store'].createStore(cluster);
    if (seed) await this.h.within(cluster.join(seed), 5000);
    const gateway = await version['./gateway'].createGateway(cluster, {
      url: BALANCER,
      channels,
      expose: [note, order, { leaves: 'none' }],
      authorize: ({ ticket }) => ({ user: ticket }),
      authorizeChannel: () => true,
    });
    await this.h.clock.advance(2000);
    return { name: `server ${this.#count}`, cluster, channels, store, gateway };
  }

  /** Opens a page. The load balancer gives connections to the servers in turn. */
  async openPage(version: Version, kind: 'client' | 'leaf') {
    const options = this.#options();
    const name = `${version.name} ${kind} ${options.seed}`;
    const counts = { connections: 0 };
    const WebSocket = new Device(this.h.clock).webSocket((socket) => {
      counts.connections++;
      const server = this.servers[this.#connections++ % this.servers.length];
      server?.gateway.accept(socket, { url: BALANCER, headers: new Headers() });
    });
    const dial = { gateways: [BALANCER], ticket: 'ada', WebSocket };
    const received: Log = {};
    const keep = ({ data }: { data: [string, number] }) => append(received, ...data);
    const report = (event: string) => () => void this.troubles.push(`${name}: ${event}`);
    let room: Subscription;
    let request: (id: string) => Promise<string>;
    if (kind === 'client') {
      const client = version['./client'].connect({ ...dial, clock: options.clock, logger: options.logger });
      onTestFinished(() => void client.close());
      client.on(note, keep);
      client.on('gap', report('gap in the inbox'));
      room = await this.h.within(client.subscribe('room'), 5000);
      request = (id) => client.request(order, id);
    } else {
      const transport = version['./transport/websocket'].webSocketTransport(dial);
      const leaf = await version['.'].createCluster({ transport, ...options });
      onTestFinished(() => this.h.within(leaf.close(), 30_000));
      leaf.on(note, keep);
      leaf.on('gap', report('gap in the broadcasts'));
      const channels = version['./channels'].createChannels(leaf);
      channels.on(note, keep);
      channels.on('gap', report('gap in the inbox'));
      room = await this.h.within(channels.subscribe('room'), 5000);
      const group = version['./group'].createGroup(leaf, { tag: 'api' });
      request = (id) => group.requestAny(order, id);
    }
    room.on(note, keep);
    room.on('gap', report('gap in the room'));
    room.on('closed', report('closed'));
    return { name, kind, counts, received, room, request };
  }

  #watch(what: string, call: Promise<unknown>): void {
    this.#calls.push(call.catch((error) => this.troubles.push(`${what}: ${error}`)));
  }

  #send(topic: string, send: (data: [string, number]) => Promise<unknown>): void {
    const n = this.sent[topic]?.length ?? 0;
    append(this.sent, topic, n);
    this.#watch(`${topic} ${n}`, send([topic, n]));
  }

  /** Lets every server and page send on each of its routes, again and again. */
  async runTraffic(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += TICK_MS) {
      for (const { name, cluster, channels, store } of this.servers) {
        this.#send(`room, ${name}`, (data) => channels.publish('room', note, data));
        this.#send(`inbox, ${name}`, (data) => channels.sendToUser('ada', note, data));
        this.#send(`broadcast, ${name}`, (data) => cluster.broadcast(note, data));
        this.#send(`store, ${name}`, async (data) => store.set(data.join(), true));
      }
      for (const { name, room, request } of this.pages) {
        this.#send(`room, ${name}`, (data) => room.publish(note, data));
        const id = `order ${this.orders.requested.length} of ${name}`;
        this.orders.requested.push(id);
        this.#watch(id, request(id));
      }
      await this.h.clock.advance(TICK_MS);
    }
  }

  /** Starts a successor for the oldest server, which then shuts down. */
  async replaceOldest(version: Version): Promise<void> {
    this.servers.push(await this.startServer(version, this.servers.at(-1)?.cluster.address));
    await this.runTraffic(1000);
    let hasLeft = false;
    const left = this.servers.shift()?.cluster.leave();
    this.#watch(
      'leave',
      Promise.resolve(left).finally(() => (hasLeft = true)),
    );
    while (!hasLeft) await this.runTraffic(TICK_MS);
    await this.runTraffic(1000);
  }

  async settle(): Promise<void> {
    await this.h.within(Promise.all(this.#calls), 30_000);
    await this.h.clock.advance(5000);
  }
}

await describeReleases('a rolling update', (released) => {
  test.each(bothWays(released))('from $name servers and back loses nothing', { timeout: 180_000 }, async (from, to) => {
    const d = new Deployment();
    while (d.servers.length < 3) d.servers.push(await d.startServer(from, d.servers[0]?.cluster.address));
    // Each server gets one page of each sort.
    for (const version of [released, today])
      for (const kind of ['client', 'leaf'] as const)
        for (const _ of d.servers) d.pages.push(await d.openPage(version, kind));
    await d.h.clock.advance(2000);

    for (const version of [to, to, to, from, from, from]) await d.replaceOldest(version);
    await d.settle();

    expect(d.troubles).toEqual([]);
    const sent = Object.entries(d.sent);
    for (const { name, kind, counts, received } of d.pages) {
      const routes = kind === 'leaf' ? /^(room|inbox|broadcast)/ : /^(room|inbox)/;
      const expected = sent.filter(([topic]) => routes.test(topic) && topic !== `room, ${name}`);
      expect(received, name).toEqual(Object.fromEntries(expected));
      expect(counts.connections, name).toBeGreaterThanOrEqual(3);
    }
    expect(d.orders.handled.sort()).toEqual(d.orders.requested.sort());
    const keys = sent.flatMap(([topic, all]) => (topic.startsWith('store') ? all.map((n) => `${topic},${n}`) : []));
    for (const { store } of d.servers) expect(new Set(store.keys())).toEqual(new Set(keys));
  });
});
