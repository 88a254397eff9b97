/** `send()` and `request()` between full members, when connections break and members go away. */
import { describe, expect, test, vi } from 'vitest';
import { cutError } from '../../../src/base/cut.js';
import { type Cluster, defineMessage, defineRequest, GossipError, type Schema } from '../../../src/index.js';
import type { Core } from '../../../src/protocol/member.js';
import { alone, code, Harness, pair, recorder, settled } from '../../support/cluster-harness.js';

const note = defineMessage<unknown>(129);
const echo = defineRequest<unknown, unknown>(130);
const count = (length: number): number[] => Array.from({ length }, (_, n) => n);

function received(member: Cluster): unknown[] {
  const all: unknown[] = [];
  member.on(note, ({ data }) => all.push(data));
  return all;
}

function losses(member: Cluster): unknown[] {
  const all: unknown[] = [];
  member.on('lost', ({ id, messages, reason }) => all.push({ id, messages, reason }));
  return all;
}

/** Makes a member's connections swallow or refuse frames, while datagrams pass. @returns ends that. */
function block(member: Cluster, error?: Error): () => void {
  const { transport } = member.shell.framer;
  const { send } = transport;
  transport.send = async (address, frame, options) => {
    if (!options.reliable) return send(address, frame, options);
    if (error) throw error;
  };
  return () => {
    transport.send = send;
  };
}

describe('send', () => {
  test('keeps the order of small and large messages', async () => {
    const [h, a, b] = await pair();
    const atB = received(b);
    const sent = count(30).map((n) => `${n}`.padEnd([5, 2000, 200_000][n % 3] as number));
    for (const text of sent) await a.send(b.id, note, text);
    await h.clock.advance(200);
    expect(atB).toEqual(sent);
  });

  test('waits while an async schema holds up the receiver', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 10_000 });
    let open = () => {};
    const gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    const validate = (value: unknown) => gate.then(() => ({ value }));
    const schema: Schema<unknown> = { '~standard': { version: 1, vendor: 'test', validate } };
    const atB: unknown[] = [];
    b.on(defineMessage(129, schema), ({ data }) => atB.push(data));
    let accepted = 0;
    for (const n of count(1500)) void a.send(b.id, note, n).then(() => accepted++);
    await h.clock.advance(500);
    expect(accepted).toBe(1000);
    open();
    await h.clock.advance(500);
    expect(atB).toEqual(count(1500));
  });

  test('reports a dead receiver by event, counter and log', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ logger }, {});
    const lost = losses(a);
    await b.close();
    const calls = count(1002).map((n) => a.send(b.id, note, n).catch((error) => error.code));
    const outcomes = await h.within(Promise.all(calls), 20_000);
    expect(outcomes.slice(999)).toEqual([undefined, 'ERR_UNREACHABLE', 'ERR_UNREACHABLE']);
    expect(lost).toEqual([{ id: b.id, messages: 1000, reason: 'it was declared dead' }]);
    expect(a.stats()).toMatchObject({ messagesPossiblyLost: 1000, messagesNotSent: 2, streamItems: 0 });
    expect(logger.lines).toContain(`warn: isogossip: messages to ${b.id} may be lost`);
  });

  test('uses datagrams on a path that carries nothing else', async () => {
    const [h, a, b] = await pair();
    const [atB, lost] = [received(b), losses(a)];
    // The first message arrives by the connection too, but its ack does not return.
    const unblock = block(b);
    await a.send(b.id, note, 'early');
    await h.until(() => a.health().reasons.some((reason) => reason.includes('allow TCP')), 20_000);
    await h.clock.advance(1000);
    await a.send(b.id, note, 'late');
    await h.clock.advance(40_000);
    unblock();
    expect(atB).toEqual(['early', 'late']);
    expect(lost).toEqual([{ id: b.id, messages: 1, reason: 'connections to it fail, so they were sent by UDP' }]);
  });

  test.each([
    ['a stream that is in use', 0, 0],
    ['a stream that was freed', 130_000, 0],
    ['a new stream with a large message', undefined, 5000],
  ])('keeps the order through a stall of %s', async (_, idleMs, firstBytes) => {
    const [h, a, b] = await pair();
    b.on(note, () => {});
    if (idleMs !== undefined) await a.send(b.id, note, 'before');
    await h.clock.advance(200 + (idleMs ?? 0));
    const [atB, lost] = [received(b), losses(a)];
    const unblock = block(a);
    const sent = count(30).map((n) => `${n}`.padEnd([firstBytes, 0, 3000][n] ?? 0));
    for (const [n, text] of sent.entries()) {
      if (n === 25) {
        expect([atB, a.health().reasons.join()]).toEqual([[], expect.stringContaining('allow TCP')]);
        unblock();
      }
      await a.send(b.id, note, text);
      await h.clock.advance(1000);
    }
    expect([atB, lost]).toEqual([sent, []]);
  });

  test('changes to datagrams after reporting the stream, and back', async () => {
    const [h, a, b] = await pair();
    b.on(note, () => {});
    await a.send(b.id, note, 'before');
    await h.clock.advance(200);
    const [atB, lost] = [received(b), losses(a)];
    const unblock = block(a);
    await a.send(b.id, note, 'in flight');
    await h.clock.advance(31_000);
    expect(lost).toMatchObject([{ messages: 1 }]);
    const large = 'x'.repeat(5000);
    await expect(a.send(b.id, note, large)).rejects.toEqual(code('ERR_UNREACHABLE'));
    await a.send(b.id, note, 'small');
    await h.clock.advance(10);
    expect(atB).toEqual(['small']);
    unblock();
    await h.until(() => !a.health().reasons.join().includes('allow TCP'), 15_000);
    await a.send(b.id, note, large);
    await h.clock.advance(200);
    expect(atB).toEqual(['small', large]);
  });

  test('does not take slow connections for a blocked path', async () => {
    const logger = recorder();
    const [h, a, b] = await pair({ logger }, {});
    const { transport } = a.shell.framer;
    const { send } = transport;
    transport.send = async (address, frame, options) => {
      if (!options.reliable) return send(address, frame, options);
      const copy = frame.slice();
      h.clock.schedule(3000, () => void send(address, copy, options).catch(() => {}));
    };
    await a.send(b.id, note, 'x'.repeat(5000));
    await h.clock.advance(40_000);
    expect(logger.lines.filter((line) => line.startsWith('warn'))).toEqual([]);
  });

  test('keeps a reliable message for the connection that returns', async () => {
    const [h, a, b] = await pair();
    const atB = received(b);
    const unblock = block(a);
    await a.send(b.id, note, 'kept', { reliable: true });
    await h.clock.advance(20_000);
    expect(atB).toEqual([]);
    unblock();
    await h.clock.advance(1100);
    expect(atB).toEqual(['kept']);
  });

  test('keeps the order to and from a leaf of another gateway', async () => {
    const h = new Harness();
    const [a, b] = await h.pair();
    const leaf = await h.leafAt(b);
    await h.until(() => a.member(leaf.id) !== undefined, 5000);
    const [atA, atLeaf] = [received(a), received(leaf)];
    const unblock = [block(a), block(b)];
    for (const n of count(10)) {
      if (n === 5) for (const end of unblock) end();
      void a.send(leaf.id, note, n);
      void leaf.send(a.id, note, n);
      await h.clock.advance(10);
    }
    await h.clock.advance(1500);
    expect([atA, atLeaf]).toEqual([count(10), count(10)]);
  });
});

