/** What does and does not let automatic voters recover by themselves, through the public API. */
import { describe, expect, test } from 'vitest';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { createElection } from '../../../src/modules/election/index.js';
import { createLocks, type Lock, type Locks } from '../../../src/modules/lock/index.js';
import { createQuorum } from '../../../src/modules/quorum/index.js';
import { deployment, LEASE_MS, TTL_MS } from './deployment.js';

/** Longer than any recovery of an election. */
const LONG_MS = 20_000;

const firstGrant = (locks: Locks): Promise<Lock> => locks.acquire('b').catch(() => firstGrant(locks));

/** A state machine that adds up its commands. */
function sumMachine(beforeRestore = () => {}) {
  let total = 0;
  const restore = (saved: unknown) => {
    beforeRestore();
    total = saved as number;
  };
  return { apply: (by: number) => (total += by), snapshot: () => total, restore };
}

async function running(count: number, autoRecover = false) {
  const d = deployment(count, autoRecover);
  const pods = await d.several(count);
  await d.settled(pods);
  await d.harness.clock.advance(6 * LEASE_MS);
  const leaders = (some = pods) => some.filter(({ election }) => election.isLeader());
  const token = leaders()[0]?.election.token as number;
  return { ...d, pods, leaders, token };
}

describe('by default', () => {
  test('a restart at the same socket is proof, and is shown', async () => {
    const { harness, pods, start, token } = await running(2);
    const [survivor, crashed] = pods;
    await crashed.stop('close');
    await start({}, true, 'pod1');
    await harness.until(() => survivor.election.isLeader() && survivor.election.token !== token, LONG_MS);
    expect(survivor.election.token).toBeGreaterThan(token);
    expect(survivor.logger.lines.join('\n')).toMatch(/warn: .*recovering .* has stopped/);
    expect(survivor.election.stats().recoveries).toBe(1);
    const { events } = await harness.within(adminOf(survivor.cluster).events(), 5000);
    expect(events.filter(({ type }) => type === 'recovered').map(({ message }) => message)).toContain(
      'pod0 recovered election "jobs", whose missing voters are gone: pod1 has stopped',
    );
  });

  test('announced leaves are proof, but their locks are waited out', async () => {
    const { harness, pods } = await running(3);
    const [survivor, ...leavers] = pods;
    const { token } = await harness.within(leavers[0].locks.acquire('a'), 2000);
    const fromMs = harness.clock.now();
    // They stay in `join`, as in a fixed list.
    await harness.within(Promise.all(leavers.map(({ cluster }) => cluster.leave({ timeoutMs: 0 }))), 2000);
    const lock = await harness.within(firstGrant(survivor.locks), LONG_MS);
    expect(harness.clock.now() - fromMs).toBeGreaterThan(TTL_MS);
    expect(lock.token).toBeGreaterThan(token);
  });

  test('waits out the longer sessions of the lost voter', async () => {
    const { harness, member, common, voters } = deployment(2);
    const open = async (sessionTtlMs: number, address?: string) => {
      const pod = await member({}, true, address);
      return { ...pod, locks: await createLocks(pod.cluster, { voters, sessionTtlMs, ...common }) };
    };
    const [survivor, lost] = [await open(1000), await open(LONG_MS)];
    await harness.clock.advance(6 * LEASE_MS);
    await lost.stop('close');
    await open(1000, 'pod1');
    const fromMs = harness.clock.now();
    await harness.within(firstGrant(survivor.locks), 2 * LONG_MS);
    expect(harness.clock.now() - fromMs).toBeGreaterThan(LONG_MS);
  });

  test('the same address on another host proves nothing', async () => {
    const { harness, pods, dns, common, voters, leaders } = await running(2);
    await pods[1].stop('close');
    dns.addresses.add('pod1');
    const transport = { ...harness.network.transport({ address: 'pod1' }), socketId: () => 'elsewhere' };
    const cluster = await harness.member({ transport, join: 'pod0', tags: ['api'] });
    const election = await createElection(cluster, { name: 'jobs', voters, ...common });
    await harness.clock.advance(LONG_MS);
    expect([leaders(), election.isLeader()]).toEqual([[], false]);
    expect(pods[0].reasons()).toMatch(/does not recover by itself yet: .* may still be running\./);
  });

  test('explains why a restart cannot prove anything here', async () => {
    const { harness, start, settled } = deployment(2);
    const unidentified = (address: string) => {
      const transport = { ...harness.network.transport({ address }), socketId: () => undefined };
      return start({ transport, join: ['pod0', 'pod1'] }, false, `unused-${address}`);
    };
    const pods = [await unidentified('pod0'), await unidentified('pod1')] as const;
    await settled(pods);
    await pods[1].stop('close');
    await harness.clock.advance(LONG_MS);
    expect(pods[0].reasons()).toMatch(/restarting it proves nothing without the socket transport/);
  });

  test('one voter without proof prevents the recovery', async () => {
    const { harness, pods, dns, cutOff, start, leaders } = await running(3);
    cutOff.add('pod2');
    dns.addresses.delete('pod2');
    await pods[1].stop('close');
    const again = await start({}, true, 'pod1');
    await harness.clock.advance(LONG_MS);
    expect(leaders([...pods, again])).toEqual([]);
  });

  test('a survivor that missed the move of the quorum waits', async () => {
    const { harness, pods, cutOff, start, settled, leaders } = await running(3);
    const [stale, ...old] = pods;
    cutOff.add('pod0');
    const next = [await start(), await start(), await start()];
    await harness.clock.advance(10_000);
    await harness.within(Promise.all(old.map(({ stop }) => stop('leave'))), 5000);
    await settled(next);
    const others = [];
    for (const address of ['pod1', 'pod2']) {
      cutOff.add(address);
      others.push(await start({}, true, address));
    }
    await harness.clock.advance(LONG_MS);
    expect(leaders([stale, ...others, ...next] as never)).toHaveLength(1);
    expect(stale.reasons()).toMatch(/does not recover by itself yet: pod\d, to which join resolves/);
  });
});

