import { describe, expect, test } from 'vitest';
import { ModuleHost } from '../../../src/cluster/module-host.js';
import { type Cluster, type ClusterOptions, defineRequest, RequestError } from '../../../src/index.js';
import { createRing, type Ring, type RingChange } from '../../../src/modules/ring/index.js';
import { RingWire } from '../../../src/modules/ring/wire.js';
import { alone, code, failing, Harness } from '../../support/cluster-harness.js';

const work = defineRequest<string, string>('work');
const KEYS = Array.from({ length: 200 }, (_, at) => `key:${at}`);
const tagged = { tags: ['api'] };

async function replicas(count: number, options: (index: number) => Partial<ClusterOptions> = () => tagged) {
  const h = new Harness();
  const members = (await h.members(count, options)) as [Cluster, Cluster, Cluster];
  const rings = members.map((member) => createRing(member, { tag: 'api' })) as [Ring, Ring, Ring];
  return { h, members, rings };
}

const serve = (member: Cluster) => member.handle(work, () => member.id);
const ownerIds = (ring: Ring) => KEYS.map((key) => ring.owner(key)?.id);
const keyOf = (ring: Ring, { id }: Cluster) => KEYS.find((key) => ring.owner(key)?.id === id) as string;

describe('owners', () => {
  test('members agree, and only tagged full members own keys', async () => {
    const { h, members, rings } = await replicas(3, (index) => (index < 2 ? tagged : {}));
    const leaf = await h.leafAt(members[0], {}, tagged);
    await h.clock.advance(2000);
    expect(members[1].member(leaf.id)?.tags).toContain('api');
    const all = [...rings, createRing(leaf, { tag: 'api' })];
    for (const ring of all) expect(ownerIds(ring)).toEqual(ownerIds(rings[0]));
    expect(new Set(ownerIds(rings[0]))).toEqual(new Set([members[0].id, members[1].id]));
    expect(rings[0].owners(7, 5)).toEqual([rings[0].owner('7'), expect.anything()]);
  });

  test('suspicion moves no key, and death emits one change', async () => {
    const { h, members, rings } = await replicas(3);
    const before = ownerIds(rings[0]);
    const changes: RingChange[] = [];
    rings[0].on('change', (change) => changes.push(change));
    members[1].setMetadata({ load: 1 });
    await members[2].close();
    await h.until(() => members[0].member(members[2].id)?.state === 'suspect', 10_000);
    expect([ownerIds(rings[0]), changes]).toEqual([before, []]);
    await h.until(() => changes.length > 0, 30_000);
    expect(changes).toMatchObject([{ added: [], removed: [{ id: members[2].id }] }]);
    expect(KEYS.map((key) => changes[0]?.previousOwner(key)?.id)).toEqual(before);
    expect(rings[0].owner(keyOf(rings[0], members[1]))?.metadata).toEqual({ load: 1 });
  });

  test('an isolated member owns every key and serves itself', async () => {
    const { h, members, rings } = await replicas(3);
    serve(members[0]);
    await Promise.all([members[1].close(), members[2].close()]);
    await h.until(() => rings[0].size === 1, 60_000);
    await h.clock.advance(30_000);
    expect(await h.within(rings[0].request('a', work, ''), 100)).toBe(members[0].id);
  });

  test('bad arguments and an empty ring name the cause', async () => {
    const [, member] = await alone();
    expect(() => createRing(member, {} as never)).toThrow(code('ERR_OPTION', /tag is required/));
    const ring = createRing(member, { tag: 'api' });
    expect(() => ring.owner(undefined as never)).toThrow(code('ERR_OPTION', /key is undefined/));
    expect(() => ring.owners('a', 1.5)).toThrow(code('ERR_OPTION', /number of owners/));
    expect([ring.owner('a'), ring.owners('a', 2)]).toEqual([undefined, []]);
    await expect(ring.request('a', work, '')).rejects.toEqual(code('ERR_UNKNOWN_MEMBER', /tag "api"/));
    await expect(ring.request('a', work, '')).rejects.toMatchObject({ temporary: true });
    ring.close();
    await expect(ring.request('a', work, '')).rejects.toEqual(code('ERR_CLOSED'));
  });

  test('a failing change handler is counted', async () => {
    const { h, members, rings } = await replicas(2);
    rings[0].on('change', failing('thrown'));
    rings[0].on('change', async () => failing('rejected')());
    await h.within(members[1].leave(), 5000);
    await h.until(() => rings[0].stats().handlersFailed === 2, 1000);
  });
});