describe('request', () => {
  test('survives a broken connection and runs once', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 10_000 });
    let runs = 0;
    b.handle(echo, () => ++runs);
    const unblock = block(b);
    const response = a.request(b.id, echo, null);
    await h.clock.advance(50);
    unblock();
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const)
      from.shell.input({ type: 'disconnected', address: to.address });
    expect(await h.within(response, 100)).toBe(1);
    expect(runs).toBe(1);
  });

  test('handlers that run together share their packets of broadcasts', async () => {
    const [h, a, b] = await pair();
    const changed = defineMessage<unknown>('changed');
    const seen = new Set<unknown>();
    a.on(changed, ({ data }) => seen.add(data));
    b.handle(echo, ({ data }) => void b.broadcast(changed, data));
    const { cache } = (b.shell.core as Core).tree;
    const add = vi.spyOn(cache, 'add');
    const calls = count(30).map((n) => a.request(b.id, echo, n).then(() => seen.has(n)));
    expect(await h.within(Promise.all(calls), 1000)).not.toContain(false);
    expect(add.mock.calls.length).toBeLessThan(4);
  });

  test("a response to the gateway's own leaf follows its broadcast", async () => {
    const [h, a] = await alone();
    const changed = defineMessage<unknown>('changed');
    const leaf = await h.leafAt(a, { expose: [echo, changed, { leaves: 'none' }] });
    const seen = new Set<unknown>();
    leaf.on(changed, ({ data }) => seen.add(data));
    a.handle(echo, ({ data }) => void a.broadcast(changed, data));
    const calls = count(30).map((n) => leaf.request(a.id, echo, n).then(() => seen.has(n)));
    expect(await h.within(Promise.all(calls), 1000)).not.toContain(false);
  });

  test('survives a reset after a minute of silence', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 100_000 });
    b.handle(echo, () => new Promise((resolve) => h.clock.schedule(70_000, () => resolve('done'))));
    const outcome = a.request(b.id, echo, null).catch((error) => error.message);
    await h.clock.advance(65_000);
    a.shell.input({ type: 'send-failed', address: b.address, reliable: true, error: cutError('reset') });
    expect(await h.within(outcome, 10_000)).toBe('done');
  });

  test('fails when a proxy ends every new connection', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 10_000 });
    block(a, cutError('reset'));
    const outcome = a.request(b.id, echo, null).catch((error) => error.code);
    expect(await h.within(outcome, 500)).toBe('ERR_UNREACHABLE');
  });

  test('survives many resets, each with late write errors', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 10_000 });
    b.handle(echo, () => new Promise((resolve) => h.clock.schedule(3000, () => resolve('done'))));
    const outcome = a.request(b.id, echo, null).catch((error) => error.message);
    for (const _ of count(10)) {
      await h.clock.advance(200);
      for (const _ of count(10))
        a.shell.input({ type: 'send-failed', address: b.address, reliable: true, error: cutError('reset') });
    }
    expect(await h.within(outcome, 2000)).toBe('done');
  });

  test('that has failed does not run after the outage', async () => {
    const [h, a, b] = await pair();
    const ran: unknown[] = [];
    b.handle(echo, ({ data }) => ran.push(data));
    const unblock = block(a, new GossipError('ERR_UNREACHABLE', 'no route'));
    for (const data of ['small', 'large'.repeat(10_000)]) {
      await expect(a.request(b.id, echo, data)).rejects.toEqual(code('ERR_UNREACHABLE'));
    }
    unblock();
    await h.within(a.request(b.id, echo, 'later'), 1000);
    expect(ran).toEqual(['later']);
  });

  test('fails as soon as its handler’s process is replaced', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 60_000 });
    b.handle(echo, () => new Promise(() => {}));
    const outcome = a.request(b.id, echo, null).catch((error) => error.message);
    await h.clock.advance(500);
    // `a` is not notified that the connection is gone.
    const { input } = a.shell;
    a.shell.input = (one) => (one.type === 'disconnected' ? undefined : input.call(a.shell, one));
    await b.close();
    await h.member({ id: b.id, transport: h.network.transport({ address: b.address }), join: a.address });
    expect(await h.within(outcome, 1000)).toMatch(/it has restarted/);
  });

  test('gets ERR_OVERLOADED from a member without capacity', async () => {
    const [h, a, b] = await pair({ requestTimeoutMs: 10_000 });
    b.handle(echo, () => new Promise((resolve) => h.clock.schedule(1000, () => resolve('done'))));
    const calls = count(1500).map((n) => a.request(b.id, echo, n).catch((error) => error.code));
    const outcomes = await h.within(Promise.all(calls), 1500);
    expect(outcomes).toEqual(count(1500).map((n) => (n < 1000 ? 'done' : 'ERR_OVERLOADED')));
  });

  test('gets ERR_OVERLOADED from a leaf without capacity', async () => {
    const [h, a] = await alone();
    const leaf = await h.leafAt(a, {}, { limits: { incomingRequestsMax: 1 } });
    leaf.handle(echo, () => new Promise(() => {}));
    a.request(leaf.id, echo, 1).catch(() => {});
    await expect(h.within(a.request(leaf.id, echo, 2), 200)).rejects.toEqual(code('ERR_OVERLOADED'));
  });

  test('never overloads a handler that responds at once', async () => {
    const [h, a, b] = await pair();
    b.handle(echo, ({ data }) => data);
    expect(await h.within(Promise.all(count(3000).map((n) => a.request(b.id, echo, n))), 500)).toEqual(count(3000));
  });
});

