/** Clock skew: members recover once it ends, and a failed join names it as the cause. */
import { describe } from 'vitest';
import { test } from './field.js';

describe.concurrent('a wall clock', () => {
  for (const [word, sign] of [
    ['ahead', 1],
    ['behind', -1],
  ] as const) {
    test(`is hours ${word} for 5 s: the member works again`, async ({ field }) => {
      const first = await field.start();
      const join = [`${first.host.address}:${field.port}`];
      const [second, wrong] = await Promise.all([field.start({ join }), field.start({ join })]);
      const members = [first, second, wrong];
      await field.agree(members, 10_000);
      await field.setClock(wrong, sign * 3600 * (1 + field.random.below(12)));
      await field.pause(5);
      await field.setClock(wrong, 0);
      await Promise.all([field.agree(members, 5000), field.talk(members, 5000)]);
    });
  }

  test('is minutes behind: join() reports it, and completes once fixed', async ({ field, expect }) => {
    const first = await field.start();
    const join = [`${first.host.address}:${field.port}`];
    const second = await field.start({ join });
    // Two minutes are accepted.
    const late = await field.start({ clockS: -60 * (3 + field.random.below(60)) });
    await expect(late.call('join', join)).rejects.toThrow(/clock is .*behind/);
    await field.setClock(late, 0);
    await field.agree([first, second, late], 10_000);
  });
});