test.each([false, true])('a quorum of the user recovers only if autoRecover (%s)', async (autoRecover) => {
  const { harness, common, voters, member } = deployment(2, autoRecover);
  const open = async (address?: string) => {
    const machine = sumMachine();
    const pod = await member({}, true, address);
    return { ...pod, quorum: await createQuorum(pod.cluster, { name: 'sum', voters, machine, ...common }) };
  };
  const [lost, survivor] = [await open(), await open()];
  await harness.within(survivor.quorum.propose(5), 5000);
  await lost.stop('close');
  const { quorum } = await open('pod0');
  await harness.clock.advance(LONG_MS);
  const sum = quorum.propose(2, { timeoutMs: 2000 }).catch(({ code }) => code);
  expect(await harness.within(sum, 3000)).toBe(autoRecover ? 7 : 'ERR_UNREACHABLE');
});

test('a recovery continues after restore has thrown once', async () => {
  const { harness, common, voters, member } = deployment(2, true);
  let throws = false;
  const open = async (address?: string) => {
    const machine = sumMachine(() => {
      if (!throws) return;
      throws = false;
      throw new Error('out of memory');
    });
    const pod = await member({}, true, address);
    return { ...pod, quorum: await createQuorum(pod.cluster, { name: 'sum', voters, machine, ...common }) };
  };
  const [lost, survivor] = [await open(), await open()];
  await harness.within(survivor.quorum.propose(5), 5000);
  await lost.stop('close');
  throws = true;
  const { quorum } = await open('pod0');
  await harness.clock.advance(2 * LONG_MS);
  expect(survivor.logger.lines.join('\n')).toMatch(/replace failed/);
  expect(await harness.within(quorum.propose(2, { timeoutMs: 2000 }), 3000)).toBe(7);
});

