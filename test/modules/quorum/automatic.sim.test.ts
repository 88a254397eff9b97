/** Automatic voters on real clusters in virtual time, through the public API. */
import { describe, expect, test } from 'vitest';
import { ModuleHost } from '../../../src/cluster/module-host.js';
import { adminOf } from '../../../src/modules/admin/admin.js';
import { createElection, type Election } from '../../../src/modules/election/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createQuorum } from '../../../src/modules/quorum/index.js';
import { code, recorder } from '../../support/cluster-harness.js';
import { deployment, LEASE_MS, TTL_MS } from './deployment.js';

describe('founding', () => {
  test('a lone process without join leads at once', async () => {
    const { election } = await deployment().start({ join: [] });
    expect(election.isLeader()).toBe(true);
  });

  test('waits for the expected replicas, and reports that', async () => {
    const { harness, start, settled } = deployment(3);
    const pods = [await start(), await start(), await start({ tags: [] })] as const;
    await harness.clock.advance(5000);
    expect(pods[0].election.leader).toBeUndefined();
    expect(pods[0].reasons()).toMatch(/election "jobs": no quorum .* only 2 of the 3 expected/);
    await settled([pods[0], pods[1], await start()]);
    expect(pods[0].reasons()).toBe('');
    await harness.within(pods[2].locks.acquire('a'), 2000);
    await harness.until(() => pods[2].election.leader !== undefined, 2000);
  });

  test.each([
    ['a failed lookup', /the lookup of api failed: SERVFAIL/],
    ['a lookup without this member', /join does not resolve to this member.* list every voter in join .* backend/],
    ['a silent address', /ghost, to which join resolves, has not responded/],
  ])('%s founds nothing', async (fault, reason) => {
    const { harness, dns, member, start, settled } = deployment();
    await member({ tags: [] });
    dns.fails = fault === 'a failed lookup';
    if (fault === 'a silent address') dns.addresses.add('ghost');
    const pod = await start({}, fault !== 'a lookup without this member');
    await harness.clock.advance(15_000);
    expect(pod.election.leader).toBeUndefined();
    expect(pod.reasons()).toMatch(reason);
    expect(pod.logger.lines.join('\n')).toMatch(/warn: .*no quorum has been founded yet/);
    Object.assign(dns, { fails: false, addresses: new Set(['pod0', 'pod1']) });
    await settled([pod]);
  });

  test('recognizes members that advertise other addresses than the lookup', async () => {
    const { harness, common, member, settled } = deployment();
    const pods = [];
    for (const n of [0, 1]) {
      const transport = harness.network.transport({ address: `name${n}` });
      const { send } = transport;
      transport.lookup = async () => ['ip0', 'ip1'];
      transport.send = (to, ...rest) => send.call(transport, to.replace('ip', 'name'), ...rest);
      const { cluster } = await member({ transport });
      const options = { voters: { tag: 'api', expect: 2 }, ...common };
      pods.push({
        election: await createElection(cluster, { name: 'e', ...options }),
        locks: await createLocks(cluster, options),
      });
    }
    await settled(pods);
  });

  test('refuses a name that has fixed voters', async () => {
    const { harness, common, member, start } = deployment();
    const fixed = await member();
    await createElection(fixed.cluster, { name: 'jobs', voters: ['pod0'], ...common });
    const pod = await start();
    await harness.clock.advance(5000);
    expect(pod.election.isLeader()).toBe(false);
    expect(pod.reasons()).toMatch(/has a fixed list of voters/);
  });

  test('of two quorums that meet, one stops and both log', async () => {
    const { harness, start, settled } = deployment();
    const older = await start({ join: [] });
    await harness.clock.advance(1000);
    const younger = await start({ join: [] });
    const token = younger.election.token as number;
    await harness.within(younger.cluster.join('pod0'), 2000);
    await settled([older, younger]);
    await harness.until(() => (older.election.token ?? 0) > token, 2000);
    expect(older.logger.lines.join('\n')).toMatch(/error: .*second quorum.*The other one stops/);
    expect(younger.logger.lines.join('\n')).toMatch(/error: .*second quorum.*This one stops/);
  });

  test.each([
    [{ tag: 'api' }, /voters.expect is undefined/],
    [{ tag: 'api', expect: 1.5 }, /voters.expect is 1.5/],
    [{ expect: 1 }, /voters.tag is missing/],
    [{ tag: 'api', expected: 1 }, /voters.expected/],
    [undefined, /voters is missing/],
  ])('rejects the option %j', async (voters, message) => {
    const { cluster } = await deployment().member();
    await expect(createLocks(cluster, { voters } as never)).rejects.toEqual(code('ERR_OPTION', message));
  });
});

