/** Each invariant of `npm run sim` must catch a run that violates it, and pass one that does not. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { PRESETS } from '../../../src/cluster/options.js';
import { Order } from '../../../src/protocol/broadcast/order.js';
import { DeadMembers } from '../../../src/protocol/failure/dead-members.js';
import { Prober } from '../../../src/protocol/failure/probe.js';
import { ProbeOrder } from '../../../src/protocol/failure/probe-order.js';
import { Doubts } from '../../../src/protocol/membership/doubts.js';
import { Simulation } from '../../../src/testing/simulation.js';
import { boundsOf } from '../../../tools/sim/bounds.js';
import { Health } from '../../../tools/sim/health.js';
import { Checker, NOWHERE, type Opinion, type Rule } from '../../../tools/sim/invariants.js';
import { minimise } from '../../../tools/sim/minimise.js';
import { type Plan, type Step, V1_FROM } from '../../../tools/sim/plan.js';
import { randomPlan } from '../../../tools/sim/random-plan.js';
import { runPlan } from '../../../tools/sim/run.js';
import { planOf, SCENARIOS, type ScenarioName } from '../../../tools/sim/scenarios.js';

const bounds = boundsOf(PRESETS.lan, 10, false);

/** Fake facts for the checker. */
function madeUp(setClocks: number[] = []) {
  const opinions = new Map<string, Opinion>();
  const world = {
    nowMs: 1_000_000,
    unwell: new Set<number>(),
    upSinceMs: 0,
    sizes: {} as Record<string, number>,
    tableFrom: '',
    holds(at: number, about: number, state: Opinion['state'], incarnation: bigint) {
      opinions.set(`${at} ${about}`, { state, incarnation });
    },
  };
  const checker = new Checker(
    {
      nowMs: () => world.nowMs,
      isWell: (member) => !world.unwell.has(member),
      tableFrom: () => world.tableFrom,
      upSinceMs: () => world.upSinceMs,
      observers: () => [0, 1, 2],
      opinion: (at, about) => opinions.get(`${at} ${about}`),
      sizes: () => world.sizes,
    },
    bounds,
    setClocks.length === 0,
    setClocks,
  );
  const broken = (): Rule[] => checker.violations.map(({ rule }) => rule);
  return { world, checker, broken };
}

