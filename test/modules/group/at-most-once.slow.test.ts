/** `requestAny` moves a call to the next worker only if it certainly has not run. */
import { describe, expect, test, vi } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { type Cluster, type ClusterOptions, defineRequest, defineStream } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import type { Delivery } from '../../../src/protocol/delivery/delivery.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import type { PairSocket } from '../../support/socket-pair.js';
import { TRUSTING } from '../../support/trusting.js';
import { never, once, work } from './fleet.js';

const mayHaveRun = (wanted: string) => code(wanted, /may have run.*idempotent: true/);

/** `first` gets the next call, and hangs in it. The other worker responds. */
async function world(kind: string, tab: Partial<ClusterOptions> = {}) {
  const h = new Harness();
  /** The addresses whose incoming and outgoing frames vanish. */
  const [deaf, mute] = [new Set<string>(), new Set<string>()];
  const members = await h.members(4, (index) => {
    const address = `m${index}`;
    const transport = h.network.transport({ address });
    const { send } = transport;
    transport.send = async (to, ...rest) => (deaf.has(to) || mute.has(address) ? undefined : send(to, ...rest));
    return { transport, logger: recorder(), requestTimeoutMs: 60_000, tags: index > 1 ? ['worker'] : [] };
  });
  const [api, spare, ...workers] = members as [Cluster, Cluster, Cluster, Cluster];
  const gatewayAt = async (member: Cluster, url: string) =>
    [url, await createGateway(member, { ...TRUSTING, url })] as const;
  const gateways = new Map([await gatewayAt(api, 'wss://a/'), await gatewayAt(spare, 'wss://b/')]);
  const caller = kind === 'tab' ? await h.leaf(gateways, { requestTimeoutMs: 60_000, ...tab }) : api;
  if (kind === 'tab') await h.within(caller.join(), 5000);
  const group = createGroup(caller, { tag: 'worker' });
  const runs: string[] = [];
  let first: Cluster | undefined;
  for (const worker of workers) {
    worker.handle(once, ({ data }) => {
      if (!data) return worker.id;
      runs.push(worker === first ? 'first' : 'other');
      return worker === first ? never() : 'done';
    });
  }
  let latest: unknown;
  // One round, and half of the next.
  for (let calls = 0; calls < 3; calls++) latest = await h.within(group.requestAny(once, 0), 1000);
  first = workers.find(({ id }) => id !== latest) as Cluster;
  await h.clock.advance(500);
  const call = (options = {}, request = once) => group.requestAny(request, 1, options).catch((error) => error);
  const gateway = caller.self.via === spare.id ? spare : api;
  return { h, first, gateway, group, runs, call, deaf, mute };
}

describe.each(['server', 'tab'])('a call from a %s', (kind) => {
  test.each([0, 30_000])('is not repeated after a timeout (waitMs: %d)', async (waitMs) => {
    const { h, runs, call } = await world(kind);
    expect(await h.within(call({ timeoutMs: 1000, waitMs }), 1100)).toEqual(mayHaveRun('ERR_TIMEOUT'));
    expect(runs).toEqual(['first']);
  });

  const ENDS: [string, (worker: Cluster) => unknown][] = [
    ['crashes', (worker) => worker.close()],
    ['abandons it after a drain', (worker) => worker.leave({ timeoutMs: 200 })],
    ['abandons it at once', (worker) => worker.leave({ timeoutMs: 0 })],
  ];

  test.each(ENDS)('fails when its worker %s', async (_, end) => {
    const { h, first, runs, call } = await world(kind);
    const result = call({ waitMs: 30_000 });
    await h.clock.advance(10);
    void end(first);
    expect([await h.within(result, 15_000), runs]).toEqual([mayHaveRun('ERR_UNREACHABLE'), ['first']]);
  });

  test.each(ENDS)('is repeated if idempotent, when its worker %s', async (_, end) => {
    const { h, first, runs, call } = await world(kind);
    const result = call({}, work);
    await h.clock.advance(10);
    void end(first);
    expect([await h.within(result, 15_000), runs]).toEqual(['done', ['first', 'other']]);
  });

  test('moves on at once when no connection can be opened', async () => {
    const { h, first, group, runs, call } = await world(kind);
    const closed = first.close();
    expect([await h.within(call(), 100), runs, group.stats().askedAgain]).toEqual(['done', ['other'], 1]);
    await closed;
  });

  test('moves on when a draining worker refuses it', async () => {
    const { h, first, gateway, runs, call } = await world(kind);
    first.handle(defineRequest('slow'), never);
    gateway.request(first.id, defineRequest('slow')).catch(() => {});
    await h.clock.advance(10);
    void first.leave();
    expect([await h.within(call(), 100), runs]).toEqual(['done', ['other']]);
  });

  test.each([200, 10_000])('moves on when its worker leaves without it (timeoutMs: %d)', async (timeoutMs) => {
    const { h, first, runs, call, deaf } = await world(kind);
    deaf.add(first.address);
    const result = call({ timeoutMs });
    await h.clock.advance(10);
    void first.leave();
    deaf.clear();
    expect([await h.within(result, 1000), runs]).toEqual(['done', ['other']]);
  });

  test.each([10, 1200])('fails when its worker falls silent, and leaves after %d ms', async (silentMs) => {
    const { h, first, runs, call, mute } = await world(kind);
    mute.add(first.address);
    const result = call();
    await h.clock.advance(silentMs);
    // Without the mark in its leave, only a long silence tells.
    const { delivery } = first.shell.core as unknown as { delivery: Delivery };
    if (silentMs > 1000) vi.spyOn(delivery, 'hasLostResponse', 'get').mockReturnValue(false);
    // Only the leave message gets through.
    const { framer } = first.shell;
    const send = framer.send.bind(framer);
    framer.send = (to, packet, ...rest) => (packet.type === 'stream' ? undefined : send(to, packet, ...rest));
    mute.clear();
    void first.leave({ timeoutMs: 0 });
    expect([await h.within(result, 15_000), runs]).toEqual([mayHaveRun('ERR_UNREACHABLE'), ['first']]);
  });
});

