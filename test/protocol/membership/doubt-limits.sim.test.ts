/**
 * The rules that keep ordinary days free of gaps. Each is tested on both sides of its limit. Where no gap follows, the
 * others see the same of a cut-off server, so those cases are exceptions in the guarantees.
 */
import { describe, expect, vi } from 'vitest';
import { until } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';
import { MINUTE_MS, start } from './doubts-cluster.js';

const test = seeded();

/** The seed has listed `m3` for 7 s, whose pod crashes at its start. `silence` deletes the pod, or cuts it off. */
function startWithCrashingPod(seed: number) {
  const cluster = start(seed);
  const { sim, dns, leaf, replace } = cluster;
  // A server that first saw the pod after its deletion would report a gap.
  const lookUpNow = () => {
    sim.join(2, 'app');
    cluster.lookUpNow();
  };
  const pod = replace(3);
  sim.crash(pod);
  dns.add('m3');
  lookUpNow();
  const silence = () =>
    sim.partition([
      [0, 1, 2, leaf],
      [3, pod],
    ]);
  return { ...cluster, lookUpNow, silence };
}

describe('an address that has refused', () => {
  for (const [listedMs, expected] of [
    [55_000, []],
    [91_000, [undefined]],
  ] as const) {
    test(`causes ${expected.length} gaps if it stays listed and silent for ${listedMs} ms`, 5, (seed) => {
      const { sim, dns, gaps, silence } = startWithCrashingPod(seed);
      silence();
      sim.run(listedMs);
      dns.delete('m3');
      sim.run(2 * MINUTE_MS);
      expect([gaps(0), gaps(1)]).toEqual([expected, expected]);
    });
  }

  test('causes no gap if it is unlisted just before the deciding dial', 5, (seed) => {
    const { sim, dns, silence } = startWithCrashingPod(seed);
    silence();
    sim.run(82_500);
    dns.delete('m3');
    sim.run(2 * MINUTE_MS);
    expect(sim.losses).toEqual([]);
  });

  test('causes no gap if an older cache lists it again', 5, (seed) => {
    const { sim, dns, silence, lookUpNow } = startWithCrashingPod(seed);
    silence();
    sim.run(30_000);
    for (const change of ['delete', 'add', 'delete'] as const) {
      dns[change]('m3');
      lookUpNow();
    }
    sim.run(2 * MINUTE_MS);
    expect(sim.losses).toEqual([]);
  });

  test('causes a gap if a long silence ends with a new process', 5, (seed) => {
    const { sim, gaps, silence, replace } = startWithCrashingPod(seed);
    silence();
    sim.run(91_000);
    sim.heal();
    replace(3);
    sim.run(MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[undefined], [undefined]]);
  });

  test('causes a gap if it was silent before its first refusal', 5, (seed) => {
    const { sim, dns, gaps, lookUpNow, replace } = start(seed);
    dns.add('m3');
    lookUpNow();
    sim.crash(replace(3));
    lookUpNow();
    dns.delete('m3');
    sim.run(2 * MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[undefined], [undefined]]);
  });
});