describe('each rule catches what breaks it', () => {
  let { world, checker, broken } = madeUp();
  beforeEach(() => {
    ({ world, checker, broken } = madeUp());
  });

  test('healthy-declared-dead: only between healthy members, unless self-reported', () => {
    world.holds(0, 1, 'dead', 5n);
    world.unwell.add(1);
    checker.changed(0, 1, 'dead');
    world.unwell = new Set([0]);
    world.holds(0, 2, 'dead', 5n);
    checker.changed(0, 2, 'dead');
    world.unwell.clear();
    // Another member declared it first, and this one only received the gossip.
    world.holds(1, 2, 'dead', 5n);
    checker.changed(1, 2, 'dead');
    world.holds(3, 3, 'dead', 5n);
    world.holds(0, 3, 'dead', 5n);
    checker.changed(0, 3, 'dead');
    world.unwell.add(3);
    checker.own(3);
    expect(broken()).toEqual([]);
    world.unwell.clear();
    checker.own(3);
    expect(broken()).toEqual(['healthy-declared-dead']);
    world.holds(1, 2, 'dead', 6n);
    checker.changed(1, 2, 'dead');
    expect(broken()).toEqual(['healthy-declared-dead', 'healthy-declared-dead']);
  });

  test('crash-unnoticed: a crash that a healthy member has not noticed in time', () => {
    for (const at of [0, 1]) world.holds(at, 3, 'dead', 5n);
    world.holds(2, 3, 'suspect', 5n);
    checker.gone(3);
    world.nowMs += bounds.deathMs - 1;
    checker.crashes();
    expect(broken()).toEqual([]);
    world.nowMs += 1;
    checker.crashes();
    expect(broken()).toEqual(['crash-unnoticed']);
    // It came back in time.
    checker.gone(3);
    checker.started(3);
    world.nowMs += bounds.deathMs;
    checker.crashes();
    expect(broken()).toHaveLength(1);
  });

  test('merge-law: an older incarnation or state, or an invented incarnation', () => {
    const see = (state: Opinion['state'], incarnation: bigint) => {
      world.holds(0, 1, state, incarnation);
      checker.heldBy(0, 1);
    };
    world.holds(1, 1, 'alive', 7n);
    checker.own(1);
    see('alive', 5n);
    see('suspect', 5n);
    see('alive', 6n);
    see('dead', 6n);
    expect(broken()).toEqual([]);
    see('suspect', 6n);
    see('alive', 5n);
    see('alive', 8n);
    expect(broken()).toEqual(['merge-law', 'merge-law', 'merge-law']);
    // A leaf's rows are not checked while it waits for a new table.
    world.tableFrom = NOWHERE;
    world.holds(0, 1, 'alive', 9n);
    checker.heldBy(0, 1);
    world.tableFrom = 'another gateway';
    world.holds(0, 1, 'alive', 1n);
    checker.heldBy(0, 1);
    expect(broken()).toHaveLength(3);
    // A forgotten member, and a restarted observer, start without history.
    checker.heldBy(0, 1, true);
    see('alive', 1n);
    checker.started(0);
    see('alive', 0n);
    expect(broken()).toHaveLength(3);
  });

  test('merge-law: a leaf is checked again soon after a handover', () => {
    const see = (incarnation: bigint) => {
      world.holds(0, 1, 'alive', incarnation);
      checker.heldBy(0, 1);
    };
    for (const gateway of ['one', 'another']) {
      world.tableFrom = gateway;
      see(9n);
    }
    see(8n);
    expect(broken()).toEqual([]);
    world.nowMs += 10_000;
    see(8n);
    see(7n);
    expect(broken()).toEqual(['merge-law']);
  });

  test('merge-law: a handover does not excuse an invented incarnation', () => {
    world.holds(1, 1, 'alive', 7n);
    checker.own(1);
    world.tableFrom = 'one';
    world.holds(0, 1, 'alive', 7n);
    checker.heldBy(0, 1);
    world.tableFrom = 'another';
    world.holds(0, 1, 'alive', 8n);
    checker.heldBy(0, 1);
    expect(broken()).toEqual(['merge-law']);
  });

  test("incarnation-back: a member's own", () => {
    for (const incarnation of [5n, 6n, 6n]) {
      world.holds(1, 1, 'alive', incarnation);
      checker.own(1);
    }
    expect(broken()).toEqual([]);
    world.holds(1, 1, 'alive', 5n);
    checker.started(1);
    checker.own(1);
    expect(broken()).toEqual(['incarnation-back']);
  });

  test.each([
    ['excuses a lone member whose clock is set', 1, 1, []],
    ['applies once that member has met another', 1, 2, ['incarnation-back']],
    ['applies when only another clock is set', 0, 1, ['incarnation-back']],
  ])('incarnation-back: %s', (_, setClock, members, rules) => {
    ({ world, checker, broken } = madeUp([setClock]));
    world.sizes = { members };
    for (const incarnation of [6n, 5n]) {
      world.holds(1, 1, 'alive', incarnation);
      checker.own(1);
    }
    expect(broken()).toEqual(rules);
  });

  test('incarnation-back: applies to a member that is alone again', () => {
    ({ world, checker, broken } = madeUp([1]));
    world.sizes = { members: 2 };
    for (const incarnation of [5n, 7n, 6n]) {
      world.holds(1, 1, 'alive', incarnation);
      checker.own(1);
      world.sizes = { members: 1 };
    }
    expect(broken()).toEqual(['incarnation-back']);
  });

  test('delivered-twice: to the same process', () => {
    checker.sent(1, 0);
    checker.delivered(1, 0, 1);
    checker.delivered(2, 0, 1);
    world.nowMs += 10;
    world.upSinceMs = world.nowMs;
    checker.delivered(1, 0, 1);
    expect(broken()).toEqual([]);
    checker.delivered(1, 0, 1);
    expect(broken()).toEqual(['delivered-twice']);
  });

  test.each([
    { to: V1_FROM, afterMs: 29_999, expected: ['delivered-twice'] },
    { to: V1_FROM, afterMs: 30_000, expected: [] },
    { to: 1, afterMs: 30_000, expected: ['delivered-twice'] },
  ])('delivered-twice: to $to again after $afterMs ms', ({ to, afterMs, expected }) => {
    checker.sent(1, 0);
    world.nowMs += 1000;
    checker.delivered(to, 0, 1);
    world.nowMs += afterMs;
    checker.delivered(to, 0, 1);
    expect(broken()).toEqual(expected);
  });

  test('message-from-nobody: never sent, or by somebody else', () => {
    checker.sent(1, 0);
    checker.delivered(1, 0, 2);
    checker.delivered(1, 2, 1);
    checker.delivered(1, -1, undefined);
    expect(broken()).toEqual(Array(3).fill('message-from-nobody'));
  });

  test('not-delivered', () => {
    checker.sent(1, 0);
    checker.delivered(1, 0, 1);
    checker.due(1, [0, 1]);
    expect(broken()).toEqual([]);
    checker.due(1, [0, 1, 2]);
    expect(broken()).toEqual(['not-delivered']);
  });

  test('no-convergence, threw', () => {
    checker.settled(undefined);
    expect(broken()).toEqual([]);
    checker.settled('0 sees 1 dead');
    checker.threw(new Error('oh'));
    expect(broken()).toEqual(['no-convergence', 'threw']);
  });

  test('queue-over-limit', () => {
    world.sizes = { requestsPending: DEFAULT_LIMITS.pendingRequestsMax, historySize: 3, packetsReceived: 1e9 };
    checker.sizes(0);
    expect(broken()).toEqual([]);
    world.sizes.requestsPending = DEFAULT_LIMITS.pendingRequestsMax + 1;
    checker.sizes(0);
    expect(broken()).toEqual(['queue-over-limit']);
  });
});