describe('requests', () => {
  test('reach the owner by name or number, with the caller', async () => {
    const { h, members, rings } = await replicas(3);
    const numbered = defineRequest<null, string>(1000);
    for (const member of members) {
      serve(member);
      member.handle(numbered, ({ from }) => from.id);
    }
    expect(await h.within(Promise.all(KEYS.map((key) => rings[0].request(key, work, ''))), 100)).toEqual(
      ownerIds(rings[0]),
    );
    expect(await h.within(rings[0].request(keyOf(rings[0], members[1]), numbered, null), 100)).toBe(members[0].id);
  });

  test('wait for an owner that has no handler yet', async () => {
    const { h, members, rings } = await replicas(2);
    const key = keyOf(rings[0], members[1]);
    await expect(h.within(rings[0].request(key, work, '', { timeoutMs: 500 }), 600)).rejects.toMatchObject({
      code: 'ERR_NO_HANDLER',
      temporary: true,
    });
    const response = rings[0].request(key, work, '');
    await h.clock.advance(700);
    serve(members[1]);
    expect(await h.within(response, 300)).toBe(members[1].id);
  });

  test('reach an owner that has not created the ring', async () => {
    const { h, members, rings } = await replicas(2);
    const key = keyOf(rings[0], members[1]);
    serve(members[1]);
    await h.within(rings[0].request(key, work, ''), 100);
    rings[1].close();
    expect(await h.within(rings[0].request(key, work, ''), 100)).toBe(members[1].id);
  });

  test('are refused by a former owner and re-routed', async () => {
    const { h, members, rings } = await replicas(3);
    members.forEach(serve);
    const key = keyOf(rings[0], members[2]);
    members[0].forget(members[2].id);
    const moved = KEYS.find(
      (one) => rings[1].owner(one)?.id === members[2].id && rings[0].owner(one)?.id === members[1].id,
    );
    expect(await h.within(rings[0].request(moved ?? key, work, '', { timeoutMs: 60_000 }), 60_000)).toBe(members[2].id);
    expect(rings[1].stats().requestsRefused).toBeGreaterThan(0);
  });

  test('are not repeated when the owner crashes while handling', async () => {
    const { h, members, rings } = await replicas(3);
    const key = keyOf(rings[0], members[2]);
    let runs = 0;
    for (const member of members)
      member.handle(work, () => (runs++ > 0 ? member.id : new Promise<string>(() => void member.close())));
    const options = { timeoutMs: 60_000 };
    await expect(h.within(rings[0].request(key, work, '', options), 60_000)).rejects.toEqual(code('ERR_UNREACHABLE'));
    expect(runs).toBe(1);
    expect(await h.within(rings[0].request(key, work, '', options), 60_000)).not.toBe(members[2].id);
  });

  test("are not repeated after a handler's error of any code", async () => {
    const { h, members, rings } = await replicas(2);
    let runs = 0;
    members[1].handle(work, () => {
      runs++;
      throw new RequestError('ERR_NO_HANDLER', 'mine');
    });
    const response = rings[0].request(keyOf(rings[0], members[1]), work, '');
    await expect(h.within(response, 100)).rejects.toEqual(code('ERR_NO_HANDLER', /mine/));
    expect(runs).toBe(1);
  });

  test('stop waiting when their signal aborts', async () => {
    const { h, rings } = await replicas(2);
    const stop = new AbortController();
    h.clock.schedule(400, () => stop.abort());
    await expect(h.within(rings[0].request('a', work, '', { signal: stop.signal }), 400)).rejects.toEqual(
      code('ERR_ABORTED'),
    );
  });

  test('of a leaf arrive, but never inside a wrapper', async () => {
    const { h, members } = await replicas(1);
    serve(members[0]);
    const leaf = await h.leafAt(members[0]);
    expect(await h.within(createRing(leaf, { tag: 'api' }).request('a', work, ''), 500)).toBe(members[0].id);
    const wire = new RingWire(new ModuleHost(leaf, { kind: 'test' }), 'api');
    const wrapped = wire.wrap('call', 0, { messageType: work.type, payload: leaf.shell.encode('', work.name) });
    await expect(h.within(wire.send(members[0].id, wrapped, 400), 500)).rejects.toThrow();
  });
});

describe('leaving', () => {
  test('a member stays no owner while its other modules close', async () => {
    const h = new Harness();
    const [a, b] = (await h.members(2, () => tagged)) as [Cluster, Cluster];
    new ModuleHost(b, { kind: 'slow' }).onLeave(() => new Promise(() => {}));
    const [ring] = [a, b].map((member) => createRing(member, { tag: 'api' })) as [Ring];
    for (const member of [a, b]) serve(member);
    const key = keyOf(ring, b);
    await h.within(ring.request(key, work, ''), 1000);
    const left = b.leave({ timeoutMs: 5000 });
    await h.clock.advance(1500);
    expect(await h.within(ring.request(key, work, ''), 100)).toBe(a.id);
    await h.within(left, 10_000);
  });

  test('the handover does not wait for a slow module', async () => {
    const { h, members, rings } = await replicas(3);
    const received: string[] = [];
    for (const member of members) member.handle(work, ({ data }) => `${received.push(data)}`);
    const [ring] = rings;
    const owned = KEYS.filter((key) => ring.owner(key)?.id === members[0].id);
    ring.on('change', async () => {
      for (const key of owned) await ring.request(key, work, key);
    });
    new ModuleHost(members[0], { kind: 'slow' }).onLeave(() => new Promise(() => {}));
    await h.within(members[0].leave(), 30_000);
    expect([received, ring.stats().handlersFailed]).toEqual([owned, 0]);
  });

  test('keys move while the owner drains, and it hands over last', async () => {
    const { h, members, rings } = await replicas(3);
    const steps: string[] = [];
    const pause = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
    const slow = defineRequest<null, number>('slow');
    members.forEach(serve);
    members[2].handle(slow, () => pause(4000).then(() => steps.push('handled')));
    const keys = KEYS.filter((key) => rings[0].owner(key)?.id === members[2].id);
    rings[2].on('change', async () => {
      await pause(100);
      steps.push(await rings[2].request(keys[0] as string, work, ''));
    });
    const running = rings[0].request(keys[0] as string, slow, null);
    await h.clock.advance(50);
    const left = members[2].leave();
    const responses = await h.within(Promise.all(keys.map((key) => rings[0].request(key, work, ''))), 500);
    expect(new Set(responses)).toEqual(new Set([members[0].id, members[1].id]));
    await h.within(Promise.all([running, left]), 10_000);
    expect(steps).toEqual(['handled', responses[0]]);
  });
});