test('a resent call is not moved on the word of its second gateway', async () => {
  const { h, first, gateway, runs, call, mute } = await world('tab');
  mute.add(first.address);
  const result = call();
  await h.clock.advance(10);
  await Promise.all([first.close(), gateway.close()]);
  expect([await h.within(result, 15_000), runs]).toEqual([mayHaveRun('ERR_UNREACHABLE'), ['first']]);
});

test('a call outlasts a gateway that leaves without its ack', async () => {
  const { h, first, gateway, runs, call, deaf } = await world('tab');
  deaf.add(first.address);
  let result: unknown;
  void call().then((one) => (result = one));
  await h.clock.advance(10);
  await h.within(gateway.leave({ timeoutMs: 0 }), 1000);
  deaf.clear();
  await h.clock.advance(5000);
  expect([result, runs]).toEqual([undefined, ['first']]);
});

/** A tab, and two workers that are its gateways. `socket` is the gateway's end of its connection. */
async function tabAtWorkers() {
  const h = new Harness();
  const runs: unknown[] = [];
  const workers = await h.members(2, () => ({ tags: ['worker'], logger: recorder() }));
  const gateways = new Map<string, Gateway>();
  for (const worker of workers) {
    const url = `wss://${worker.address}/`;
    gateways.set(url, await createGateway(worker, { ...TRUSTING, url }));
    worker.handle(once, ({ data }) => runs.push(data) && worker.id);
  }
  const accepts = [...gateways.values()].map((gateway) => vi.spyOn(gateway, 'accept'));
  const tab = await h.leaf(gateways);
  await h.within(tab.join(), 5000);
  const [own, other] = (tab.self.via === workers[0]?.id ? workers : workers.reverse()) as [Cluster, Cluster];
  const socket = accepts.flatMap(({ mock }) => mock.calls)[0]?.[0] as unknown as PairSocket;
  const group = createGroup(tab, { tag: 'worker' });
  const callBoth = () => Promise.all([1, 2].map((n) => group.requestAny(once, n).catch((error) => error)));
  return { h, own, other, socket, runs, callBoth };
}

test('a call that crosses the leave of its gateway moves on', async () => {
  const { h, own, other, socket, runs, callBoth } = await tabAtWorkers();
  socket.peer?.hold();
  const calls = callBoth();
  await h.clock.advance(10);
  void own.leave({ timeoutMs: 0 });
  expect([await h.within(calls, 5000), runs.sort()]).toEqual([
    [other.id, other.id],
    [1, 2],
  ]);
});

test('a tab that has lost a response does not move its call', async () => {
  const { h, own, socket, runs, callBoth } = await tabAtWorkers();
  socket.hold();
  const calls = callBoth();
  await h.clock.advance(10);
  void own.leave({ timeoutMs: 200 });
  expect(await h.within(calls, 15_000)).toContainEqual(mayHaveRun('ERR_UNREACHABLE'));
  expect(runs.sort()).toEqual([1, 2]);
});

test('a gateway that leaves refuses the calls in its backlog', async () => {
  const { h, own, other, callBoth } = await tabAtWorkers();
  own.shell.backlog.add = () => {};
  const calls = callBoth();
  await h.clock.advance(200);
  void own.leave({ timeoutMs: 0 });
  expect(await h.within(calls, 5000)).toEqual([other.id, other.id]);
});

test("a tab waits for its gateway's word on a worker that has left", async () => {
  const { h, first, runs, call, deaf } = await world('tab', { timing: { probeTimeoutMs: 20 } });
  deaf.add(first.address);
  const result = call();
  await h.clock.advance(10);
  void first.leave();
  expect([await h.within(result, 1000), runs]).toEqual(['done', ['other']]);
});

test('defineStream refuses the option, and defineRequest checks it', () => {
  expect(() => defineStream('tokens', { idempotent: true } as never)).toThrow(code('ERR_OPTION', /idempotent/));
  expect(() => defineRequest('quote', { idempotent: 'yes' as never })).toThrow(code('ERR_OPTION', /idempotent/));
});
