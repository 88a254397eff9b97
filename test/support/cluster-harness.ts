/** Members for tests of the public API, on a memory network in virtual time. Unhandled rejections fail the test. */
import { expect, onTestFinished } from 'vitest';
import { createGateway, type Gateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import { createCluster as createLeaf } from '../../src/index.browser.js';
import { type Cluster, type ClusterOptions, createCluster, type Logger } from '../../src/index.js';
import { createMemoryNetwork, type MemoryNetwork } from '../../src/transport/memory.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { PairSocket } from './socket-pair.js';
import { TRUSTING } from './trusting.js';
import { settled, VirtualClock } from './virtual-clock.js';

export { settled, VirtualClock };

/** Matches an error by its code and, optionally, its message. */
export const code = (wanted: string, message: string | RegExp = /^/) =>
  expect.objectContaining({
    code: wanted,
    message: message instanceof RegExp ? expect.stringMatching(message) : message,
  });

/** A function that throws. */
export const failing = (message: string) => (): never => {
  throw new Error(message);
};

/** A logger that records its lines as `level: message`, and their fields separately. */
export function recorder(): Logger & { lines: string[]; fields: (Record<string, unknown> | undefined)[] } {
  const lines: string[] = [];
  const fields: (Record<string, unknown> | undefined)[] = [];
  const at = (level: string) => (message: string, more?: Record<string, unknown>) => {
    lines.push(`${level}: ${message}`);
    fields.push(more);
  };
  return { lines, fields, debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

const open = new Set<Cluster>();
const unhandled: unknown[] = [];
process.on('unhandledRejection', (reason) => unhandled.push(reason));

/** Closes a member when its test ends. The test fails if there was an unhandled rejection. */
function closing<T extends Cluster>(cluster: T): T {
  if (open.size === 0) {
    onTestFinished(async () => {
      await Promise.all([...open].map((one) => one.close()));
      open.clear();
      await settled();
      expect(unhandled.splice(0)).toEqual([]);
    });
  }
  open.add(cluster);
  return cluster;
}

/** Two members that know each other, on a network of their own. */
export async function pair(
  a: Partial<ClusterOptions> = {},
  b: Partial<ClusterOptions> = a,
): Promise<[harness: Harness, a: Cluster, b: Cluster]> {
  const h = new Harness();
  return [h, ...(await h.pair(a, b))];
}

/** A member that knows nobody, on a network of its own. */
export async function alone(options: Partial<ClusterOptions> = {}): Promise<[harness: Harness, member: Cluster]> {
  const h = new Harness();
  return [h, await h.member(options)];
}

/** A network, a clock, and members on them. */
export class Harness {
  readonly network: MemoryNetwork = createMemoryNetwork();
  readonly clock = new VirtualClock();
  #made = 0;

  /** Starts a member that has not joined. Addresses are `m0`, `m1` … in order of creation. */
  async member(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const index = this.#made++;
    return closing(
      await createCluster({
        transport: this.network.transport({ address: `m${index}` }),
        preset: 'local',
        clock: this.clock,
        seed: index + 1,
        ...options,
      }),
    );
  }

  /** Members that all know each other. */
  async members(count: number, options: (index: number) => Partial<ClusterOptions> = () => ({})): Promise<Cluster[]> {
    const members: Cluster[] = [];
    for (let i = 0; i < count; i++) members.push(await this.member(options(i)));
    for (const member of members.slice(1)) await this.within(member.join('m0'), 5000);
    await this.clock.advance(2000);
    for (const member of members)
      expect(member.members().map(({ state }) => state)).toEqual(Array(count).fill('alive'));
    return members;
  }

  async pair(a: Partial<ClusterOptions> = {}, b: Partial<ClusterOptions> = a): Promise<[Cluster, Cluster]> {
    return (await this.members(2, (i) => (i === 0 ? a : b))) as [Cluster, Cluster];
  }

  /** Starts a leaf that dials the gateways in a map, by URL. The map may change while the leaf runs. */
  async leaf(
    gateways: ReadonlyMap<string, Gateway>,
    options: Partial<ClusterOptions> = {},
    ticket?: () => Promise<string>,
  ): Promise<Cluster> {
    class Dial extends PairSocket {
      constructor(url: string) {
        super();
        const theirs = new PairSocket();
        [this.peer, theirs.peer] = [theirs, this];
        queueMicrotask(() => {
          const gateway = gateways.get(url);
          if (!gateway) return this.ended(1006, '');
          for (const socket of [theirs, this]) socket.opened('');
          gateway.accept(theirs, { url, headers: new Headers() });
        });
      }
    }
    const transport = webSocketTransport({
      gateways: [...gateways.keys()],
      WebSocket: Dial,
      ...(ticket && { ticket }),
    });
    return closing(
      await createLeaf({ transport, preset: 'local', logger: {}, clock: this.clock, seed: ++this.#made, ...options }),
    );
  }

  /** Creates a gateway on a member, and returns a leaf that has joined through it. */
  async leafAt(member: Cluster, gateway: GatewayOptions = {}, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const url = 'wss://a/';
    const leaf = await this.leaf(
      new Map([[url, await createGateway(member, { ...TRUSTING, url, ...gateway })]]),
      options,
    );
    await this.within(leaf.join(), 5000);
    return leaf;
  }

  /** Advances time by up to `ms` until the promise settles, and returns its result. */
  async within<T>(promise: Promise<T>, ms: number): Promise<T> {
    let done = false;
    const finished = promise.finally(() => {
      done = true;
    });
    finished.catch(() => {});
    for (let passed = 0; passed <= ms && !done; passed += 50) await this.clock.advance(50);
    expect(done, `settled within ${ms} ms of virtual time`).toBe(true);
    return finished;
  }

  /** Advances time by up to `ms` until the condition is true. */
  async until(holds: () => boolean, ms: number): Promise<void> {
    for (let passed = 0; passed <= ms && !holds(); passed += 50) await this.clock.advance(50);
    expect(holds(), `held within ${ms} ms of virtual time`).toBe(true);
  }
}
