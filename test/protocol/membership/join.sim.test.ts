/** Joins in every order, through seeds that are up, down or late, and rejoins. */
import { expect } from 'vitest';
import { createSimulation, type Simulation } from '../../../src/testing/index.js';
import { allSee, joined, until } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

test('a chain of simultaneous joins converges', 5, (seed) => {
  const sim = createSimulation({ seed, members: 8 });
  for (let i = 1; i < 8; i++) sim.join(i, i - 1);
  until(sim, () => sim.converged(), 5000);
});

test('joins get through loss, duplicates, reordering and flipped bits', 3, (seed) => {
  const network = { delayMs: 5, jitterMs: 50, loss: 0.2, duplicate: 0.2, reorder: 0.2, corrupt: 0.2 };
  const sim = createSimulation({ seed, members: 12, network });
  sim.joinAll();
  until(sim, () => sim.converged(), 60_000);
  expect(sim.traffic().corrupted).toBeGreaterThan(0);
});

test('a join reunites members that consider each other dead', 5, (seed) => {
  const sim = createSimulation({ seed, members: 2, timing: { deadProbeIntervalMs: 600_000, seedRetryMs: 600_000 } });
  sim.connectAll();
  sim.cut(0, 1);
  until(sim, () => allSee(sim, 0, 'dead') && allSee(sim, 1, 'dead'), 60_000);
  sim.run(10_000);
  sim.heal();
  const outcome = sim.join(0, 1);
  until(sim, () => sim.converged() && outcome.settled, 500);
  expect(outcome.value).toBe(1);
});

test('two members joining each other simultaneously meet once', 5, (seed) => {
  const sim = createSimulation({ seed, members: 2 });
  const outcomes = [sim.join(0, 1), sim.join(1, 0)];
  until(sim, () => sim.converged() && outcomes.every(({ settled }) => settled), 1000);
  expect(outcomes).toMatchObject([{ value: 1 }, { value: 1 }]);
  const met = sim.events.filter(({ kind, previous }) => kind === 'state' && previous === 'unknown');
  expect(met.map(({ at }) => at).sort()).toEqual([0, 1]);
});

test('both calls of a duplicate join settle', 1, (seed) => {
  const sim = createSimulation({ seed, members: 2 });
  const outcomes = [sim.join(1, 0), sim.join(1, 0)];
  until(sim, () => outcomes.every(({ settled }) => settled), 1000);
  expect(outcomes).toMatchObject([{ value: 1 }, { value: 1 }]);
});

test('a refused join fails fast and is retried', 3, (seed) => {
  for (const [how, failsMs, laterMs, foundMs] of [
    ['killed', 100, 2 * 3_600_000, 10_000],
    ['silent', 5100, 0, 15_000],
  ] as const) {
    const sim = createSimulation({ seed, members: 2 });
    sim.crash(0, how);
    const outcome = sim.join(1, 0);
    until(sim, () => outcome.settled, failsMs);
    expect(outcome.error?.code).toBe('ERR_JOIN_FAILED');
    sim.run(laterMs);
    expect(sim.view(1)).toHaveLength(1);
    sim.restart(0);
    until(sim, () => sim.converged(), foundMs);
  }
});

test('retries a silent seed less often once joined', 2, (seed) => {
  const sim = createSimulation({ seed, members: 3 });
  sim.crash(2);
  sim.join(0, 1, 2);
  until(sim, () => sim.converged(), 1000);
  sim.restart(2);
  until(sim, () => sim.converged(), 60_000);
});

test('a member that left can rejoin', 2, (seed) => {
  const sim = joined(seed, 5);
  sim.leave(2);
  sim.run(3000);
  sim.restart(2);
  sim.join(2, 0);
  until(sim, () => sim.converged(), 5000);
});

