import { expect, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { createRing, type Ring } from '../../../src/modules/ring/index.js';
import { Random } from '../../../src/protocol/random.js';
import type { Transport } from '../../../src/transport/transport.js';
import { Harness } from '../../support/cluster-harness.js';

const work = defineRequest<number, number>('work');

test.each([1, 2, 3, 4])('graceful scaling fails and repeats no request (seed %i)', async (seed) => {
  const h = new Harness();
  const random = new Random(seed);
  const below = (max: number) => Math.floor(random.unit() * max);
  const pause = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
  const live: { member: Cluster; ring?: Ring }[] = [];
  const runs: number[] = [];
  const errors: unknown[] = [];
  const pending: Promise<unknown>[] = [];

  /** Frames reach a member late, so some are in flight when it closes. */
  const delayed = (transport: Transport, ms: number): Transport => ({
    ...transport,
    start: (host) =>
      transport.start({ ...host, receive: (frame, source) => pause(ms).then(() => host.receive(frame, source)) }),
  });
  const add = async () => {
    const member = await h.member({ tags: ['api'], transport: delayed(h.network.transport(), 1 + below(40)) });
    if (live[0]) pending.push(member.join(live[0].member.address));
    const replica: (typeof live)[number] = { member };
    live.push(replica);
    h.clock.schedule(below(300), () => {
      replica.ring = createRing(member, { tag: 'api' });
    });
    h.clock.schedule(below(300), () =>
      member.handle(work, async ({ data }) => {
        (runs[data] as number)++;
        await pause(below(60));
        return data;
      }),
    );
  };
  const load = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 10) {
      const ring = live[below(live.length)]?.ring;
      const id = ring ? runs.push(0) - 1 : 0;
      if (ring) pending.push(ring.request(id, work, id).catch((error) => errors.push(error)));
      await h.clock.advance(10);
    }
  };

  for (const count of [1, 5, 2, 4, 1]) {
    while (live.length < count) await add();
    while (live.length > count) pending.push(...live.splice(below(live.length), 1).map(({ member }) => member.leave()));
    await load(1500);
  }
  await h.within(Promise.all(pending), 10_000);
  expect(errors).toEqual([]);
  expect(runs.length).toBeGreaterThan(600);
  expect(new Set(runs)).toEqual(new Set([1]));
});
