/** The Go library's modules use the same type numbers as ours. Their messages never reach our modules, and their requests are refused. */
import { expect, test } from 'vitest';
import type { ConnectionLimits } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest, type MessageType } from '../../../src/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { code, Harness } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

/** A converged cluster of two native members and a Go peer. */
async function mixed() {
  const harness = new Harness();
  const members = (await harness.members(2, () => ({ v1: gossipV1() }))) as [Cluster, Cluster];
  const go = await MemoryGoPeer.start(harness, idOf(99));
  go.join('m0');
  await harness.until(() => members.every((one) => one.member(go.id)?.state === 'alive'), 5000);
  await harness.until(() => members.every(({ id }) => go.table.get(id)?.state === 'alive'), 5000);
  return { harness, members, go };
}

/** The message types that a member receives, in order. */
function heardBy(cluster: Cluster): number[] {
  const heard: number[] = [];
  for (let type = 64; type <= 130; type++) cluster.on(ofType(type), () => heard.push(type));
  return heard;
}

const ofType = (type: number): MessageType<unknown> => ({ type, schema: undefined });

test("delivers a Go peer's application and election messages only", async () => {
  const { harness, members, go } = await mixed();
  const heard = members.map(heardBy);
  const to = go.table.get(members[0].id);
  if (!to) throw new Error('unknown');
  for (const type of [65, 94, 96, 97, 100, 103, 104, 111, 127, 128]) {
    go.broadcast('all', { type });
    go.tell(to, 'one', { type, reliable: true });
  }
  await harness.clock.advance(2000);
  expect(heard.map((types) => [...new Set(types)])).toEqual([
    [65, 128],
    [65, 128],
  ]);
  expect(heard[0]).toHaveLength(4);
});

test('refuses Go module requests, even if our module shares the type', async () => {
  const { members, go } = await mixed();
  const asked: unknown[] = [];
  members[0].shell.notes.endStoreless?.();
  for (const type of [97, 105]) {
    members[0].handle({ ...defineRequest(200), type }, ({ data }) => asked.push(data));
  }
  members[0].handle(defineRequest(200), () => 'ours');
  const ask = (type: number) => go.request(members[0].id, type);
  for (const type of [94, 95, 96, 102]) expect(await ask(type), `${type}`).toEqual({ ok: false });
  for (const type of [97, 103]) expect(await ask(type), `${type}`).toEqual({ st: 5 });
  expect(await ask(98)).toEqual({ c: [], pr: [] });
  expect(await ask(74)).toEqual({ g: false, r: 'not leader' });
  expect(await ask(77)).toEqual({ h: false, r: 'not leader' });
  expect(await ask(78)).toEqual({ a: false });
  expect(await ask(105), 'nobody knows a refusal of it').toBeInstanceOf(Error);
  expect(await ask(200)).toBe('ours');
  expect(asked).toEqual([]);
});

test("never sends our modules' messages to a Go peer", async () => {
  const { harness, members, go } = await mixed();
  for (const type of [96, 104, 65, 128]) members[0].broadcast(ofType(type), 'x');
  await harness.clock.advance(1000);
  expect(go.heard.map(({ type }) => type)).toEqual([65, 128]);
});

async function withLeaf(limits: Partial<ConnectionLimits> = {}) {
  const all = await mixed();
  const { harness, members, go } = all;
  const leaf = await harness.leafAt(members[1], { limits });
  await harness.until(() => go.table.get(leaf.id)?.state === 'alive', 10_000);
  return { ...all, leaf };
}

test('a leaf gets module messages only from native members', async () => {
  const { harness, members, go, leaf } = await withLeaf();
  const heard = heardBy(leaf);
  const asked: unknown[] = [];
  leaf.handle({ ...defineRequest(200), type: 74 }, ({ from }) => asked.push(from.protocol) && 'yes');
  const to = go.table.get(leaf.id);
  if (!to) throw new Error('unknown');
  for (const type of [65, 74, 85, 96, 127, 128]) {
    go.broadcast('all', { type });
    go.tell(to, 'one', { type, reliable: true });
  }
  expect(await go.request(leaf.id, 74)).toEqual({ g: false, r: 'not leader' });
  await harness.clock.advance(2000);
  expect(heard).toEqual([128, 128]);
  expect(members[1].stats().leafMessagesWithheld).toBeGreaterThan(0);

  for (const type of [96, 100, 104, 128]) members[0].broadcast(ofType(type), 'x');
  await members[0].send(leaf.id, ofType(96), 'x');
  await harness.clock.advance(1000);
  expect(heard.slice(2).sort()).toEqual([100, 104, 128, 96, 96]);
  expect(await members[0].request(leaf.id, { ...defineRequest(200), type: 74 }, 1)).toBe('yes');
  expect(asked).toEqual(['native']);
});

test('receiveTypes narrows or extends what a leaf receives', async () => {
  const { harness, members, go, leaf } = await withLeaf({ receiveTypes: [65, 96, 129] });
  const heard = heardBy(leaf);
  for (const type of [65, 74, 96, 128, 129]) go.broadcast('all', { type });
  await harness.clock.advance(2000);
  expect(heard).toEqual([65, 129]);
  for (const type of [96, 100, 128, 129]) members[0].broadcast(ofType(type), 'x');
  await harness.clock.advance(1000);
  expect(heard.slice(2)).toEqual([96, 129]);

  leaf.handle(defineRequest(130), () => 'yes');
  for (const from of members) {
    await expect(harness.within(from.request(leaf.id, defineRequest(130), 1), 2000)).rejects.toEqual(
      code('ERR_REFUSED'),
    );
  }
  await expect(members[1].send(leaf.id, defineMessage(130), 1)).rejects.toEqual(code('ERR_REFUSED'));
});
