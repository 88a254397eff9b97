/** The short path on real sockets. `test/system/application/short-path.sim.test.ts` compares it with the general one. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { plainClock } from '../../../src/base/clock.js';
import { aesGcm as webAesGcm } from '../../../src/cipher/aes-gcm.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { type Cluster, type ClusterOptions, createCluster, defineMessage, defineRequest } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import type { ShortPath } from '../../../src/protocol/delivery/short-path.js';
import { several } from '../../../src/transport/several.js';
import { type SocketTransportOptions, socketTransport } from '../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../src/transport/transport.js';
import type { Batch, Segment, StreamPacket } from '../../../src/wire/packet.js';

const note = defineMessage<number>('note');
const echo = defineRequest<number, number>('echo');
const KEY = new Uint8Array(32);

const sockets = (options?: Partial<SocketTransportOptions>) => socketTransport({ bind: '127.0.0.1:0', ...options });
const pathOf = ({ shell }: Cluster) => shell.server?.shortPath as ShortPath;

/** Two members whose streams are established. */
async function pair(transport: () => Transport = sockets, options: Partial<ClusterOptions> = {}) {
  const a = await createCluster({ transport: transport(), ...options });
  const b = await createCluster({ transport: transport(), ...options });
  onTestFinished(async () => void (await Promise.all([a.close(), b.close()])));
  const got: number[] = [];
  b.on(note, ({ data }) => void got.push(data));
  b.handle(echo, ({ data }) => data);
  await a.join(b.address);
  for (let n = 0; n < 5; n++) await a.request(b.id, echo, n);
  return { a, b, got };
}

/** Repeats `attempt` until its item has taken the short path. A timer that is due may prevent that. */
async function whenShort<T>(from: Cluster, attempt: () => T): Promise<T> {
  for (;;) {
    await sleep(5);
    const { sent } = pathOf(from);
    const result = attempt();
    if (pathOf(from).sent > sent) return result;
  }
}

/** Changes the next packet with items that a member receives. @returns that packet, once the member has handled it. */
function changeNext({ shell }: Cluster, change: (packet: StreamPacket) => StreamPacket): Promise<StreamPacket> {
  const input = shell.input.bind(shell);
  return new Promise((resolve) => {
    const spy = vi.spyOn(shell, 'input').mockImplementation((one) => {
      if (one.type !== 'packet' || one.packet.type !== 'stream' || !one.packet.batch?.segments.length)
        return input(one);
      spy.mockRestore();
      resolve(one.packet);
      return input({ ...one, packet: change(one.packet) });
    });
  });
}

test.each([
  ['without a key', sockets, {}],
  ['with a key', sockets, { cipher: aesGcm([KEY]) }],
  ['with an asynchronous cipher', sockets, { cipher: webAesGcm([KEY]) }],
  ['with several transports', () => several([sockets()]), {}],
])('requests with a signal take it %s', async (_, transport, options) => {
  const { a, b } = await pair(transport, options);
  const { signal } = new AbortController();
  for (let n = 0; n < 100; n++) expect(await a.request(b.id, echo, n, { signal })).toBe(n);
  for (const { sent, received } of [a, b].map(pathOf)) expect(Math.min(sent, received)).toBeGreaterThan(50);
  expect(a.stats()).toMatchObject({ requestsSent: 105, requestsPending: 0, streamItems: 0 });
});

test.each([0, 5])('a request aborted after %i microtasks is never sent', async (microtasks) => {
  const { a, b } = await pair();
  const charge = defineRequest<number, number>('charge');
  const charged: number[] = [];
  b.handle(charge, ({ data }) => charged.push(data));
  for (let n = 0; n < 10; n++) {
    await sleep(5);
    const controller = new AbortController();
    const response = a.request(b.id, charge, n, { signal: controller.signal });
    for (let left = microtasks; left > 0; left--) await Promise.resolve();
    controller.abort();
    await expect(response).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  }
  await a.request(b.id, echo, 0);
  expect(charged).toEqual([]);
  expect(a.stats().requestsPending).toBe(0);
});