describe('an address that the seed has dropped', () => {
  for (const [untilMs, expected] of [
    [58_000, []],
    [62_000, [undefined]],
  ] as const) {
    test(`causes ${expected.length} gaps if it is listed again until ${untilMs} ms later`, 5, (seed) => {
      const { sim, dns, gaps, silence, lookUpNow } = startWithCrashingPod(seed);
      const endMs = sim.nowMs + untilMs;
      silence();
      // The caches disagree twice, which does not prolong the minute.
      for (const change of ['delete', 'add', 'delete', 'add'] as const) {
        dns[change]('m3');
        lookUpNow();
      }
      sim.run(endMs - sim.nowMs);
      dns.delete('m3');
      sim.run(2 * MINUTE_MS);
      expect([gaps(0), gaps(1)]).toEqual([expected, expected]);
    });
  }

  test('is new at once if its first dial was still open', 5, (seed) => {
    const { sim, dns, gaps } = start(seed);
    for (const change of ['add', 'delete', 'add'] as const) {
      dns[change]('m3');
      for (const member of [0, 1, 2]) sim.join(member, 'app');
      sim.run(300);
    }
    sim.run(45_000);
    dns.delete('m3');
    sim.run(2 * MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[undefined], [undefined]]);
  });

  test('is new at once if its end was just reported', 5, (seed) => {
    const { sim, dns, gaps, cutOff, lookUpNow } = start(seed, { listed: ['m0', 'm1'] });
    dns.add('m2');
    lookUpNow();
    cutOff(6 * MINUTE_MS);
    sim.crash(2);
    sim.heal();
    until(sim, () => gaps(0).length > 0, MINUTE_MS);
    cutOff(0);
    for (const change of ['delete', 'add', 'delete'] as const) {
      dns[change]('m2');
      lookUpNow();
    }
    sim.run(MINUTE_MS);
    expect(gaps(0)).toEqual([2, undefined]);
  });

  test('is new at once if a server was silent there', 5, (seed) => {
    const { sim, dns, gaps, cutOff, lookUpNow } = start(seed, { listed: ['m0', 'm1'] });
    dns.add('m2');
    lookUpNow();
    cutOff(6 * MINUTE_MS);
    for (const change of ['delete', 'add', 'delete'] as const) {
      dns[change]('m2');
      lookUpNow();
    }
    sim.run(MINUTE_MS);
    expect(gaps(0)).toEqual([2, undefined]);
  });
});

describe('a server in its first minute', () => {
  /** Only this server sees the silent address `m3`, from its third second until `untilMs`. */
  function seeAlone(
    seed: number,
    untilMs: number,
    meanwhile?: (cluster: ReturnType<typeof start>, young: number) => void,
  ) {
    let isListed = false;
    const lookUp = (_: string, member: number) => (isListed && member > 4 ? ['m0', 'm3'] : ['m0']);
    // A suspect stays one for the whole minute.
    const cluster = start(seed, { lookUp, timing: { suspicionMult: 120 } });
    const { sim, gaps } = cluster;
    const young = sim.addMember();
    sim.join(young, 'app');
    sim.run(2000);
    meanwhile?.(cluster, young);
    isListed = true;
    sim.join(young, 'app');
    sim.run(untilMs - 2000);
    isListed = false;
    sim.run(2 * MINUTE_MS);
    return gaps(young);
  }

  test('leaves a new address to an older server', 5, (seed) => {
    expect(seeAlone(seed, 58_000)).toEqual([]);
  });

  test('reports an address that outlasts the minute', 5, (seed) => {
    expect(seeAlone(seed, 62_000)).toEqual([undefined]);
  });

  test('reports it if the older servers have left', 5, (seed) => {
    const gaps = seeAlone(seed, 40_000, ({ sim }) => {
      for (const member of [0, 1, 2]) sim.leave(member);
    });
    expect(gaps).toEqual([undefined]);
  });

  test('reports it if the older servers are suspects', 5, (seed) => {
    const gaps = seeAlone(seed, 40_000, ({ sim }) => {
      for (const member of [0, 1, 2]) sim.crash(member, 'silent');
    });
    expect(gaps).toContain(undefined);
  });

  test('reports it if the others are under 5 s older', 5, (seed) => {
    let isListed = false;
    const lookUp = (_: string, member: number) => (isListed && member === 6 ? ['m5', 'm3'] : ['m5']);
    const { sim, gaps } = start(seed, { lookUp: (name, member) => (member > 4 ? lookUp(name, member) : ['m0']) });
    const older = sim.addMember();
    sim.run(4000);
    const young = sim.addMember();
    for (isListed of [false, true, false]) {
      sim.join(young, 'app');
      sim.run(7000);
    }
    expect([gaps(older), gaps(young)]).toEqual([[undefined], [undefined]]);
  });

  test('has the reports of an older server', 5, (seed) => {
    const { sim, dns, gaps, lookUpNow } = start(seed);
    const young = sim.addMember();
    sim.join(young, 'app');
    sim.run(2000);
    for (const change of ['add', 'delete'] as const) {
      dns[change]('m3');
      lookUpNow();
    }
    expect(gaps(young)).toEqual([undefined]);
  });
});

