/** A schedule on replicas with automatic voters, on a network with delays. */
import { expect, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { once } from '../../../src/modules/schedule/index.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness } from '../../support/cluster-harness.js';

test.each([1, 2])('scaling and a rolling deployment skip no firing (seed %i)', async (seed) => {
  const h = new Harness();
  const random = new Random(seed);
  const pause = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
  const listed = new Set<string>();
  const live: Cluster[] = [];
  const runs: { atMs: number; token: number }[] = [];
  const skipped: unknown[] = [];

  const add = async () => {
    const address = `pod${random.below(1e9)}`;
    const inner = h.network.transport({ address });
    const delayMs = 1 + random.below(20);
    listed.add(address);
    const member = await h.member({
      join: 'api',
      tags: ['api'],
      transport: {
        ...inner,
        lookup: async (name) => (name === 'api' ? [...listed] : [name]),
        start: (host) =>
          inner.start({ ...host, receive: (...frame) => pause(delayMs).then(() => host.receive(...frame)) }),
      },
    });
    const locks = await createLocks(member, {
      voters: { tag: 'api', expect: 1 },
      clock: h.clock,
      random: () => random.unit(),
    });
    const schedule = once(locks, 'job', '* * * * * *', ({ at, token }) => {
      runs.push({ atMs: at.getTime(), token });
      return pause(50);
    });
    schedule.on('skipped', (event) => runs.length > 0 && skipped.push(event));
    schedule.on('missed', (event) => skipped.push(event));
    live.push(member);
  };
  const stop = async (members: Cluster[]) => {
    await h.within(Promise.all(members.map((member) => member.leave())), 25_000);
    for (const { address } of members) listed.delete(address);
  };

  for (const count of [1, 5, 2, 1, 3]) {
    while (live.length < count) await add();
    await stop(Array.from({ length: live.length - count }, () => live.splice(random.below(live.length), 1)).flat());
    await h.clock.advance(2000 + random.below(2000));
  }
  for (let step = 0; step < 3; step++) {
    await add();
    await h.clock.advance(300 + random.below(1500));
    await stop(live.splice(0, 1));
  }
  await h.clock.advance(5000);

  const firstMs = runs[0]?.atMs as number;
  expect(skipped).toEqual([]);
  expect(runs.map(({ atMs }) => atMs - firstMs)).toEqual(runs.map((_, at) => at * 1000));
  expect(h.clock.epochMs + h.clock.now() - (runs.at(-1)?.atMs as number)).toBeLessThan(2000);
  expect(runs.filter(({ token }, at) => token <= (runs[at - 1]?.token ?? 0))).toEqual([]);
});