test('a recovery never overwrites a survivor without autoRecover', async () => {
  const { harness, common, voters, member } = deployment(2, false);
  const open = async (autoRecover: boolean, address?: string) => {
    const machine = sumMachine();
    const pod = await member({}, true, address);
    const options = { name: 'sum', voters: { ...voters, autoRecover }, machine, ...common };
    return { ...pod, quorum: await createQuorum(pod.cluster, options) };
  };
  const [lost, survivor] = [await open(false), await open(false)];
  await harness.within(survivor.quorum.propose(5), 5000);
  await lost.stop('close');
  await harness.clock.advance(5000);
  const { quorum, cluster } = await open(true, 'pod0');
  await harness.clock.advance(LONG_MS);
  expect(cluster.health().reasons.join()).toMatch(/has newer state/);
  await harness.within(quorum.recover({ confirmStopped: true }), LONG_MS);
  expect(await harness.within(quorum.propose(2), 5000)).toBe(7);
});

describe('with autoRecover', () => {
  test('one of two recovers once join omits the other', async () => {
    const { harness, pods, dns, leaders, token } = await running(2, true);
    await pods[1].cluster.close();
    // DNS may lag for this long.
    await harness.clock.advance(30_000);
    expect(leaders()).toEqual([]);
    dns.addresses.delete('pod1');
    await harness.until(() => pods[0].election.isLeader(), 8000);
    expect(pods[0].election.token).toBeGreaterThan(token);
  });

  test('neither side of a partition recovers', async () => {
    const { harness, cutOff, leaders } = await running(2, true);
    cutOff.add('pod1');
    await harness.clock.advance(2 * LONG_MS);
    expect(leaders()).toEqual([]);
  });

  test.each([
    ['is not in DNS yet', 6 * LEASE_MS, LONG_MS],
    ['join never lists', 35_000, 2 * LONG_MS],
  ])('a voter that %s is not taken for gone', async (_, beforeMs, afterMs) => {
    const { harness, pods, cutOff, start, settled, leaders } = await running(1, true);
    const unlisted = [await start({}, false), await start({}, false)];
    await harness.clock.advance(beforeMs);
    await settled([...pods, ...unlisted]);
    cutOff.add('pod0');
    await harness.clock.advance(afterMs);
    expect([leaders().length, leaders(unlisted as never).length]).toEqual([0, 1]);
  });
});

test('a confirmation overrides a dead address before the first quorum', async () => {
  const { harness, dns, several, start, settled } = deployment(2);
  dns.addresses.add('ghost');
  const [pods, client] = [await several(2), await start({ tags: [] })];
  await harness.clock.advance(5000);
  expect(pods[0].reasons()).toMatch(/ghost, to which join resolves, has not responded.*isogossip recover/);
  for (const one of [client.election, pods[1].locks])
    expect(await harness.within(one.recover({ confirmStopped: true }), 5000)).toBe(true);
  await settled(pods);
});

test('a quorum without a majority joins a younger one with a leader', async () => {
  const { harness, pods, dns, cutOff, several, settled, leaders } = await running(3);
  const [returning, ...others] = pods;
  cutOff.add('pod0');
  await Promise.all(others.map(({ stop }) => stop('close')));
  dns.addresses.clear();
  await harness.clock.advance(10_000);
  const fresh = await several(3);
  await settled(fresh);
  const lease = leaders(fresh)[0]?.election.lease;
  cutOff.clear();
  await harness.within(returning.cluster.join('pod3'), 5000);
  await settled([returning, ...fresh]);
  expect(lease?.isValid()).toBe(true);
});

test('a replica that drains uses locks until it has finished', async () => {
  const { harness, pods, settled } = await running(2);
  const [first, slow] = pods;
  const lock = await harness.within(slow.locks.acquire('a'), 2000);
  const drain = () => new Promise<void>((resolve) => harness.clock.schedule(2 * TTL_MS, resolve));
  slow.cluster.shell.extend({ drain });
  const left = slow.stop('leave');
  await harness.clock.advance(LEASE_MS / 2);
  expect(first.locks.voters).toEqual([first.cluster.id]);
  await settled([first]);
  // The other one leaves too, so the vote comes back.
  await harness.within(first.stop('leave'), 4 * LEASE_MS);
  await harness.clock.advance(1.5 * TTL_MS);
  expect(lock.signal.aborted).toBe(false);
  await harness.within(left, TTL_MS);
});