test('a cancellable request takes it, and is cancelled', async () => {
  const { a, b } = await pair();
  const report = defineRequest<null, null>('report', { cancellable: true });
  const signals: AbortSignal[] = [];
  b.handle(report, ({ signal }) => new Promise(() => signals.push(signal)));
  let calls = 0;
  await whenShort(a, () => {
    calls++;
    a.request(b.id, report, null, { timeoutMs: 300 }).catch(() => {});
  });
  await vi.waitFor(
    () => expect(signals.map(({ reason }) => reason?.code)).toEqual(Array(calls).fill('ERR_ABORTED')),
    5000,
  );
});

test('no later request overtakes one with a signal', async () => {
  const { a, b } = await pair();
  const next = defineRequest<null, number>('next');
  let count = 0;
  b.handle(next, () => count++);
  const { signal } = new AbortController();
  for (let n = 0; n < 10; n += 2) {
    await sleep(5);
    const first = a.request(b.id, next, null, { signal });
    // The second request is then no part of a burst.
    for (const endMs = performance.now() + 2; performance.now() < endMs;);
    expect(await Promise.all([first, a.request(b.id, next, null)])).toEqual([n, n + 1]);
  }
});

test('a request behind a publish takes the general path', async () => {
  const { a, b } = await pair();
  const [from, to] = await Promise.all([createChannels(a), createChannels(b)]);
  await to.subscribe('room');
  await from.publish('room', note, 0);
  for (let n = 0; n < 5; n++) {
    await whenShort(a, () => a.request(b.id, echo, n));
    await sleep(5);
    const { sent } = pathOf(a);
    await Promise.all([from.publish('room', note, n), a.request(b.id, echo, n)]);
    expect(pathOf(a).sent).toBe(sent);
  }
});

test('requestAny takes it', async () => {
  const { a, b } = await pair();
  b.setMetadata({ role: 'echo' });
  const group = createGroup(a, { where: { role: 'echo' } });
  await vi.waitFor(() => expect(a.member(b.id)?.metadata.role).toBe('echo'), 10_000);
  const { sent } = pathOf(a);
  for (let n = 0; n < 20; n++) expect(await group.requestAny(echo, n)).toBe(n);
  expect(pathOf(a).sent - sent).toBeGreaterThan(10);
});

test('a transport that wraps send sees every frame', async () => {
  let frames = 0;
  const { a, b } = await pair(() => {
    const transport = sockets();
    const send: Transport['send'] = (...all) => {
      frames++;
      return transport.send(...all);
    };
    return { ...transport, send };
  });
  const framesSent = () => a.stats().framesSent + b.stats().framesSent - frames;
  const before = framesSent();
  await whenShort(a, () => a.request(b.id, echo, 1));
  expect(framesSent()).toBe(before);
});

test('a lost and a repeated frame change nothing', async () => {
  /** How often the next lone frames are written. */
  const copies: number[] = [];
  const { a, b, got } = await pair(() => {
    const transport = sockets();
    const send: Transport['send'] = async (address, frame, options) => {
      const length = (options.isLone ? copies.shift() : undefined) ?? 1;
      await Promise.all(Array.from({ length }, () => transport.send(address, frame, options)));
    };
    return { ...transport, send };
  });
  copies.push(2, 0);
  for (let n = 0; n < 6; n++, await sleep(3)) await a.send(b.id, note, n);
  await vi.waitFor(() => expect(got).toEqual([0, 1, 2, 3, 4, 5]), 10_000);
  expect(copies).toEqual([]);
});

