/** Temporary partitions: the cluster reunites and works within seconds of healing. */
import { describe } from 'vitest';
import { type Field, test } from './field.js';
import type { Fault } from './network.js';

/** Cuts one member off, and then half of the cluster, for 10 to 30 s each. */
async function cutAndHeal(field: Field, protocol?: Fault['protocol']): Promise<void> {
  const first = await field.start();
  const join = [`${first.host.address}:${field.port}`];
  const members = [first, ...(await Promise.all(Array.from({ length: 7 }, () => field.start({ join }))))];
  await field.agree(members, 20_000);
  for (const size of [1, members.length / 2]) {
    const mixed = field.shuffle(members);
    const [some, others] = [mixed.slice(0, size), mixed.slice(size)];
    field.tell(`${protocol ?? 'all traffic'} is cut around ${some.map(({ name }) => name)}`);
    await field.network.setFaults({
      between: [some.map(({ host }) => host), others.map(({ host }) => host)],
      ...(protocol && { protocol }),
    });
    await field.pause(10 + field.random.below(21));
    await field.network.setFaults();
    field.tell('healed');
    await Promise.all([field.agree(members, 5000), field.talk(members, 5000)]);
  }
}

describe.concurrent('one member, then half of the cluster, is cut off', () => {
  test('from all', ({ field }) => cutAndHeal(field));
  test('from TCP', ({ field }) => cutAndHeal(field, 'tcp'));
  test('from UDP', ({ field }) => cutAndHeal(field, 'udp'));
});
