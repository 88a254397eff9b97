/** Servers and tabs of any version in virtual time, with default timing. Each tab has a device of its own. */
import { onTestFinished } from 'vitest';
import * as gateway from '../../src/gateway/gateway.js';
import * as main from '../../src/index.js';
import * as websocket from '../../src/transport/websocket/websocket.js';
import { Harness, recorder } from './cluster-harness.js';
import { Device } from './device.js';
import { TRUSTING } from './trusting.js';

const TODAY = { '.': main, './gateway': gateway, './transport/websocket': websocket };
type Version = Omit<typeof TODAY, '.'> & { '.': Pick<typeof main, 'createCluster'> };

const URL = 'wss://balancer/';
export const note = main.defineMessage<string>(129);
export const ask = main.defineRequest<string, string>(130);

/** `done`, or the error of a call. `pending` until it settles. */
export function outcomeOf(call: Promise<unknown>): { value: unknown } {
  const outcome = { value: 'pending' as unknown };
  call.then(
    () => (outcome.value = 'done'),
    (error) => (outcome.value = error),
  );
  return outcome;
}

/** The notes that a member gets, without their padding. */
function listen(cluster: main.Cluster): string[] {
  const notes: string[] = [];
  cluster.on(note, ({ data }) => void notes.push(data.trim()));
  return notes;
}

export class TabWorld {
  readonly h = new Harness();
  readonly #servers: main.Cluster[] = [];
  #seed = 0;

  run(ms: number): Promise<void> {
    return this.h.clock.advance(ms);
  }

  /** Starts a gateway that joins the running ones. @param aheadMs - the error of its clock. */
  async server({ version = TODAY as Version, options = {} as gateway.GatewayInput, aheadMs = 0, limits = {} } = {}) {
    const { h } = this;
    const device = new Device(h.clock);
    device.wallMs = aheadMs;
    const transport = h.network.transport();
    const log = recorder();
    const cluster = await version['.'].createCluster({
      transport,
      clock: device.clock,
      seed: ++this.#seed,
      limits,
      logger: log,
    });
    onTestFinished(() => h.within(cluster.close(), 30_000));
    const [seed] = this.#servers;
    if (seed) await h.within(cluster.join(seed.address), 5000);
    this.#servers.push(cluster);
    const kill = () => {
      this.#servers.splice(this.#servers.indexOf(cluster), 1);
      return cluster.close();
    };
    const own = await version['./gateway'].createGateway(cluster, { ...TRUSTING, url: URL, ...options });
    return { cluster, gateway: own, device, log, notes: listen(cluster), kill };
  }

  /** Starts a leaf, and lets it settle. `to` is the server of its next connection. */
  async tab<To extends { gateway: gateway.Gateway }>(to: To, version: Version = TODAY) {
    const device = new Device(this.h.clock);
    const WebSocket = device.webSocket((socket) => tab.to.gateway.accept(socket, { url: URL, headers: new Headers() }));
    const transport = version['./transport/websocket'].webSocketTransport({ gateways: [URL], WebSocket });
    const log = recorder();
    const cluster = await version['.'].createCluster({
      transport,
      clock: device.clock,
      seed: ++this.#seed,
      logger: log,
    });
    onTestFinished(() => this.h.within(cluster.close(), 30_000));
    /** Each event that makes a page reload. */
    const reports: ('gap' | 'missedMs')[] = [];
    const tab = { cluster, id: cluster.id, device, to, log, notes: listen(cluster), reports, awayMs: 0 };
    cluster.on('gap', () => void reports.push('gap'));
    cluster.on('resumed', ({ awayMs, missedMs }) => {
      tab.awayMs = awayMs;
      if (missedMs > 0) reports.push('missedMs');
    });
    await this.run(12_000);
    return tab;
  }
}

/** Two gateways that have run for longer than they keep broadcasts, and a tab at the first. */
export async function tabWorld(
  { first = TODAY as Version, second = TODAY as Version, browser = TODAY as Version } = {},
  options: gateway.GatewayInput = {},
) {
  const w = new TabWorld();
  const [a, b] = [await w.server({ version: first, options }), await w.server({ version: second, options })];
  await w.run(70_000);
  return { w, a, b, tab: await w.tab(a, browser) };
}