describe('a healthy member', () => {
  function five(cut: Set<string>) {
    const clock = { nowMs: 0 };
    const health = new Health(
      () => clock.nowMs,
      (from, to) => !cut.has(`${from} ${to}`),
    );
    for (const member of [0, 1, 2, 3, 4]) health.started(member);
    return { clock, health };
  }

  test('is connected both ways to most others', () => {
    const cut = new Set(['0 1', '2 0']);
    const { clock, health } = five(cut);
    health.connectionsChanged(true);
    expect([0, 1, 2].map((member) => health.isWell(member))).toEqual([false, true, true]);
    clock.nowMs = 100;
    cut.delete('2 0');
    health.connectionsChanged(true);
    clock.nowMs = 150;
    expect([health.isWell(0, 50), health.isWell(0, 51), health.isWell(1, 150)]).toEqual([true, false, true]);
  });

  test('needs a native neighbor only if it is native', () => {
    const members = [0, 1, V1_FROM, V1_FROM + 1, V1_FROM + 2];
    const sideOf = (member: number) => member === 1;
    const health = new Health(
      () => 0,
      (from, to) => sideOf(from) === sideOf(to),
    );
    for (const member of members) health.started(member);
    health.connectionsChanged(true, sideOf);
    expect(members.map((member) => health.isWell(member))).toEqual([false, false, true, true, true]);
  });

  test('has run without a fault for the given time', () => {
    const { clock, health } = five(new Set());
    const end = health.ail([1]);
    const endAll = health.ailAll();
    expect([0, 1].map((member) => health.isWell(member))).toEqual([false, false]);
    clock.nowMs = 10;
    endAll();
    clock.nowMs = 20;
    end();
    health.ended(2);
    clock.nowMs = 30;
    expect([0, 1, 2].map((member) => health.wellSinceMs(member))).toEqual([10, 20, Number.POSITIVE_INFINITY]);
    health.started(2);
    expect(health.wellSinceMs(2)).toBe(30);
  });

  test('does not have a saturated uplink', () => {
    const clock = { nowMs: 0 };
    let chokedUntilMs = 50;
    const health = new Health(
      () => clock.nowMs,
      () => true,
      undefined,
      (member) => (member === 0 ? chokedUntilMs : Number.NEGATIVE_INFINITY),
    );
    for (const member of [0, 1]) health.started(member, true);
    expect([0, 1].map((member) => health.isWell(member))).toEqual([false, true]);
    clock.nowMs = 60;
    expect([health.isWell(0, 10), health.isWell(0, 11)]).toEqual([true, false]);
    chokedUntilMs = 70;
    expect(health.isWell(0)).toBe(false);
  });
});

