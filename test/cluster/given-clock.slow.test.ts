/** A member that is given a clock uses it for its deadlines, and still leaves if that clock never advances. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster } from '../../src/index.js';
import { adminOf } from '../../src/modules/admin/admin.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { MUX_PROTOCOL } from '../../src/transport/websocket/mux.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { ScriptedClient } from '../client/scripted.js';
import { clientWorld } from '../client/world.js';
import { alone, code, Harness, recorder, settled } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';
import { TRUSTING } from '../support/trusting.js';

/** A browser that neither moves nor completes the closing handshake. */
class StalledClient extends ScriptedClient {
  override close(): void {}
}

/** A member whose connection attempts get no response. */
function dialsInVain(h: Harness) {
  return h.member({
    transport: webSocketTransport({ advertise: 'ws://own/', WebSocket: PairSocket, timeoutMs: 4000 }),
    allowUnencrypted: true,
  });
}

test('a handover gives up in the time of the clock', async () => {
  const w = await clientWorld(2);
  new StalledClient(w.servers[0].gateway, 'ada');
  await w.h.clock.advance(100);
  const startMs = w.h.clock.now();
  await w.wait(w.servers[0].cluster.leave(), 10_000);
  expect(w.h.clock.now() - startMs).toBeGreaterThanOrEqual(6000);
});

test.each(['', MUX_PROTOCOL])('a gateway closes a silent socket "%s" by the clock', async (protocol) => {
  const w = await clientWorld(1);
  const [ours, theirs] = [new PairSocket(), new PairSocket()];
  [ours.peer, theirs.peer] = [theirs, ours];
  for (const socket of [ours, theirs]) socket.opened(protocol);
  w.servers[0].gateway.accept(theirs, { headers: new Headers() });
  await w.h.clock.advance(9000);
  expect(ours.readyState).toBe(1);
  await w.h.clock.advance(3000);
  expect(ours.readyState).toBe(3);
});

test('a WebSocket connection attempt times out by the clock', async () => {
  const h = new Harness();
  const { transport } = (await dialsInVain(h)).shell.options;
  const sent = transport.send('ws://silent/', Uint8Array.of(1, 2), { reliable: true, connection: 'shared' });
  await expect(h.within(sent, 6000)).rejects.toEqual(code('ERR_UNREACHABLE', /within 4000 ms/));
});

test('an admin request times out by the clock', async () => {
  const h = new Harness();
  const member = await h.member();
  const silent = h.network.transport({ address: 'silent' });
  await silent.start({ receive: () => new Promise(() => {}), limits: member.shell.options.limits } as never);
  const route = adminOf(member).session.direct({ id: member.id, address: 'silent' });
  await expect(h.within(route({ op: 'hello', args: {} }, 60_000), 61_000)).rejects.toEqual(code('ERR_TIMEOUT'));
});

test('leave() ends with a stalled browser and a stopped clock', async () => {
  const [h, member] = await alone({ logger: recorder() });
  new StalledClient(await createGateway(member, { ...TRUSTING, url: 'wss://a/' }), 'ada');
  await h.clock.advance(100);
  expect(member.stats()['gateway.connections']).toBe(1);
  await member.leave({ timeoutMs: 100 });
  expect(member.status).toBe('closed');
});

test('leave() ends with an unanswered dial and a stopped clock', async () => {
  const member = await dialsInVain(new Harness());
  member.join('ws://silent/').catch(() => {});
  await settled();
  await member.leave();
  expect(member.status).toBe('closed');
});

test("without a clock, the machine's sleep closes no socket", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const os = process.getBuiltinModule('os');
  const uptime = vi.spyOn(os, 'uptime').mockReturnValue(1000);
  onTestFinished(() => uptime.mockRestore());
  const member = await createCluster({ transport: createMemoryNetwork().transport(), logger: {} });
  onTestFinished(() => member.close());
  const gateway = await createGateway(member, { ...TRUSTING, url: 'wss://a/' });
  const [ours, theirs] = [new PairSocket(), new PairSocket()];
  [ours.peer, theirs.peer] = [theirs, ours];
  for (const socket of [ours, theirs]) socket.opened('');
  gateway.accept(theirs, { headers: new Headers() });
  const startMs = member.shell.options.clock.now();
  vi.setSystemTime(Date.now() + 3_600_000);
  uptime.mockReturnValue(1000 + 3600);
  await vi.advanceTimersByTimeAsync(2000);
  expect(member.shell.options.clock.now() - startMs).toBeGreaterThan(3_000_000);
  expect(ours.readyState).toBe(1);
  ours.close();
  await vi.advanceTimersByTimeAsync(0);
});