describe('scaling', () => {
  test('a held lock survives 1, 7 and 1 replicas', async () => {
    const { harness, start, several, settled } = deployment();
    const first = await start();
    await settled([first]);
    const [last, ...others] = await several(6);
    await settled([first, last, ...others]);
    const lock = await harness.within(last.locks.acquire('a'), 2000);
    const token = first.election.token as number;
    await harness.within(Promise.all([first, ...others].map(({ stop }) => stop('leave'))), 2 * LEASE_MS);
    await settled([last]);
    expect(last.election.token).toBeGreaterThan(token);
    expect(await harness.within(last.locks.holder('a'), 500)).toMatchObject({ token: lock.token });
    expect(
      [first, last, ...others]
        .flatMap(({ logger }) => logger.lines)
        .filter((line) => /^(warn|error).*quorum/.test(line)),
    ).toEqual([]);
    await harness.within(last.stop('leave'), LEASE_MS);
  });

  test('a client finds the next voters right after a deployment', async () => {
    const { harness, start, settled } = deployment();
    let old = await start();
    const client = await start({ tags: [] });
    await settled([old]);
    for (let n = 0; n < 3; n++) {
      await harness.within(client.locks.list(), 2 * LEASE_MS);
      const next = await start();
      await harness.clock.advance(50);
      await harness.within(old.stop('leave'), LEASE_MS);
      await harness.within(client.locks.list(), LEASE_MS);
      old = next;
    }
  });

  test('a client outlives all replicas and uses the next ones', async () => {
    const { harness, start, settled } = deployment();
    const [first, client] = [await start(), await start({ tags: [] })];
    await settled([first]);
    const before = await harness.within(client.locks.acquire('a'), 2000);
    await harness.within(first.stop('leave'), 2000);
    const second = await start();
    await harness.until(() => before.signal.aborted, TTL_MS);
    expect(second.locks.voters).toEqual([]);
    await settled([second]);
    expect((await harness.within(client.locks.acquire('a'), TTL_MS)).token).toBeGreaterThan(before.token);
  });

  test('a client outside of join follows a quorum founded after a crash', async () => {
    const { harness, start, settled } = deployment();
    const [first, client] = [await start(), await start({ tags: [] }, false)];
    await settled([first]);
    await harness.until(() => client.election.leader !== undefined, 2000);
    await first.stop('close');
    const second = await start();
    await harness.within(client.cluster.join('api'), 5000);
    await harness.until(() => client.election.leader?.name === second.cluster.id, 5000);
    await harness.within(client.locks.acquire('a'), 2000);
    expect(second.logger.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  });

  test('a leaf with the tag is a client', async () => {
    const { harness, common, voters, start, settled } = deployment();
    const pod = await start();
    const leaf = await harness.leafAt(pod.cluster, { expose: [{ locks: 'locks' }] }, { tags: ['api'] });
    const locks = await createLocks(leaf, { voters, ...common });
    await harness.within(locks.acquire('a'), 5000);
    await settled([pod]);
    expect(await harness.within(locks.holder('a'), 1000)).toMatchObject({ holder: leaf.id });
    await expect(harness.within(locks.list(), 1000)).rejects.toEqual(code('ERR_REFUSED'));
    await expect(locks.recover({ confirmStopped: true })).rejects.toEqual(code('ERR_REFUSED'));
  });

  test('an eligible replica becomes a voter and leads', async () => {
    const { harness, common, voters, member } = deployment();
    const elections: Election[] = [];
    for (let n = 0; n < 7; n++) {
      const { cluster } = await member();
      elections.push(await createElection(cluster, { name: 'e', voters, eligible: () => n === 6, ...common }));
      await harness.clock.advance(500);
    }
    await harness.until(() => elections[6]?.isLeader() === true, 3000);
  });
});

describe('a lost majority', () => {
  test('is reported, and one confirmed call recovers it', async () => {
    const { harness, several, start, settled } = deployment(3);
    const pods = await several(3);
    const [survivor, ...lost] = pods;
    await settled(pods);
    expect(await harness.within(survivor.locks.recover({ confirmStopped: true }), 2000)).toBe(false);
    const { token } = await harness.within(pods[1].locks.acquire('a'), 2000);
    await Promise.all(lost.map(({ stop }) => stop('close')));
    const [newcomer] = [await start(), await start()];
    await harness.clock.advance(3000);
    const way = /locks "locks": the majority of the voters is lost.*recover\(\{ confirmStopped: true \}\)/;
    expect([survivor.reasons(), newcomer.reasons()]).toEqual([expect.stringMatching(way), expect.stringMatching(way)]);
    expect(survivor.logger.lines.join('\n')).toMatch(/error: .*majority of the voters is lost/);
    const refused = harness.within(survivor.locks.acquire('b', { timeoutMs: 500 }), 1000);
    await expect(refused).rejects.toEqual(code('ERR_NO_QUORUM', /recover\(/));
    await expect(newcomer.locks.recover({} as never)).rejects.toEqual(code('ERR_OPTION', /confirmStopped/));

    const fromMs = harness.clock.now();
    expect(await harness.within(newcomer.locks.recover({ confirmStopped: true }), 2 * TTL_MS)).toBe(true);
    expect(harness.clock.now() - fromMs).toBeGreaterThan(TTL_MS);
    const firing = await harness.within(survivor.locks.claimFiring('job', harness.clock.epochMs + fromMs), 2000);
    expect(firing.outcome).toBe('skipped');
    expect((await harness.within(survivor.locks.acquire('a'), 2 * TTL_MS)).token).toBeGreaterThan(token);
    expect(survivor.reasons()).not.toMatch(way);
  });

  test('is recovered from the state of a surviving voter', async () => {
    const { harness, common, voters, member } = deployment(2);
    const open = async () => {
      let total = 0;
      const restore = (saved: unknown) => {
        total = saved as number;
      };
      const machine = { apply: (by: number) => (total += by), snapshot: () => total, restore };
      const pod = await member();
      return { ...pod, quorum: await createQuorum(pod.cluster, { name: 'sum', voters, machine, ...common }) };
    };
    const [survivor, lost] = [await open(), await open()];
    await harness.within(survivor.quorum.propose(5), 5000);
    await lost.stop('close');
    const { quorum, cluster } = await open();
    await harness.clock.advance(100);
    const operator = new ModuleHost(cluster, { kind: 'operator' });
    const [shown] = operator.operables();
    expect(await harness.within(Promise.resolve(shown?.actions?.recover?.({ confirmStopped: true })), 15_000)).toBe(
      true,
    );
    expect(await harness.within(quorum.propose(2), 2000)).toBe(7);
    const leadership = { leader: survivor.cluster.id, token: survivor.quorum.leadership?.token };
    expect(shown?.describe()).toMatchObject({ automatic: true, problems: [], ...leadership });
    const { events } = await harness.within(adminOf(cluster).events(), 1000);
    expect(events.filter(({ type }) => type === 'leader').at(-1)).toMatchObject({ member: leadership.leader });
  });
});

describe('fixed lists', () => {
  test.each([
    ['each member lists only itself', (n: number) => [`m${n}`]],
    ['each member lists those before it', (n: number) => ['m0', 'm1', 'm2'].slice(0, n + 1)],
  ])('are reported when %s', async (_, listOf) => {
    const { harness, common } = deployment();
    const logger = recorder();
    const clusters = await harness.members(3, () => ({ logger }));
    for (const [n, cluster] of clusters.entries())
      await harness.within(createElection(cluster, { name: 'jobs', voters: listOf(n), ...common }), 5000);
    await harness.clock.advance(10 * LEASE_MS);
    const report = /uses this name with the voters \[m.*\] and this one with \[m/;
    for (const cluster of clusters) expect(cluster.health().reasons.join()).toMatch(report);
    expect(logger.lines.filter((line) => line.startsWith('error') && report.test(line))).toHaveLength(3);
  });

  test('are not reported after a change of voters', async () => {
    const { harness, common } = deployment();
    const clusters = await harness.members(4);
    const voters = ['m0', 'm1', 'm2'];
    const opened = Promise.all(clusters.map((one) => createElection(one, { name: 'jobs', voters, ...common })));
    const [election] = await harness.within(opened, 5000);
    await harness.within(Promise.resolve(election?.changeVoters(['m1', 'm2'])), 5000);
    await harness.clock.advance(20 * LEASE_MS);
    expect(clusters.flatMap((one) => one.health().reasons)).toEqual([]);
  });
});
