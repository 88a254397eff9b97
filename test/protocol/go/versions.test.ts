/** Membership and messages with our model of each version of the Go library. */
import { describe, expect, test } from 'vitest';
import { snappy } from '../../../src/compressor/snappy.js';
import { defineMessage, defineRequest } from '../../../src/index.js';
import { gossipV1 } from '../../../src/v1.js';
import { VERSIONS } from '../../../tools/go-like/frame.js';
import { alone } from '../../support/cluster-harness.js';
import { MemoryGoPeer } from '../../support/memory-go-peer.js';
import { idOf } from '../../support/one-core.js';

const news = defineMessage<number>(140);

describe.each(VERSIONS)('a Go peer of %s', (version) => {
  test('joins and requests work both ways despite clock skew', async () => {
    const [harness, member] = await alone({ v1: gossipV1() });
    const go = await MemoryGoPeer.start(harness, idOf(99), { version, aheadMs: -5000 });
    expect(await harness.within(member.join('go'), 5000)).toBe(1);
    const other = await MemoryGoPeer.start(harness, idOf(98), { version, address: 'other' });
    other.join('m0');
    const leaf = await harness.leafAt(member);
    leaf.handle(defineRequest(200), () => 'from the leaf');
    member.handle(defineRequest(200), () => 'from the member');
    for (const one of [go, other])
      await harness.until(() => [member, leaf].every(({ id }) => one.table.get(id)?.state === 'alive'), 10_000);
    expect(await harness.within(go.request(leaf.id, 200), 2000)).toBe('from the leaf');
    expect(await harness.within(other.request(member.id, 200), 2000)).toBe('from the member');

    const suspects: string[] = [];
    member.on('state', ({ member: { id, state } }) => suspects.push(`${id} ${state}`));
    for (const one of [go, other]) one.onState = (id, state) => suspects.push(`${id} ${state}`);
    // Without datagrams it relies on its pings, so it must accept our responses.
    await harness.clock.advance(30_000);
    expect(suspects).toEqual([]);
    // The peer would use newer formats with any member that announced support for them.
    expect([go, other].flatMap(({ able }) => [...able]).filter((id) => id === member.id || id === leaf.id)).toEqual([]);
    expect(go.able.has(other.id)).toBe(version !== '0.12');
    // Its leave is accepted although its clock is behind ours.
    go.leave();
    await harness.until(() => member.member(go.id)?.state === 'leaving', 1000);
  });

  test('peers that join at the same moment learn of each other', async () => {
    const [harness] = await alone({ v1: gossipV1() });
    const peers: MemoryGoPeer[] = [];
    for (const n of [97, 98, 99])
      peers.push(await MemoryGoPeer.start(harness, idOf(n), { version, address: `go${n}` }));
    for (const peer of peers) peer.join('m0');
    const knowsAll = (peer: MemoryGoPeer) => peers.every((other) => other === peer || peer.table.get(other.id));
    await harness.until(() => peers.every(knowsAll), 500);
  });

  test('gets no compressed frames while it has sent none', async () => {
    const [harness, member] = await alone({ v1: gossipV1(), compressor: snappy() });
    const go = await MemoryGoPeer.start(harness, idOf(99), { version });
    await harness.within(member.join('go'), 5000);
    const text = defineMessage<string>(141);
    await member.broadcast(text, 'x'.repeat(1000));
    await member.send(go.id, text, 'x'.repeat(1000));
    await harness.until(() => go.heard.length === 2, 1000);
  });

  test('receives every message, over UDP only if it supports that', async () => {
    for (const tcpOnly of [true, false]) {
      const [harness, member] = await alone({ v1: gossipV1() });
      const go = await MemoryGoPeer.start(harness, idOf(99), { version, tcpOnly });
      await harness.within(member.join('go'), 5000);
      for (let i = 0; i < 21; i++) {
        member.broadcast(news, i);
        await member.send(go.id, news, 100 + i);
        // Both soon after the join and much later.
        await harness.clock.advance(i < 10 ? 20 : 3000);
      }
      expect(go.heard.length, tcpOnly ? 'only TCP' : 'both').toBe(42);
      if (tcpOnly) expect(go.came.datagrams).toBe(0);
      else expect(go.came.datagrams).toBeGreaterThan(22);
    }
  });
});

test('the option datagrams: false disables UDP to Go peers', async () => {
  const [harness, member] = await alone({ v1: gossipV1({ datagrams: false }) });
  const go = await MemoryGoPeer.start(harness, idOf(99));
  await harness.within(member.join('go'), 5000);
  await harness.clock.advance(10_000);
  await member.broadcast(news, 1);
  await harness.clock.advance(1000);
  expect(go.heard).toHaveLength(1);
  expect(go.came.datagrams).toBe(0);
  expect(member.member(go.id)?.state).toBe('alive');
  expect(() => gossipV1({ datagrams: 1 as never })).toThrow('datagrams');
});
