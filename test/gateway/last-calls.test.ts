/** A leaf that leaves resolves only the calls that a server has. */
import { afterEach, expect, test, vi } from 'vitest';
import type { ConnectionLimits, Gateway } from '../../src/gateway/gateway.js';
import { type ClusterOptions, defineMessage, type GossipError } from '../../src/index.js';
import { outcomeOf, TabWorld, note as text } from '../support/tab-world.js';
import { gatewayWorld } from './world.js';

const note = defineMessage<[number, Uint8Array]>(129);
const upTo = (length: number) => Array.from({ length }, (_, n) => n);

afterEach(() => vi.unstubAllGlobals());

async function start(limits: Partial<ConnectionLimits>, own: Partial<ClusterOptions> = {}) {
  const { h, a, leaf: create } = await gatewayWorld({ limits });
  const { leaf, link, join } = await create('', own);
  await join();
  const seen = { arrived: [] as number[], resolved: [] as number[], errors: new Set<string>() };
  a.on(note, ({ data }) => void seen.arrived.push(data[0]));
  let next = 0;
  const send = (count: number, bytes = 1) => {
    for (const n of upTo(count).map(() => next++)) {
      leaf.broadcast(note, [n, new Uint8Array(bytes)]).then(
        () => seen.resolved.push(n),
        (error: GossipError) => seen.errors.add(error.code),
      );
    }
  };
  const leave = async (withinMs: number, options = {}) => {
    await h.within(leaf.leave(options), withinMs);
    await h.clock.advance(1000);
    seen.resolved.sort((x, y) => x - y);
  };
  return { h, leaf, link, seen, send, leave };
}

test.each([
  [{ messagesPerS: 0.5 }, 8, 1],
  [{ bytesPerS: 20_000 }, 6, 15_000],
  [{}, 456, 1],
])('leave() waits for the rate %j', async (limits, count, bytes) => {
  const { seen, send, leave } = await start(limits);
  send(count, bytes);
  await leave(20_000);
  expect(seen).toEqual({ arrived: upTo(count), resolved: upTo(count), errors: new Set() });
});

test('an idle leaf leaves without a round trip', async () => {
  const { leaf, link } = await start({});
  link.socket?.hold();
  void leaf.leave();
  expect(leaf.status).toBe('closed');
});

test('leave() gives a silent link up after 2 s', async () => {
  const { h, leaf, link, seen, send, leave } = await start({});
  link.to = undefined;
  link.socket?.peer?.hold();
  link.socket?.hold();
  send(3);
  void leaf.leave();
  await h.clock.advance(1900);
  expect(leaf.status).toBe('leaving');
  await leave(1200);
  expect(seen).toEqual({ arrived: [], resolved: [], errors: new Set(['ERR_CLOSED']) });
});

test('leave() waits for a long message at 48 kbit/s', async () => {
  const { h, link, seen, send, leave } = await start({});
  const socket = link.socket?.peer as NonNullable<typeof link.socket>;
  const write = socket.send.bind(socket);
  let freeMs = 0;
  socket.send = (data) => {
    freeMs = Math.max(freeMs, h.clock.now()) + (typeof data === 'string' ? data.length : data.byteLength) / 6;
    h.clock.schedule(freeMs - h.clock.now(), () => write(data));
  };
  send(1, 60_000);
  send(1);
  await leave(15_000);
  expect(seen).toEqual({ arrived: [0, 1], resolved: [0, 1], errors: new Set() });
});

test('a closing page sends a whole burst, and resolves nothing', async () => {
  const { seen, send, leave } = await start({});
  send(400);
  await leave(100, { timeoutMs: 0 });
  expect(seen).toEqual({ arrived: upTo(400), resolved: [], errors: new Set(['ERR_CLOSED']) });
});

test.each([
  [{ messagesPerS: 0.5 }, 5000, 3, 2],
  [{ messagesPerS: 5 }, 1500, 17, 10],
])('rejects what %j does not confirm within %i ms', async (limits, timeoutMs, arrived, resolved) => {
  const { seen, send, leave } = await start(limits);
  send(30);
  await leave(timeoutMs + 100, { timeoutMs });
  expect(seen).toEqual({ arrived: upTo(arrived), resolved: upTo(resolved), errors: new Set(['ERR_CLOSED']) });
});

test('a closing page ends the wait, and sends the rest', async () => {
  const { h, leaf, seen, send, leave } = await start({ messagesPerS: 5 });
  send(30);
  void leaf.leave();
  await h.clock.advance(0);
  await leave(100, { timeoutMs: 0 });
  expect(seen).toEqual({ arrived: upTo(10), resolved: upTo(5), errors: new Set(['ERR_CLOSED']) });
});

test('a leaf without a gateway does not wait', async () => {
  const { h, link, seen, send, leave } = await start({ messagesPerS: 0.5 });
  link.to = undefined;
  link.socket?.terminate();
  await h.clock.advance(100);
  send(8);
  await leave(1100);
  expect(seen).toEqual({ arrived: [], resolved: [], errors: new Set(['ERR_CLOSED']) });
});