describe('a failing plan is made smaller', () => {
  const quiet: Plan = planOf('steady', { members: 16, seed: 1 });
  const step = (member: number): Step => ({ atMs: member * 100, forMs: 8000, do: 'suspend', member });

  test('to the necessary steps and members, on a plain network', () => {
    const plan = { ...quiet, v1: 2, network: { loss: 0.1 }, steps: Array.from({ length: 16 }, (_, i) => step(i)) };
    let tries = 0;
    const breaks = ({ steps }: Plan) => {
      tries++;
      return [2, 5].every((wanted) => steps.some((one) => 'member' in one && one.member === wanted));
    };
    const small = minimise(
      { ...plan, steps: [...plan.steps, { atMs: 0, forMs: 8000, do: 'suspend', member: V1_FROM }] },
      breaks,
      () => true,
    );
    expect(small).toMatchObject({ members: 6, v1: 0, network: {}, durationMs: 500 });
    expect(small.steps.map((one) => 'member' in one && one.member)).toEqual([2, 5]);
    expect(small.steps.every(({ forMs }) => forMs !== undefined && forMs < 1000)).toBe(true);
    expect(tries).toBeLessThan(100);
  });

  test('leaves keep being leaves when there are fewer members', () => {
    const plan: Plan = { ...quiet, gateways: 2, leaves: 3, steps: [{ atMs: 5, do: 'disconnect', member: 17 }] };
    const small = minimise(
      plan,
      ({ leaves }) => leaves > 0,
      () => true,
    );
    expect(small).toMatchObject({ members: 2, leaves: 3, steps: [] });
    const kept = minimise(
      plan,
      ({ leaves, members, steps }) => leaves > 0 && members >= 7 && steps.length > 0,
      () => true,
    );
    expect(kept).toMatchObject({ members: 7, steps: [{ do: 'disconnect', member: 8 }] });
  });

  test('and stops when its time is up', () => {
    let left = 3;
    expect(
      minimise(
        { ...quiet, steps: [step(1)] },
        () => false,
        () => left-- > 0,
      ).steps,
    ).toHaveLength(1);
    expect(left).toBeLessThan(0);
  });
});

