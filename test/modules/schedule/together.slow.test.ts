/** Many jobs that are due at the same time, with voters. */
import { expect, test } from 'vitest';
import { createLocks, type Locks } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { Harness } from '../../support/cluster-harness.js';

test('with voters, no job waits for a pause', async () => {
  const h = new Harness();
  // Without a delay, each claim ends before the next job is due.
  const create = h.network.transport;
  h.network.transport = (options) => {
    const transport = create(options);
    const { start } = transport;
    transport.start = (host) => {
      const receive = host.receive.bind(host);
      host.receive = (...call) => new Promise((resolve) => h.clock.schedule(2, () => resolve(receive(...call))));
      return start(host);
    };
    return transport;
  };
  const members = await h.members(3);
  const voters = members.map(({ id }) => id);
  const all = await h.within(Promise.all(members.map((one) => createLocks(one, { voters, clock: h.clock }))), 20_000);
  await h.clock.advance(15_000 - h.clock.now());
  let runs = 0;
  for (let job = 0; job < 100; job++) once(all[1] as Locks, `${job}`, '20 * * * * *', () => runs++);
  await h.clock.advance(20_200 - h.clock.now());
  expect(runs).toBe(100);
});