describe('a successor at the same address', () => {
  test('causes no gap if it started before the silence was noticed', 5, (seed) => {
    const { sim, replace } = start(seed);
    sim.crash(2, 'silent');
    sim.run(300);
    replace(2);
    sim.run(2 * MINUTE_MS);
    expect([sim.state(0, 2), sim.losses]).toEqual(['dead', []]);
  });

  test('causes a gap if it started after the first failed probe', 5, (seed) => {
    const { sim, gaps, core, replace } = start(seed);
    sim.crash(2, 'silent');
    until(sim, () => core(0).counted('probesFailed') > 0, 10_000);
    sim.run(10);
    replace(2);
    sim.run(2 * MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[2], [2]]);
  });

  test('causes a gap if it started after the news of the death', 5, (seed) => {
    const { sim, gaps, core, replace } = start(seed);
    const { id, incarnation } = core(2).self;
    sim.crash(2, 'silent');
    core(0).members.applyOpinion({ id, incarnation, state: 'dead', by: sim.id(1) }, sim.id(1));
    sim.run(100);
    replace(2);
    sim.run(200);
    expect(gaps(0)).toEqual([2]);
  });

  test('causes a gap if we met it late', 5, (seed) => {
    const { sim, gaps, replace } = start(seed);
    for (const member of [0, 1]) sim.suspend(member, 40_000);
    sim.run(20_000);
    sim.crash(2, 'silent');
    replace(2);
    sim.run(2 * MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[2], [2]]);
  });

  test('causes a gap if a partition hid its start', 5, (seed) => {
    const { sim, leaf, gaps } = start(seed);
    sim.crash(2, 'silent');
    const next = sim.addMember({ address: 'm2' });
    sim.partition([
      [0, 1, leaf],
      [2, next],
    ]);
    sim.run(8000);
    sim.heal();
    sim.join(next, 0);
    sim.run(2 * MINUTE_MS);
    expect([gaps(0), gaps(1)]).toEqual([[2], [2]]);
  });

  test('causes no gap after a refutation of a suspicion that we never had', 5, (seed) => {
    const { sim, core, replace } = start(seed);
    const { id, incarnation } = core(2).self;
    core(2).schedule(0, () => core(2).members.applyOpinion({ id, incarnation, state: 'suspect' }, sim.id(1)));
    until(sim, () => core(0).members.get(id)?.incarnation !== incarnation, 2000);
    sim.crash(2, 'silent');
    replace(2);
    sim.run(2 * MINUTE_MS);
    expect(sim.losses).toEqual([]);
  });

  for (const [afterMs, expected] of [
    [-3000, [2]],
    [0, [2]],
    [8000, []],
  ] as const) {
    test(`causes ${expected.length} gaps if it started ${afterMs} ms after we woke`, 5, (seed) => {
      const { sim, gaps, replace } = start(seed);
      sim.leave(1);
      sim.run(5000);
      sim.suspend(0, 40_000);
      sim.run(40_000 + afterMs);
      sim.crash(2, 'silent');
      replace(2);
      sim.run(2 * MINUTE_MS);
      expect(gaps(0)).toEqual(expected);
    });
  }

  for (const [afterMs, expected] of [
    [0, 1],
    [6000, 0],
  ] as const) {
    for (const event of ['returned', 'met us late', 'met us late with new metadata', 'met us late after refuting']) {
      const isNew = event !== 'returned';
      test(`causes ${expected} gaps ${afterMs} ms after its predecessor ${event}`, 5, (seed) => {
        const { sim, dns, leaf, gaps, core } = start(seed);
        const server = isNew ? sim.addMember() : 2;
        const address = sim.address(server);
        dns.add(address);
        sim.partition([[0, 1, 2, 3, leaf].filter((one) => one !== server), [server]]);
        sim.join(server, 'app');
        sim.run(30_000);
        sim.heal();
        for (let ms = 0; ms < MINUTE_MS && sim.state(0, server) !== 'alive'; ms++) {
          if (event.endsWith('metadata') && ms % 1000 === 0) sim.setMetadata(server, { ms });
          if (event.endsWith('refuting') && ms % 1000 === 0)
            core(server).schedule(0, () => core(server).members.renewSelf('alive'));
          sim.run(1);
        }
        sim.run(afterMs);
        sim.crash(server, 'silent');
        sim.join(sim.addMember({ address }), 0);
        sim.run(2 * MINUTE_MS);
        expect(gaps(0).length).toBe(expected);
      });
    }
  }

  test('causes no gap after a server that had just joined', 5, (seed) => {
    const { sim, replace } = start(seed);
    const first = replace(3);
    sim.run(2000);
    sim.crash(first, 'silent');
    replace(3);
    sim.run(2 * MINUTE_MS);
    expect(sim.losses).toEqual([]);
  });

  test('causes no gap at a server that has just joined', 5, (seed) => {
    const { sim, replace } = start(seed);
    replace(3);
    sim.run(2000);
    sim.crash(2, 'silent');
    replace(2);
    sim.run(2 * MINUTE_MS);
    expect(sim.losses).toEqual([]);
  });

  test('is itself doubted while its predecessor counts as alive', 5, (seed) => {
    const { sim, dns, gaps, core, replace } = start(seed);
    sim.crash(2, 'silent');
    const next = replace(2);
    until(sim, () => sim.state(0, next) === 'alive', 1000);
    sim.crash(next, 'silent');
    expect(sim.state(0, 2)).toBe('alive');
    const row = core(0).members.get(sim.id(next));
    if (row) core(0).doubts.servers.silent(row);
    sim.run(MINUTE_MS);
    // The other server's report would hide a mistake.
    sim.crash(1);
    dns.delete('m2');
    sim.run(MINUTE_MS);
    expect(gaps(0)).toContain(next);
  });
});