test('a last call above the largest payload rejects', async () => {
  const { seen, send, leave } = await start({ messagesPerS: 2, payloadBytesMax: 1000 });
  send(3);
  send(1, 2000);
  await leave(1000);
  expect(seen).toEqual({ arrived: upTo(3), resolved: upTo(3), errors: new Set(['ERR_TOO_LARGE']) });
});

test('calls made during the wait do not prolong it', async () => {
  const { h, leaf, seen, send, leave } = await start({ messagesPerS: 5 });
  send(20);
  const keepSending = () => {
    if (leaf.status === 'closed') return;
    send(1);
    h.clock.schedule(100, keepSending);
  };
  keepSending();
  await leave(6000, { timeoutMs: Number.POSITIVE_INFINITY });
  expect(seen.resolved.slice(0, 20)).toEqual(upTo(20));
  expect(seen.arrived).toEqual(expect.arrayContaining(seen.resolved));
});

test('the wait ends when the gateway stays away', async () => {
  const { h, link, seen, send, leave } = await start({ messagesPerS: 0.5 });
  send(8);
  h.clock.schedule(100, () => {
    link.to = undefined;
    link.socket?.terminate();
  });
  await leave(12_000, { timeoutMs: Number.POSITIVE_INFINITY });
  expect(seen).toEqual({ arrived: [0], resolved: [], errors: new Set(['ERR_CLOSED']) });
});

test('the wait goes on while the last calls are under way', async () => {
  const { h, link, seen, send, leave } = await start({ messagesPerS: 5 }, { requestTimeoutMs: 1500 });
  send(12);
  h.clock.schedule(900, () => link.socket?.peer?.hold());
  h.clock.schedule(1700, () => link.socket?.peer?.release());
  await leave(5000);
  expect(seen).toEqual({ arrived: upTo(12), resolved: upTo(12), errors: new Set() });
});

test('the wait goes on while the member list is late', async () => {
  const { h, link, seen, send, leave } = await start({ messagesPerS: 5 }, { requestTimeoutMs: 1000 });
  let frames = 0;
  const gateway = link.to as Gateway;
  const accept: Gateway['accept'] = (socket, info) => {
    const write = socket.send.bind(socket);
    // Only the handshake and the welcome pass.
    socket.send = (data) => {
      write(data);
      if (++frames === 2) link.socket?.hold();
    };
    gateway.accept(socket, info);
  };
  link.to = { accept } as Gateway;
  link.socket?.terminate();
  await h.until(() => frames > 2, 5000);
  send(12);
  h.clock.schedule(1200, () => link.socket?.release());
  await leave(5000);
  expect(seen).toEqual({ arrived: upTo(12), resolved: upTo(12), errors: new Set() });
});

/** @returns a function that fires an event of a page that may come back. */
function stubPage(): (type: string) => void {
  const page = new EventTarget();
  vi.stubGlobal('document', page);
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
  return (type) => void page.dispatchEvent(Object.assign(new Event(type), { persisted: true }));
}

test.each(['freeze', 'pagehide'])('%s sends the calls that leave() waits for', async (type) => {
  const tell = stubPage();
  const { h, leaf, link, seen, send } = await start({ messagesPerS: 5 });
  link.socket?.hold();
  send(12);
  void leaf.leave();
  await h.clock.advance(500);
  tell(type);
  await h.clock.advance(100);
  expect(seen.arrived).toEqual(upTo(12));
  link.socket?.release();
  await h.clock.advance(2000);
  expect([seen.resolved, seen.errors]).toEqual([[], new Set(['ERR_CLOSED'])]);
});

test('a page that is not leaving returns from the cache', async () => {
  const tell = stubPage();
  const { h, leaf, seen, send } = await start({ messagesPerS: 5 });
  send(12);
  for (const type of ['pagehide', 'freeze', 'resume', 'pageshow']) tell(type);
  await h.clock.advance(5000);
  expect([leaf.closed.aborted, seen.arrived, seen.errors]).toEqual([false, upTo(12), new Set()]);
});

test('a freeze resolves no call that only then fits', async () => {
  const tell = stubPage();
  const { h, leaf, link, seen, send } = await start({ messagesPerS: 5 });
  send(5);
  await h.clock.advance(100);
  link.socket?.hold();
  send(12);
  void leaf.leave();
  await h.clock.advance(900);
  tell('freeze');
  await h.clock.advance(2000);
  expect([seen.resolved, seen.errors]).toEqual([upTo(5), new Set(['ERR_CLOSED'])]);
});

test('a freeze just after a sleep keeps leave() waiting', async () => {
  const w = new TabWorld();
  const server = await w.server({ options: { limits: { messagesPerS: 1 } } });
  const tell = stubPage();
  const { cluster, device } = await w.tab(server);
  const calls = upTo(6).map((n) => outcomeOf(cluster.broadcast(text, `${n}`)));
  void cluster.leave();
  await w.run(500);
  device.silence();
  await device.sleep(30_000);
  await w.run(1100);
  tell('freeze');
  tell('resume');
  await w.run(20_000);
  expect(calls.map(({ value }) => value)).toEqual(upTo(6).map(() => 'done'));
  expect(server.notes).toHaveLength(6);
});
