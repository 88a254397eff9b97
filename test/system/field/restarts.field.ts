/** Members rejoin after a restart. */
import { randomUUID } from 'node:crypto';
import { describe } from 'vitest';
import { test } from './field.js';

describe.concurrent('a member that comes back', () => {
  for (const same of [true, false]) {
    test(`without seeds, killed, with ${same ? 'the same' : 'a new'} id: the others find it`, async ({ field }) => {
      const id = randomUUID();
      const first = await field.start({ id });
      const join = [`${first.host.address}:${field.port}`];
      const others = await Promise.all(Array.from({ length: 2 + field.random.below(3) }, () => field.start({ join })));
      await field.agree([first, ...others], 10_000);
      await first.kill();
      await field.pause(field.random.below(6));
      const again = await field.start({ host: first.host, id: same ? id : randomUUID() });
      await field.agree([again, ...others], 10_000);
    });
  }

  for (const [how, goneS] of [
    ['after a graceful leave', 0],
    ['a second after its machine is gone', 1],
  ] as const) {
    test(`under its name at another address, ${how}, its first join succeeds`, async ({ field, expect }) => {
      const start = async (name: string) => {
        const host = await field.host();
        await field.serve([host], `${name}.test`);
        return field.start({ name, host, advertise: `${name}.test:${field.port}` });
      };
      const names = ['pod-0', 'pod-1', 'pod-2'];
      const pods = await Promise.all(names.map(start));
      const join = names.map((name) => `${name}.test:${field.port}`);
      await Promise.all(pods.map((pod) => pod.call('join', join)));
      await field.agree(pods, 10_000);
      await field.talk(pods, 5000);
      const [moved, ...stayed] = field.shuffle(pods);
      if (goneS === 0) await moved.call('leave');
      await moved.host.remove();
      await field.pause(goneS);
      const again = await start(moved.name);
      // `dialer.test.ts` bounds how soon the others reach the new address.
      expect(await again.call('join', join)).toBeGreaterThan(0);
      await field.agree([again, ...stayed], 5000);
    });
  }
});