describe('a server that has been silent for an hour', () => {
  /** @returns the dials and lookups of the next ten minutes, and how long the gap takes once the address refuses. */
  function observe(seed: number, listed: string[]) {
    const { sim, gaps, core, cutOff } = start(seed, { listed });
    cutOff(60 * MINUTE_MS);
    // Only the dials of doubts remain.
    for (const member of [0, 1]) vi.spyOn(core(member).members, 'gone').mockReturnValue([]);
    const [pings, refreshes] = [vi.spyOn(core(0).pings, 'pingDead'), vi.spyOn(core(0).seeds, 'refresh')];
    sim.run(10 * MINUTE_MS);
    const [dials, lookups, fromMs] = [pings.mock.calls.length, refreshes.mock.calls.length, sim.nowMs];
    sim.crash(2);
    sim.heal();
    until(sim, () => gaps(0).length > 0, 10 * MINUTE_MS);
    return { dials, lookups, gapMs: sim.nowMs - fromMs };
  }

  test('causes few dials and no lookups if it was never listed', 1, (seed) => {
    const { dials, lookups, gapMs } = observe(seed, ['m0', 'm1']);
    expect([4, 5]).toContain(dials);
    expect(lookups).toBe(0);
    expect(gapMs).toBeLessThan((71 * MINUTE_MS) / 30);
  });

  test('is dialled and looked up twice a minute if it is listed', 1, (seed) => {
    const { dials, lookups, gapMs } = observe(seed, ['m0', 'm1', 'm2']);
    expect([dials, lookups]).toEqual([20, 20]);
    expect(gapMs).toBeLessThan(31_000);
  });
});
