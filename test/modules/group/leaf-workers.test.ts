/** `requestAny` with workers that are leaves. */
import { expect, test, vi } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import type { MemberRequests } from '../../../src/protocol/requests/member-requests.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import type { PairSocket } from '../../support/socket-pair.js';
import { TRUSTING } from '../../support/trusting.js';
import { never, once } from './fleet.js';

/** A worker at the gateway `a`, which hangs. It can move to `b`. The frames from `a` to `b` can be held back. */
async function world(see = () => true) {
  const h = new Harness();
  // It is ahead, so that its calls do not look older than a move.
  const apiClock = {
    epochMs: h.clock.epochMs + 1500,
    now: () => h.clock.now(),
    schedule: h.clock.schedule.bind(h.clock),
  };
  const link: { held?: Promise<void> } = {};
  const [api, a, b] = (await h.members(3, (index) => {
    const transport = h.network.transport({ address: `m${index}` });
    const { send } = transport;
    transport.send = async (to, ...rest) => {
      if (index === 1 && to === 'm2') await link.held;
      return send(to, ...rest);
    };
    return { transport, logger: recorder(), clock: index === 0 ? apiClock : h.clock };
  })) as [Cluster, Cluster, Cluster];
  const gatewayAt = (member: Cluster, url: string) =>
    createGateway(member, { ...TRUSTING, url, authorize: () => ({ tags: ['worker'] }), policy: { see } });
  const [first, second] = [await gatewayAt(a, 'wss://a/'), await gatewayAt(b, 'wss://b/')];
  const url = 'wss://balancer/';
  const gateways = new Map([[url, first]]);
  const accepts = [first, second].map((gateway) => vi.spyOn(gateway, 'accept'));
  const worker = await h.leaf(gateways);
  await h.within(worker.join(), 5000);
  const handler = vi.fn(never);
  const unhandle = worker.handle(once, handler);
  await h.clock.advance(500);
  /** Breaks the worker's connection. */
  const moveTo = (next?: Gateway) => {
    if (next) gateways.set(url, next);
    else gateways.clear();
    for (const [socket] of accepts.flatMap(({ mock }) => mock.calls)) (socket as unknown as PairSocket).terminate();
  };
  const socket = accepts[0]?.mock.calls[0]?.[0] as unknown as PairSocket;
  return { h, api, a, second, worker, handler, link, moveTo, b, socket, unhandle };
}

test.each(['api', 'a'] as const)('a call of %s from a moved inbox may have run', async (caller) => {
  const all = await world();
  const { h, b, second, worker, handler, link, moveTo } = all;
  const result = createGroup(all[caller], { tag: 'worker' })
    .requestAny(once, 1)
    .catch((error) => error);
  await h.clock.advance(10);
  let release = () => {};
  link.held = new Promise((resolve) => (release = resolve));
  moveTo(second);
  await h.until(() => worker.self.via === b.id, 2000);
  moveTo();
  await h.clock.advance(10);
  release();
  expect(await h.within(result, 200)).toEqual(code('ERR_UNREACHABLE', /by a gateway; the request may have run/));
  expect(handler).toHaveBeenCalledOnce();
});

test('a call to a disconnected worker has not run', async () => {
  const { h, api, moveTo } = await world();
  const group = createGroup(api, { tag: 'worker' });
  moveTo();
  await h.clock.advance(10);
  const result = group.requestAny(once, 1).catch((error) => error);
  expect(await h.within(result, 200)).toEqual(code('ERR_UNREACHABLE', /by a gateway$/));
});

test.each(['api', 'a'] as const)('a call of %s that crosses a leave has not run', async (caller) => {
  const all = await world();
  const { h, worker, handler, socket } = all;
  socket.hold();
  const result = createGroup(all[caller], { tag: 'worker' })
    .requestAny(once, 1)
    .catch((error) => error);
  await h.clock.advance(10);
  void worker.leave();
  expect(await h.within(result, 5000)).toEqual(code('ERR_UNREACHABLE', /by a gateway$/));
  expect(handler).not.toHaveBeenCalled();
});

test('a call whose response misses the leave may have run', async () => {
  const { h, api, worker } = await world();
  const result = createGroup(api, { tag: 'worker' })
    .requestAny(once, 1)
    .catch((error) => error);
  await h.clock.advance(10);
  const { framer } = worker.shell;
  const send = framer.send.bind(framer);
  framer.send = (to, packet, ...rest) => (packet.type === 'reply' ? undefined : send(to, packet, ...rest));
  void worker.leave({ timeoutMs: 0 });
  expect(await h.within(result, 5000)).toEqual(code('ERR_UNREACHABLE', /may have run/));
});

test('a gateway returns no call that has a response', async () => {
  const { h, api, a, worker, unhandle } = await world();
  unhandle();
  worker.handle(once, () => 'done');
  const relay = vi.spyOn(a.shell.core.requests as MemberRequests, 'relay');
  await h.within(createGroup(api, { tag: 'worker' }).requestAny(once, 1), 100);
  await h.within(worker.leave(), 1000);
  await h.clock.advance(100);
  expect(relay.mock.calls.map(([, packet]) => packet)).toMatchObject([{ status: 'ok' }]);
});

test('a gateway returns no call to a hidden caller', async () => {
  let isVisible = true;
  const { h, api, a, worker, socket } = await world(() => isVisible);
  const relay = vi.spyOn(a.shell.core.requests as MemberRequests, 'relay');
  socket.hold();
  api.request(worker.id, once, 1).catch(() => {});
  await h.clock.advance(10);
  isVisible = false;
  await h.within(worker.leave(), 5000);
  expect(relay).not.toHaveBeenCalled();
});
