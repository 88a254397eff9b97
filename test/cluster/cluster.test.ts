/** The members of a cluster as an application sees them: joining, events, snapshots, metadata, leaving. */
import { getEventListeners } from 'node:events';
import { describe, expect, test } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import { type ClusterEvent, createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import type { Transport } from '../../src/transport/transport.js';
import { alone, code, failing, Harness, pair, recorder, settled } from '../support/cluster-harness.js';

const note = defineMessage<string>(129);
const question = defineRequest<number, number>(130);

/** Reads what an iterator has now, without waiting for more. */
async function taken(events: AsyncIterableIterator<ClusterEvent>): Promise<ClusterEvent[]> {
  const all: ClusterEvent[] = [];
  const read = async () => {
    for await (const event of events) all.push(event);
  };
  const reading = read();
  await settled();
  await events.return?.();
  await reading;
  return all;
}

function name({ type, member }: ClusterEvent): string {
  return `${type} ${member.address} ${member.state}`;
}

describe('joining', () => {
  test('rejects a call without an address', async () => {
    const a = await new Harness().member();
    for (const none of [[], [undefined], [8000], 8000])
      await expect(a.join(none as never)).rejects.toEqual(code('ERR_OPTION'));
  });

  test('a failed join names every address, and keeps retrying', async () => {
    const [h, a] = await alone();
    const failed = await h.within(
      a.join(['m1', 'nowhere']).catch((error) => error),
      10_000,
    );
    expect(failed).toEqual(code('ERR_JOIN_FAILED'));
    expect(failed.message).toMatch(/m1/);
    expect(failed.message).toMatch(/nowhere/);
    await h.clock.advance(60_000);
    expect(a.stats().seedRetries).toBeGreaterThan(10);
    const b = await h.member();
    expect(b.address).toBe('m1');
    await h.until(() => a.members().length === 2 && b.members().length === 2, 10_000);
  });

  test.each([
    [() => false, 'incompatible application version: 2.0'],
    [() => '', 'incompatible application version: 2.0'],
    [() => 'only 1.x here', 'only 1.x here'],
    [() => 'x'.repeat(5000), 'x'.repeat(300)],
    [failing('no idea'), 'acceptVersion failed: no idea'],
  ])('a rejected version gets the reason: %#', async (verdict, reason) => {
    const [h, a] = await alone({ acceptVersion: (version) => version === '1.0' || verdict() });
    const b = await h.member({ applicationVersion: '2.0' });
    await expect(h.within(b.join('m0'), 5000)).rejects.toEqual(code('ERR_JOIN_REJECTED', reason));
    await h.clock.advance(60_000);
    expect(a.members()).toHaveLength(1);
    expect(b.members()).toHaveLength(1);
    expect(b.stats().seedRetries ?? 0).toBe(0);
    expect(a.stats().joinsRejected).toBe(1);
    const c = await h.member({ applicationVersion: '1.0' });
    expect(await h.within(c.join('m0'), 5000)).toBe(1);
    expect(a.member(c.id)?.applicationVersion).toBe('1.0');
  });

  test('a member left alone retries its seeds', async () => {
    const [h, a, b] = await pair();
    await a.close();
    await h.until(() => b.member(a.id)?.state === 'dead', 60_000);
    const again = await h.member({ transport: h.network.transport({ address: 'm0' }) });
    await h.until(() => b.member(again.id)?.state === 'alive', 60_000);
  });

  test('a signal aborts the wait, but not the retries', async () => {
    const [h, a] = await alone();
    await expect(a.join('m1', { signal: AbortSignal.abort() })).rejects.toEqual(code('ERR_ABORTED'));
    const controller = new AbortController();
    const blackHole: Transport = {
      ...h.network.transport({ address: 'hole' }),
      start: async () => 'hole',
      send: async () => {},
      close: async () => {},
    };
    const c = await h.member({ transport: blackHole });
    const joining = c.join('m0', { signal: controller.signal });
    await h.clock.advance(100);
    const why = new Error('enough');
    controller.abort(why);
    await expect(joining).rejects.toMatchObject({ code: 'ERR_ABORTED', cause: why });
    await h.clock.advance(30_000);
    expect(c.stats().seedRetries).toBeGreaterThan(0);
  });
});

describe('events', () => {
  test("follow a member's life cycle in order", async () => {
    const [h, a] = await alone();
    const events = a.events();
    const b = await h.member({ id: '01900000-0000-7000-8000-000000000001', metadata: { zone: 'eu' } });
    await h.within(b.join('m0'), 5000);
    await h.clock.advance(1000);
    await b.close();
    await h.until(() => a.member(b.id)?.state === 'dead', 60_000);
    const again = await h.member({ id: b.id });
    await h.within(again.join('m0'), 5000);
    await h.clock.advance(1000);
    again.setMetadata({ zone: 'us' });
    await h.clock.advance(1000);
    await again.leave();
    await h.until(() => a.member(b.id)?.state === 'dead', 60_000);
    a.forget(b.id);
    expect(a.member(b.id)).toBeUndefined();
    const told = await taken(events);
    expect(told.map(name)).toEqual([
      'joined m1 alive',
      'metadata m1 alive',
      'state m1 suspect',
      'state m1 dead',
      'metadata m2 alive',
      'joined m2 alive',
      'metadata m2 alive',
      'left m2 leaving',
      'state m2 dead',
      'removed m2 removed',
    ]);
    expect(told.map((event) => 'previous' in event && event.previous)).toEqual([
      'unknown',
      false,
      'alive',
      'suspect',
      false,
      'dead',
      false,
      'alive',
      'leaving',
      'dead',
    ]);
  });

  test('a slow iterator skips and counts its obsolete events', async () => {
    const [h, a, b] = await pair({ limits: { eventQueueMax: 3 } });
    const [slow, quick] = [a.events(), a.events()];
    const seen: unknown[] = [];
    for (let n = 1; n <= 5; n++) {
      b.setMetadata({ n });
      await h.clock.advance(2000);
      const { value } = await quick.next();
      seen.push(value.member.metadata.n);
    }
    expect(seen).toEqual([1, 2, 3, 4, 5]);
    expect((await taken(slow)).map(({ member }) => member.metadata.n)).toEqual([1, 2, 5]);
    expect(a.stats().eventsDropped).toBe(2);
  });
});

describe('members', () => {
  test('are frozen, and show what each member announces', async () => {
    const [, a, b] = await pair({ metadata: { zone: 'eu' }, tags: ['web'], applicationVersion: '1.2' });
    const seen = a.member(b.id);
    expect(seen).toEqual({
      id: b.id,
      address: 'm1',
      state: 'alive',
      tags: ['web'],
      metadata: { zone: 'eu' },
      applicationVersion: '1.2',
      protocol: 'native',
    });
    for (const part of [seen, seen?.tags, seen?.metadata, a.self, a.self.tags, a.self.metadata]) {
      expect(Object.isFrozen(part)).toBe(true);
    }
    expect(a.member(a.id)).toBe(a.self);
  });

  test('show new tags and version after a restart', async () => {
    const [h, a] = await alone();
    const id = '01900000-0000-7000-8000-000000000001';
    const b = await h.member({ id, tags: ['old'], applicationVersion: '1' });
    await h.within(b.join('m0'), 5000);
    await h.until(() => a.member(id)?.tags[0] === 'old', 5000);
    await b.close();
    const again = await h.member({ id, tags: ['new'], applicationVersion: '2' });
    await h.within(again.join('m0'), 5000);
    await h.until(() => a.member(id)?.state === 'alive', 5000);
    expect(a.member(id)).toMatchObject({ address: 'm2', tags: ['new'], applicationVersion: '2' });
  });

  test('forget removes others, and a live one returns', async () => {
    const [h, a, b] = await pair();
    a.forget(b.self);
    expect(a.members()).toEqual([a.self]);
    await h.until(() => a.member(b.id)?.state === 'alive', 60_000);
    a.forget(b.id.toUpperCase());
    expect(a.member(b.id)).toBeUndefined();
    a.forget(a.id);
    expect(a.members()).toEqual([a.self]);
    expect(() => a.forget('nobody')).toThrow(code('ERR_UNKNOWN_MEMBER'));
  });
});

describe('metadata', () => {
  test('oversized or unencodable values are rejected and change nothing', async () => {
    const [h, a, b] = await pair({ metadata: { zone: 'eu' }, limits: { metadataBytesMax: 100 } });
    const before = a.self;
    const frames = a.stats().framesSent;
    expect(() => a.setMetadata({ text: 'x'.repeat(100) })).toThrow(code('ERR_TOO_LARGE', /limits\.metadataBytesMax/));
    expect(() => a.setMetadata({ f: () => {} })).toThrow(code('ERR_CODEC'));
    expect(a.self).toBe(before);
    expect(a.stats().framesSent).toBe(frames);
    a.setMetadata({ text: 'x'.repeat(50) });
    await h.until(() => b.member(a.id)?.metadata.text !== undefined, 5000);
    await expect(h.member({ metadata: { f: Symbol('no') } })).rejects.toEqual(code('ERR_CODEC'));
    await expect(h.member({ metadata: { text: 'x'.repeat(100) }, limits: { metadataBytesMax: 100 } })).rejects.toEqual(
      code('ERR_TOO_LARGE'),
    );
  });
});

describe('leaving', () => {
  test('is announced, and later calls are rejected', async () => {
    const [, a, b] = await pair({ cipher: aesGcm([new Uint8Array(32)]) });
    const leaving = b.leave();
    expect(b.leave()).toBe(leaving);
    await Promise.all([b.close(), leaving]);
    await settled();
    expect(a.member(b.id)?.state).toBe('leaving');
    expect(b.self.state).toBe('leaving');
    const closed = code('ERR_CLOSED');
    expect(() => b.broadcast(note, 'x')).toThrow(closed);
    expect(() => b.setMetadata({ x: 1 })).toThrow(closed);
    expect(() => b.deleteMetadata('x')).toThrow(closed);
    expect(() => b.forget(a.id)).toThrow(closed);
    await expect(b.send(a.id, note, 'x')).rejects.toEqual(closed);
    await expect(b.request(a.id, question, 1)).rejects.toEqual(closed);
    await expect(b.join('m0')).rejects.toEqual(closed);
    expect(await b.events().next()).toEqual({ done: true, value: undefined });
    expect(b.stats().members).toBe(2);
  });

  test.each([
    ['at once', (bytes: Uint8Array) => bytes.slice()],
    ['later', async (bytes: Uint8Array) => bytes.slice()],
  ])('works inside a handler, with a cipher that returns %s', async (_, seal) => {
    const keyring = { size: 1, add() {}, use() {}, remove() {} };
    const cipher = { name: 'test', overheadBytes: 0, keyring, seal, open: seal };
    const [, a, b] = await pair({ cipher });
    let left: Promise<void> | undefined;
    b.on(note, () => {
      left = b.leave();
    });
    a.broadcast(note, 'go');
    await settled();
    await left;
    await settled();
    expect(a.member(b.id)?.state).toBe('leaving');
  });

  test('waits at most a second for the leave message', async () => {
    const [h, a] = await pair();
    a.shell.framer.transport.send = () => new Promise(() => {});
    let left = false;
    const leaving = a.leave().then(() => {
      left = true;
    });
    await h.clock.advance(990);
    expect(left).toBe(false);
    await h.clock.advance(20);
    await leaving;
  });

  test('`await using` leaves at the end of the block', async () => {
    const [h, a] = await alone();
    let id = '';
    {
      await using b = await h.member();
      id = b.id;
      await h.within(b.join('m0'), 5000);
      await h.until(() => a.member(id)?.state === 'alive', 5000);
    }
    await settled();
    expect(a.member(id)?.state).toBe('leaving');
  });

  test('an aborted signal leaves, even if aborted earlier', async () => {
    const h = new Harness();
    const controller = new AbortController();
    const { signal } = controller;
    const early = await h.member({ transport: h.network.transport({ address: 'early' }), signal });
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await early.leave();
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    const a = await h.member();
    const b = await h.member({ signal });
    await h.within(b.join(a.address), 5000);
    await h.clock.advance(1000);
    controller.abort();
    await settled();
    expect(a.member(b.id)?.state).toBe('leaving');
    const c = await h.member({ signal: controller.signal });
    expect(() => c.broadcast(note, 'x')).toThrow(code('ERR_CLOSED'));
  });

  test('reports a failed transport close to the caller or log', async () => {
    const h = new Harness();
    const jammed = (address: string): Transport => ({
      ...h.network.transport({ address }),
      close: () => Promise.reject(new Error('jammed')),
    });
    const logger = recorder();
    const controller = new AbortController();
    const a = await createCluster({ transport: jammed('f0'), clock: h.clock });
    await createCluster({ transport: jammed('f1'), clock: h.clock, logger, signal: controller.signal });
    const events = a.events();
    const next = events.next();
    await expect(a.leave()).rejects.toThrow('jammed');
    expect(await next).toEqual({ done: true, value: undefined });
    controller.abort();
    await settled();
    expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual(['error: isogossip: leaving failed']);
  });

  test('leaves no platform timer behind', async () => {
    const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
    const before = timers();
    const network = createMemoryNetwork();
    const c = await createCluster({ transport: network.transport({ address: 'c' }), preset: 'local' });
    const d = await createCluster({ transport: network.transport({ address: 'd' }), preset: 'local' });
    await d.join('c');
    expect(timers()).toBeGreaterThan(before);
    await d.leave();
    await c.leave();
    expect(timers()).toBe(before);
  });
});
