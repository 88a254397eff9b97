/** Members that know only a DNS name form one cluster, which survives the replacement of all of them. */
import { describe } from 'vitest';
import { test } from './field.js';
import type { Host } from './network.js';

// Not concurrent, because members that start beside a test can delay its pings.
describe('behind one DNS name', () => {
  test('a single member joins nobody, before the join times out', async ({ field, expect }) => {
    // Longer than the test may take. `test/cluster/first-join.test.ts` bounds the wait in virtual time.
    const pod = await field.start({ joinTimeoutMs: 600_000 });
    await field.serve([pod.host]);
    expect(await pod.call('join', [field.service])).toBe(0);
  });

  test('one member becomes eight at once', async ({ field }) => {
    const hosts = await field.hosts(8);
    await field.serve(hosts.slice(0, 1));
    const [first, ...others] = hosts;
    const pods = [await field.start({ host: first, join: [field.service] })];
    await field.serve(hosts);
    pods.push(...(await Promise.all(others.map((host) => field.start({ host, join: [field.service] })))));
    await field.agree(pods, 10_000);
    await field.talk(pods, 5000);
  });

  test('all start at once, and the DNS names each only when it is ready', async ({ field }) => {
    const hosts = await field.hosts(3 + field.random.below(4));
    const ready: Host[] = [];
    const pods = await Promise.all(
      hosts.map(async (host) => {
        const pod = await field.start({ host, join: [field.service] });
        ready.push(host);
        await field.serve(ready);
        return pod;
      }),
    );
    await field.agree(pods, 60_000);
  });

  test('members are replaced one by one at new addresses', async ({ field, expect }) => {
    const old = await field.hosts(3 + field.random.below(3));
    await field.serve(old);
    let pods = await Promise.all(old.map((host) => field.start({ host, join: [field.service] })));
    await field.agree(pods, 10_000);
    const all = [...pods];
    for (const leaving of [...pods]) {
      const host = await field.host();
      const start = async () => {
        await field.serve([...pods.map((one) => one.host), host]);
        const pod = await field.start({ host, join: [field.service] });
        pods.push(pod);
        all.push(pod);
        await field.agree(pods, 5000);
      };
      const stop = async () => {
        pods = pods.filter((one) => one !== leaving);
        await field.serve(pods.map((one) => one.host));
        await leaving.call('leave');
        await leaving.host.remove();
        await field.agree(pods, 5000);
      };
      for (const step of field.shuffle([start, stop])) await step();
    }
    await field.talk(pods, 5000);
    expect(all.flatMap(({ name, warnings }) => warnings.map((text) => `${name} ${text}`))).toEqual([]);
    expect(all.flatMap(({ name, doubted }) => [...doubted].map((id) => `${name} doubted ${id}`))).toEqual([]);
  });

  test('all are killed and start again at new addresses', async ({ field }) => {
    const old = await field.hosts(3 + field.random.below(3));
    await field.serve(old);
    const before = await Promise.all(old.map((host) => field.start({ host, join: [field.service] })));
    await field.agree(before, 10_000);
    await Promise.all(old.map((host) => host.remove()));
    const hosts = await field.hosts(old.length);
    await field.serve(hosts);
    const pods = await Promise.all(hosts.map((host) => field.start({ host, join: [field.service] })));
    await field.agree(pods, 10_000);
  });

  test('remaining members find seeds that return at new addresses', async ({ field }) => {
    const old = await field.hosts(1 + field.random.below(3));
    await field.serve(old);
    const seeds = await Promise.all(old.map((host) => field.start({ host, join: [field.service] })));
    const stayed = await Promise.all(
      Array.from({ length: 2 + field.random.below(2) }, () => field.start({ join: [field.service] })),
    );
    await field.agree([...seeds, ...stayed], 10_000);
    const hosts = await field.hosts(old.length);
    await Promise.all(old.map((host) => host.remove()));
    await field.serve(hosts);
    const fresh = await Promise.all(hosts.map((host) => field.start({ host, join: [field.service] })));
    await field.agree([...stayed, ...fresh], 60_000);
  });
});
