/** The simulation itself: its event loop behaves as that of Node.js, and it notices a missing recovery. */
import { expect, test } from 'vitest';
import { type Application, type Server, sleep } from './application.js';
import { partition } from './conditions.js';
import { simulate } from './simulate.js';
import { Membership } from './workloads/membership.js';
import { Messages } from './workloads/messages.js';

const SMALL = { servers: 2, clients: 0, leaves: 0, workloads: [Membership, Messages] };

test('a long task delays immediates, timers and I/O', async () => {
  const order: string[] = [];
  const faults = async (app: Application) => {
    const [busy, other] = app.servers as [Server, Server];
    await busy.run(() => busy.cluster.on('message', () => order.push('I/O')));
    void app.sleep(50).then(() => other.spawn(() => app.workload(Messages).send(other, busy)));
    await busy.run(async () => {
      const startMs = performance.now();
      setTimeout(() => order.push('timer'), 100);
      for (let n = 0; n < 20; n++, await undefined) busy.work(10);
      order.push(`${Math.round(performance.now() - startMs)} ms`);
      setImmediate(() => order.push('immediate'));
    });
  };
  await simulate(1, faults, SMALL);
  // The task began in the I/O phase, which the immediates follow.
  expect(order.slice(0, 4)).toEqual(['200 ms', 'immediate', 'timer', 'I/O']);
});

test('a fault that never ends fails the run', async () => {
  const faults = async (app: Application) => void partition(app, [app.pick(app.servers)], 1e6);
  await expect(simulate(1, faults, SMALL)).rejects.toThrow(/30 s after the last fault: .*membership fails/);
});

test('load that stays high fails the run', async () => {
  const faults = async (app: Application) => {
    const [from, to] = app.servers as [Server, Server];
    from.spawn(async () => {
      for (; ; await sleep(100)) await app.workload(Messages).send(from, to);
    });
  };
  await expect(simulate(1, faults, SMALL)).rejects.toThrow(/the load in packets is .* times as high/);
});

test.each([
  [0, true],
  [1, true],
  [3, false],
])('a leaf loses its gateway, and is routed to %i more that are cut off: healthy is %s', async (more, isHealthy) => {
  const faults = async (app: Application) => {
    await partition(app, app.servers.slice(0, 1 + more), 14_000);
    expect(app.leaves[0]?.cluster.status).toBe(isHealthy ? 'connected' : 'isolated');
    expect(app.leaves[0]?.isHealthy).toBe(isHealthy);
  };
  await simulate(1, faults, { ...SMALL, servers: 5, leaves: 1 });
});