describe('plans that once broke a rule', () => {
  test('soak 587: large broadcasts on a slow uplink spare probes', () => {
    const network = { bandwidthBytesPerS: 42_750, queueBytes: 10_000 };
    const plan: Plan = {
      ...planOf('steady', { members: 3, seed: 587 }),
      durationMs: 30_000,
      steps: [
        { atMs: 10_000, do: 'network', network },
        { atMs: 20_000, do: 'broadcast', member: 2, bytes: 60_000, times: 11, everyMs: 56, reliable: true },
      ],
    };
    const { violations, samples } = runPlan(plan);
    expect(violations).toEqual([]);
    expect(samples.deaths).toEqual([]);
  });

  test('soak 2903: a new member with a fast clock gets early broadcasts', () => {
    const plan: Plan = {
      ...planOf('steady', { members: 4, seed: 2903, preset: 'wan' }),
      durationMs: 141_789,
      steps: [
        { atMs: 0, do: 'clock', member: 1, aheadMs: -5806, drift: 0.00046401236369274555 },
        { atMs: 0, do: 'clock', member: 2, aheadMs: 6375, drift: 0.000016007459722459317 },
        { atMs: 141_789, forMs: 6749, do: 'crash', member: 2, how: 'silent' },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 684698250: a restart with an earlier clock loses no broadcast', () => {
    const plan: Plan = {
      ...planOf('steady', { members: 2, seed: 684698250, preset: 'local' }),
      durationMs: 28_671,
      steps: [
        { atMs: 26_779, forMs: 500, do: 'set-clock', member: 0, aheadMs: 30_000 },
        { atMs: 28_666, do: 'broadcast', member: 0, reliable: true, times: 9, everyMs: 1, bytes: 2000 },
        { atMs: 28_671, forMs: 335, do: 'restart', member: 0 },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 328721596: a clock is set back before the join', () => {
    const plan: Plan = {
      ...planOf('steady', { members: 2, seed: 328721596, preset: 'lan' }),
      durationMs: 70_256,
      steps: [
        { atMs: 64_326, forMs: 5757, do: 'deafen', member: 0, ways: 'out' },
        { atMs: 65_187, forMs: 4701, do: 'crash', member: 0, how: 'killed' },
        { atMs: 70_256, forMs: 500, do: 'set-clock', member: 0, aheadMs: -3000 },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 372744091: a Go peer forgets ids during a partition', () => {
    const plan: Plan = {
      ...{ scenario: 'soak', seed: 372744091, members: 8, gateways: 0, leaves: 0, v1: 3 },
      ...{ preset: 'wan', start: 'connected', network: {}, durationMs: 85_974 },
      steps: [
        { atMs: 51_969, forMs: 42_352, do: 'proxy', member: 3 },
        { atMs: 82_647, forMs: 706, do: 'broadcast', member: 3, bytes: 1000, times: 10, everyMs: 304, reliable: true },
        { atMs: 85_974, forMs: 43_282, do: 'partition', members: [0, 2, 4] },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 910: a leaf skips a paused gateway before it times out', () => {
    const plan: Plan = {
      ...{ scenario: 'soak', seed: 910, members: 2, gateways: 2, leaves: 1, v1: 0, preset: 'lan', start: 'connected' },
      network: {},
      durationMs: 138_881,
      steps: [
        { atMs: 127_899, forMs: 20_350, do: 'suspend', member: 1 },
        { atMs: 138_881, forMs: 617, do: 'disconnect', member: 2 },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 754943796: new metadata follows a missed refutation', () => {
    const plan: Plan = {
      ...planOf('steady', { members: 6, seed: 754943796, preset: 'local' }),
      durationMs: 90_822,
      steps: [
        { atMs: 56_237, forMs: 39_401, do: 'deafen', member: 0, ways: 'in' },
        { atMs: 90_822, do: 'metadata', member: 5, bytes: 0 },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test('soak 754945369: a member returns after all its seeds left', () => {
    const plan: Plan = {
      ...planOf('steady', { members: 6, seed: 754945369, preset: 'lan' }),
      durationMs: 107_149,
      steps: [
        ...[3, 4, 5].map((member): Step => ({ atMs: 20_175, do: 'leave', member })),
        { atMs: 107_149, forMs: 311, do: 'leave', member: 2 },
      ],
    };
    expect(runPlan(plan).violations).toEqual([]);
  });

  test.each([
    [156452777, 'a member returns while its seeds are cut off'],
    [156452935, 'only Go peers connect two servers'],
    [754945545, 'a paused member leaves, and restarts at once'],
    [754945837, 'the only helper of a cut link pauses'],
    [754946630, 'an uplink takes minutes to drain'],
    [754948018, 'a Go peer restarts right after a delivery'],
    [156453396, 'a proxy is the last fault to end'],
    [234934183, "a leaf's new table arrives late"],
    [73989692, 'both gateways of a leaf report themselves as dead'],
    [153839972, 'a late refutation follows a reported end'],
    [153840133, 'a killed member restarts as it is declared dead'],
  ])('soak %i: %s', (seed) => {
    expect(runPlan(randomPlan(seed)).violations).toEqual([]);
  });
});

describe('a broken protocol is found', () => {
  afterEach(() => {
    vi.restoreAllMocks();
  });
  const found = (plan: Plan) => runPlan(plan, { stopAtViolation: true }).violations[0]?.rule;

  test('when nobody is probed, crashes stay unnoticed', () => {
    vi.spyOn(ProbeOrder.prototype, 'start').mockReturnValue(undefined);
    // Nor when a neighbour's connection ends.
    vi.spyOn(Prober.prototype, 'probeNow').mockReturnValue(undefined);
    expect(found(planOf('crash', { members: 3, seed: 1 }))).toBe('crash-unnoticed');
  });

  test('a skewed clock does not excuse incarnation-back', () => {
    // Lowers the lone member's incarnation without a `set-clock` step.
    vi.spyOn(Simulation.prototype, 'slow').mockImplementation(function (this: Simulation, member) {
      this.setClock(member, -30_000);
    });
    const steps: Step[] = [
      { atMs: 0, do: 'clock', member: 0, aheadMs: 1000, drift: 0 },
      { atMs: 2000, forMs: 1000, do: 'slow', member: 0, lateMs: 0 },
    ];
    expect(found({ ...planOf('steady', { members: 1, seed: 1 }), steps })).toBe('incarnation-back');
  });

  test('without probes of dead members, a partition never heals', () => {
    vi.spyOn(DeadMembers.prototype, 'start').mockReturnValue(undefined);
    // A server in doubt is dialled too.
    vi.spyOn(Doubts.prototype, 'changed').mockReturnValue(undefined);
    expect(found(planOf('partition', { members: 4, seed: 1 }))).toBe('no-convergence');
  });
});

describe('the ledger of messages', () => {
  afterEach(() => void vi.restoreAllMocks());
  const rulesOf = (steps: Step[]) => {
    const plan: Plan = {
      ...randomPlan(1),
      members: 3,
      gateways: 0,
      leaves: 0,
      v1: 0,
      preset: 'lan',
      network: {},
      durationMs: 0,
      steps,
    };
    return [...new Set(runPlan(plan).violations.map(({ rule }) => rule))];
  };
  const burst = { atMs: 30_000, bytes: 10, times: 3, everyMs: 10 };

  test('finds a last broadcast that is neither delivered nor reported', () => {
    const steps: Step[] = [
      { do: 'partition', members: [2], atMs: 1000, forMs: 120_000 },
      { do: 'broadcast', member: 0, reliable: true, ...burst },
    ];
    expect(rulesOf(steps)).toEqual([]);
    vi.spyOn(Order.prototype, 'heads').mockImplementation(function* () {});
    expect(rulesOf(steps)).toEqual(['lost-silently']);
  });

  test('finds a direct message whose loss is not reported', () => {
    const steps: Step[] = [
      { do: 'crash', member: 2, how: 'silent', atMs: 29_999 },
      { do: 'send', from: 0, to: 2, ...burst },
    ];
    expect(rulesOf(steps)).toEqual([]);
    vi.spyOn(Simulation.prototype, 'lost').mockImplementation(() => {});
    expect(rulesOf(steps)).toEqual(['lost-silently']);
  });

  test('finds direct messages that overtake each other', () => {
    const steps: Step[] = [
      { do: 'network', network: { reorder: 0.5 }, atMs: 0 },
      { do: 'send', from: 0, to: 2, ...burst, times: 30 },
    ];
    expect(rulesOf(steps)).toEqual([]);
    const { send } = Simulation.prototype;
    vi.spyOn(Simulation.prototype, 'send').mockImplementation(function (this: Simulation, from, to, data) {
      return send.call(this, from, to, data, { reliable: false });
    });
    expect(rulesOf(steps)).toEqual(['out-of-order']);
  });
});

describe('one seed decides everything', () => {
  test('a plan is data, and the same each time', () => {
    const plans = [
      randomPlan(7),
      ...Object.keys(SCENARIOS).map((name) => planOf(name as ScenarioName, { members: 9, seed: 7 })),
    ];
    for (const plan of plans) expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
    expect(randomPlan(7)).toEqual(randomPlan(7));
    expect(randomPlan(8)).not.toEqual(randomPlan(7));
  });

  test('a run has the same trace, observed or not', () => {
    const plan = { ...planOf('one-way', { members: 6, seed: 3, v1: 1 }), durationMs: 30_000 };
    const [a, b] = [runPlan(plan), runPlan(plan, { keepHappenings: true, heapBytes: () => 0 })];
    expect(a.traceHash).toBe(b.traceHash);
    expect(b.happenings.length).toBeGreaterThan(0);
    expect(runPlan({ ...plan, seed: 4 }).traceHash).not.toBe(a.traceHash);
  });
});