test('a request over the limit takes the general path', async () => {
  const { a, b } = await pair(sockets, { limits: { incomingRequestsMax: 1 } });
  const hang = defineRequest<number, number>('hang');
  b.handle(hang, () => new Promise(() => {}));
  a.request(b.id, hang, 1).catch(() => {});
  await vi.waitFor(() => expect(b.stats().requestsIncoming).toBe(1));
  const { received } = pathOf(b);
  for (let n = 0; n < 5; n++) await expect(a.request(b.id, echo, n)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  expect(pathOf(b).received).toBe(received);
});

test('a synchronous pipe runs no handler inside send()', async () => {
  const listeners = new Map<number, (stream: Duplex) => void>();
  const pipes = () =>
    sockets({
      listen: async (_host, _port, accept) => ({ port: listeners.set(listeners.size + 1, accept).size, close() {} }),
      async dial({ port }) {
        const end = (other: () => Duplex): Duplex =>
          new Duplex({
            read() {},
            write(chunk, _, done) {
              other().emit('data', chunk);
              done();
            },
            destroy(error, done) {
              other().destroy();
              done(error);
            },
          });
        const near = end(() => far);
        const far: Duplex = end(() => near);
        listeners.get(port)?.(far);
        return near;
      },
    });
  const { a, b, got } = await pair(pipes);
  let sent = 0;
  const during = await whenShort(a, () => {
    void a.send(b.id, note, ++sent);
    return [...got];
  });
  expect(during).not.toContain(sent);
  await vi.waitFor(() => expect(got).toHaveLength(sent));
});

test('frames from an unconfirmed address take the general path', async () => {
  const claim = { ask() {}, confirm() {} };
  const { a, b } = await pair(() => {
    const transport = sockets();
    const start: Transport['start'] = (host) =>
      transport.start({ ...host, receive: (frame, source) => host.receive(frame, { ...source, claim }) });
    return { ...transport, start };
  });
  await whenShort(a, () => a.request(b.id, echo, 1));
  expect([a, b].map((one) => pathOf(one).received)).toEqual([0, 0]);
});

test('a packet for another member is dropped', async () => {
  const { a, b, got } = await pair();
  const received = changeNext(b, (packet) => ({ ...packet, receiver: a.id, ack: undefined }));
  await Promise.all([a.send(b.id, note, 1), received]);
  expect([got, b.stats().packetsForOthers]).toEqual([[], 1]);
  // It was not acknowledged either.
  await a.send(b.id, note, 2);
  await vi.waitFor(() => expect(got).toEqual([1, 2]), 4000);
});

test('a message for a leaf reaches no handler here', async () => {
  const { a, b, got } = await pair();
  const received = changeNext(b, (packet) => {
    const batch = packet.batch as Batch;
    const segments = batch.segments.map((one) => ({ ...one, route: { from: a.id, to: crypto.randomUUID() } }));
    return { ...packet, ack: undefined, batch: { ...batch, segments } };
  });
  await Promise.all([a.send(b.id, note, 1), received]);
  await a.request(b.id, echo, 1);
  expect(got).toEqual([]);
});

test('only the target of a request can respond', async () => {
  const { a, b } = await pair();
  const c = await createCluster({ transport: sockets() });
  onTestFinished(() => c.close());
  a.handle(echo, ({ data }) => data);
  await c.join(a.address);
  await c.request(a.id, echo, 1);
  const hang = defineRequest<number, number>('hang');
  b.handle(hang, () => new Promise(() => {}));
  await sleep(5);
  await a.request(b.id, echo, 1);

  const requested = changeNext(b, (packet) => packet);
  a.request(b.id, hang, 1).catch(() => {});
  const { messageId } = ((await requested).batch as Batch).segments[0] as Segment;
  const responded = changeNext(a, (packet) => {
    const batch = packet.batch as Batch;
    const segments = batch.segments.map((one) => ({ ...one, kind: 'reply', code: 'ok', messageId }) as const);
    return { ...packet, ack: undefined, batch: { ...batch, segments } };
  });
  await Promise.all([c.send(a.id, note, 1), responded]);
  expect(a.stats()).toMatchObject({ repliesNobodyAskedFor: 1, requestsPending: 1 });
});

test('a message with reliable: false takes the general path', async () => {
  const { a, b } = await pair();
  const { sent } = pathOf(a);
  for (let n = 0; n < 5; n++, await sleep(3)) await a.send(b.id, note, n, { reliable: false });
  expect(pathOf(a).sent).toBe(sent);
});

test('leave() waits for the ack of a lone message', async () => {
  const { a, b } = await pair();
  await whenShort(a, () => void a.send(b.id, note, 1));
  await a.leave();
  expect(a.stats().messagesPossiblyLost).toBe(0);
});

test('a message stays behind an earlier broadcast', async () => {
  const { a, b, got } = await pair();
  for (let n = 0; n < 20; n += 2) {
    await sleep(3);
    void a.broadcast(note, n);
    await a.send(b.id, note, n + 1);
  }
  await vi.waitFor(() => expect(got).toEqual(Array.from({ length: 20 }, (_, n) => n)));
});

test('a response stays behind the broadcast of its handler', async () => {
  const { a, b } = await pair();
  const set = defineRequest<number, null>('set');
  let latest = -1;
  a.on(note, ({ data }) => {
    latest = data;
  });
  b.handle(set, ({ data }) => {
    void b.broadcast(note, data);
    return null;
  });
  const stale: number[] = [];
  const order: string[] = [];
  const input = a.shell.input.bind(a.shell);
  vi.spyOn(a.shell, 'input').mockImplementation((one) => {
    const packet = one.type === 'packet' && one.packet;
    if (packet && (packet.type === 'relay' || (packet.type === 'stream' && packet.batch?.segments.length)))
      order.push(packet.type);
    return input(one);
  });
  for (let n = 0; n < 20; n++) {
    await sleep(5);
    await a.request(b.id, set, n);
    if (latest !== n) stale.push(n);
  }
  expect([stale, order]).toEqual([[], Array(20).fill(['relay', 'stream']).flat()]);
});

test('it stays in use after a step of the wall clock', async () => {
  const { a, b } = await pair();
  const { now } = Date;
  const date = vi.spyOn(Date, 'now').mockImplementation(() => now() + 3_600_000);
  onTestFinished(() => date.mockRestore());
  const { wall, hlc } = a.shell.core;
  await vi.waitFor(() => expect(wall.agrees).toBe(false), 10_000);
  const [{ sent }, { epochMs }, startMs] = [pathOf(a), hlc, performance.now()];
  for (let n = 0; n < 50; n++) await sleep(5).then(() => a.request(b.id, echo, n));
  expect(pathOf(a).sent - sent).toBeGreaterThan(25);
  // The member's time keeps approaching the wall clock, at 5 %.
  expect(hlc.epochMs - epochMs).toBeGreaterThan((performance.now() - startMs) * 0.03);
});

test('a burst shares packets, from its second message on', async () => {
  const { a, b, got } = await pair(sockets, { clock: { ...plainClock(() => 0) } });
  const { sent } = pathOf(a);
  for (let burst = 1; burst <= 5; burst++) {
    await Promise.all(Array.from({ length: 20 }, (_, n) => a.request(b.id, echo, n)));
  }
  // Only the first item of the first burst looked lone.
  expect(pathOf(a).sent - sent).toBe(1);
  expect(got).toEqual([]);
});

test.each([
  ['send', 0.25],
  ['broadcast', 0.16],
])('a loop of awaited %ss writes before it yields', async (call, workMs) => {
  let nowMs = 0;
  const frameTimes: number[] = [];
  const { a, b, got } = await pair(
    () =>
      sockets({
        async dial({ host, port }) {
          const socket = connect({ host, port, noDelay: true });
          await once(socket, 'connect');
          const write = socket.write.bind(socket) as (...all: unknown[]) => boolean;
          return Object.assign(socket, { write: (...all: unknown[]) => frameTimes.push(nowMs) && write(...all) });
        },
      }),
    { clock: { ...plainClock(() => (nowMs += 0.001)), afterTurn: (run) => void setImmediate(run) } },
  );
  frameTimes.length = 0;
  // Shorter than the time after which a loop yields to the event loop.
  for (let n = 0; n < 16; n++, nowMs += workMs) await (call === 'send' ? a.send(b.id, note, n) : a.broadcast(note, n));
  expect(frameTimes.length).toBeGreaterThanOrEqual(2);
  expect(frameTimes.length).toBeLessThanOrEqual(3);
  await vi.waitFor(() => expect(got).toHaveLength(16));
});