test("finds a new process at a dead member's address", 3, (seed) => {
  for (const again of ['the same id', 'a new id']) {
    const sim = joined(seed, 3);
    sim.crash(0);
    until(sim, () => allSee(sim, 0, 'dead'), 30_000);
    const first = again === 'a new id' ? sim.addMember({ address: sim.address(0) }) : 0;
    if (first === 0) sim.restart(0);
    const found = () => [1, 2].every((i) => sim.state(i, first) === 'alive' && sim.state(first, i) === 'alive');
    until(sim, found, 10_000);
  }
});

test('a restart with an earlier clock replaces its predecessor', 3, (seed) => {
  const sim = createSimulation({ seed });
  sim.addMember();
  sim.addMember({ clockAheadMs: 30_000, tags: ['old'] });
  sim.join(1, 0);
  until(sim, () => sim.converged(), 1000);
  sim.crash(1);
  const id = sim.id(1);
  const again = sim.addMember({ id, address: 'elsewhere', tags: ['new'] });
  sim.join(again, 0);
  const seen = () => sim.view(0).find((row) => row.id === id);
  until(sim, () => seen()?.address === 'elsewhere' && seen()?.tags[0] === 'new', 10_000);
  until(sim, () => seen()?.state === 'alive', 10_000);
});

/** The member's process keeps running. */
function move(sim: Simulation, member: number, address: string): void {
  const one = sim.at(member);
  sim.transport.unbind(one.address);
  one.config = { ...one.config, address };
  sim.transport.bind(address, one);
  one.input({ type: 'moved', address });
}

test("a member continues under its machine's new address", 5, (seed) => {
  const sim = createSimulation({ seed, members: 6, network: { delayMs: 1, loss: 0.05 } });
  sim.joinAll();
  sim.run(5000);
  for (const address of ['another-network', 'a-third']) {
    move(sim, 3, address);
    const all = [0, 1, 2, 4, 5];
    const knows = () => all.every((one) => sim.view(one).find(({ index }) => index === 3)?.address === address);
    until(sim, knows, 2000);
    sim.run(20_000);
    expect(sim.converged()).toBe(true);
    const answer = sim.request(0, 3, 'there?');
    sim.run(2000);
    expect(answer.value).toBe('there?');
  }
  expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
  // Disconnected for so long that all others declare it dead.
  sim.partition([[0, 1, 2, 4, 5], [3]]);
  sim.run(120_000);
  sim.heal();
  move(sim, 3, 'back');
  until(sim, () => sim.converged(), 60_000);
});

test('a full table evicts departed, then dead members', 5, (seed) => {
  const sim = createSimulation({ seed, members: 3, preset: 'local', limits: { membersMax: 8 } });
  sim.joinAll();
  sim.run(2000);
  const crashed = [sim.addMember(), sim.addMember()];
  for (const one of crashed) sim.join(one, 0);
  sim.run(1000);
  for (const one of crashed) sim.crash(one);
  until(sim, () => crashed.every((one) => sim.state(0, one) === 'dead'), 60_000);
  // Short-lived processes that never return.
  for (let i = 0; i < 12; i++) {
    const job = sim.addMember();
    const joins = sim.join(job, i % 3);
    until(sim, () => joins.settled, 10_000);
    expect(joins.error).toBeUndefined();
    until(sim, () => [0, 1, 2].every((one) => sim.state(one, job) === 'alive'), 60_000);
    sim.leave(job);
    until(sim, () => [0, 1, 2].every((one) => sim.state(one, job) === 'leaving'), 60_000);
  }
  expect(crashed.map((one) => sim.state(0, one))).toEqual(['dead', 'dead']);
  for (const one of [0, 1, 2]) expect(sim.stats(one)).toMatchObject({ members: 8, membersAlive: 3 });
  // Live members are not evicted.
  const servers = Array.from({ length: 5 }, () => sim.addMember());
  for (const one of servers) sim.join(one, 0);
  until(sim, () => sim.converged([0, 1, 2, ...servers]), 60_000);
  const late = sim.join(sim.addMember(), 1);
  sim.run(10_000);
  expect(late.error?.message).toBe('the cluster is full (limits.membersMax)');
});
