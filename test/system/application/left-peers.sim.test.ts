/** `leave()` waits for no ack of a member that has left. Its host is gone, so nothing refuses a connection. */
import { expect, test } from 'vitest';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { Harness } from '../../support/cluster-harness.js';
import { RUN_SEED } from '../../support/effort.js';
import { Application, type Server, sleep } from './application.js';
import { leave, pause } from './conditions.js';
import { run } from './simulate.js';

const NOTE = defineMessage('note');
const WORK = defineRequest('work');

function scenario(name: string, play: (app: Application, gone: Server, last: Server) => Promise<void>): void {
  test(name, async () => {
    const app = new Application(RUN_SEED, { workloads: [] });
    await run(app, async () => {
      const [gone, last] = [app.addServer(), app.addServer({ requestTimeoutMs: 60_000 })];
      await app.sleep(1000);
      await play(app, gone, last);
      const sinceMs = app.nowMs;
      await leave(app, last);
      expect(app.nowMs - sinceMs).toBeLessThan(5000);
    });
  });
}

scenario('a response to a caller that has left delays nothing', async (app, gone, last) => {
  await last.run(() => last.cluster.handle(WORK, () => sleep(3000)));
  gone.spawn(() => gone.cluster.request(last.cluster.id, WORK, null));
  await app.sleep(100);
  await leave(app, gone);
  gone.powerOff();
  await app.sleep(1500);
});

scenario('a response to a caller that left long ago delays nothing', async (app, gone, last) => {
  await last.run(() => last.cluster.handle(WORK, () => sleep(58_000)));
  gone.spawn(() => gone.cluster.request(last.cluster.id, WORK, null, { timeoutMs: 60_000 }));
  await app.sleep(100);
  await leave(app, gone);
  gone.powerOff();
  // It becomes dead at the first clean-up after 30 s, and those are up to 25 s apart.
  await app.sleep(56_000);
  expect(last.cluster.member(gone.cluster.id)?.state).toBe('dead');
});

scenario('a message through a gateway that has left is reported', async (app, gone, last) => {
  app.balanced = () => [gone];
  const leaf = app.addLeaf();
  await app.sleep(1000);
  leaf.powerOff();
  await gone.run(() => gone.cluster.leave({ timeoutMs: 0 }));
  gone.powerOff();
  let lost = 0;
  await last.run(() => {
    last.cluster.on('lost', ({ messages }) => (lost += messages));
    return last.cluster.send(leaf.cluster.id, NOTE, 1);
  });
  await app.sleep(500);
  expect(lost).toBe(1);
});

test('a stalled caller that was declared dead gets its response', async () => {
  const app = new Application(RUN_SEED, { workloads: [] });
  await run(app, async () => {
    const [caller, worker] = [app.addServer(), app.addServer({ requestTimeoutMs: 60_000 })];
    await app.sleep(1000);
    await worker.run(() => worker.cluster.handle(WORK, () => sleep(9000).then(() => new Uint8Array(1000))));
    let outcome: unknown;
    caller.spawn(async () => {
      const response = caller.cluster.request(worker.cluster.id, WORK, null, { timeoutMs: 60_000 });
      outcome = await response.catch(({ code }) => code);
    });
    await app.sleep(100);
    const resumesAtMs = app.nowMs + 20_000;
    const paused = pause(app, caller, 20_000);
    await app.sleep(8000);
    expect(worker.cluster.member(caller.cluster.id)?.state).toBe('dead');
    await leave(app, worker);
    expect(app.nowMs).toBeGreaterThan(resumesAtMs);
    await paused;
    await app.sleep(1000);
    expect(outcome).toHaveLength(1000);
  });
});

test('a caller that restarts with its id gets its response', async () => {
  const h = new Harness();
  const [seed, script, ...workers] = (await h.members(10)) as [Cluster, Cluster, ...Cluster[]];
  for (const worker of workers) worker.handle(WORK, ({ from }) => from.state);
  await h.within(script.leave(), 1000);
  await h.clock.advance(1000);
  const again = await h.member({ id: script.id });
  const calls = again.join(seed.address).then(() => Promise.all(workers.map(({ id }) => again.request(id, WORK, 1))));
  // These calls have overtaken the gossip about the restart.
  expect(await h.within(calls, 2000)).toContain('leaving');

  // When it has left again, nothing is sent to it.
  const [worker] = workers as [Cluster];
  const SLOW = defineRequest('slow');
  worker.handle(SLOW, () => new Promise<void>((resolve) => h.clock.schedule(3000, resolve)));
  again.request(worker.id, SLOW, 1).catch(() => {});
  await h.clock.advance(1000);
  await h.within(again.leave(), 1000);
  await h.clock.advance(1500);
  const { sendsFailed } = worker.stats();
  await h.clock.advance(2000);
  expect(worker.stats().sendsFailed).toBe(sendsFailed);
});