describe('leave', () => {
  test('waits until accepted messages have arrived', async () => {
    const [h, a, b] = await pair();
    const [atB, lost] = [received(b), losses(a)];
    const unblock = block(a);
    for (const n of count(1200)) void a.send(b.id, note, n, { reliable: true });
    const left = a.leave();
    await h.clock.advance(3000);
    unblock();
    await h.within(left, 2000);
    expect([atB, lost]).toEqual([count(1200), []]);
  });

  test('reports the messages that its timeout leaves behind', async () => {
    const [h, a, b] = await pair();
    const lost = losses(a);
    block(a);
    await a.send(b.id, note, 1, { reliable: true });
    await h.within(a.leave({ timeoutMs: 500 }), 600);
    expect(lost).toEqual([{ id: b.id, messages: 1, reason: 'this member closed' }]);
  });

  test('of a receiver acknowledges what it has handled', async () => {
    const [h, a, b] = await pair();
    const lost = losses(a);
    for (const n of count(2)) {
      await a.send(b.id, note, n);
      await settled();
    }
    await h.within(b.leave(), 100);
    await h.clock.advance(5000);
    expect(lost).toEqual([]);
  });
});

describe.each(['member', 'leaf'])('a %s that addresses itself', (kind) => {
  async function start(): Promise<[Harness, Cluster]> {
    const [h, member] = await alone();
    return [h, kind === 'leaf' ? await h.leafAt(member) : member];
  }

  test('receives copies of its messages, in order and later', async () => {
    const [h, self] = await start();
    const all = received(self);
    const data = { n: 1 };
    const calls = [self.send(self.id, note, data), self.send(self.self, note, 2, { reliable: false })];
    data.n = 0;
    expect(all).toEqual([]);
    await h.within(Promise.all(calls), 50);
    expect(all).toEqual([{ n: 1 }, 2]);
  });

  test('gets the responses and errors of a remote call', async () => {
    const [h, self] = await start();
    await expect(h.within(self.request(self.id, echo, 1), 50)).rejects.toEqual(code('ERR_NO_HANDLER'));
    self.handle(echo, ({ data, from }) => [data, from.id]);
    expect(await h.within(self.request(self.id, echo, 1), 50)).toEqual([1, self.id]);
  });
});
