/** What a starting member makes of seeds that are misconfigured, late, or behind a load balancer. */
import { expect, test } from 'vitest';
import { aesGcm } from '../../src/cipher/aes-gcm.node.js';
import type { Cluster, Transport } from '../../src/index.js';
// Loaded now, because virtual time does not wait for an import.
import '../../src/modules/admin/agent.js';
import { Harness, recorder } from '../support/cluster-harness.js';

const key = (byte: number) => aesGcm([new Uint8Array(32).fill(byte)]);
const ready = (...all: Cluster[]) => all.map((one) => one.health().ready);
const problems = ({ lines }: { lines: string[] }) => lines.filter((line) => /^(warn|error)/.test(line));
const join = ['m0', 'm1', 'm2'];

test.each([
  ['another key', key(2)],
  ['no key', undefined],
])('a member with %s is unready for a minute', async (_, cipher) => {
  const h = new Harness();
  const logger = recorder();
  const good = await h.member({ cipher: key(1), join });
  await h.clock.advance(10_000);
  const wrong = await h.member({ ...(cipher && { cipher }), join, logger });
  for (let ms = 0; ms < 60_000; ms += 500) {
    expect(ready(good, wrong)).toEqual([true, false]);
    await h.clock.advance(500);
  }
  expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([
    expect.stringMatching(/m0 has another key/),
  ]);
  await h.until(() => wrong.health().ready, 5000);
});

test('a ready member reports a late seed with another key', async () => {
  const h = new Harness();
  const logger = recorder();
  const early = await h.member({ cipher: key(2), join, logger });
  await h.clock.advance(10_000);
  await h.member({ cipher: key(1), join });
  for (let ms = 0; ms < 30_000; ms += 500) {
    expect(ready(early)).toEqual([true]);
    await h.clock.advance(500);
  }
  expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([
    expect.stringMatching(/m1 has another key.*cipher$/),
  ]);
});

test('meeting a member ends the wait for another key', async () => {
  const h = new Harness();
  await h.member({ cipher: key(1) });
  const first = await h.member({ cipher: key(2), join });
  await h.clock.advance(10_000);
  expect(ready(first)).toEqual([false]);
  const second = await h.member({ cipher: key(2), join });
  await h.clock.advance(1000);
  expect(ready(first, second)).toEqual([true, true]);
});

test('a restart beside a wrong cluster name becomes ready', async () => {
  const h = new Harness();
  const good = await h.member({ clusterName: 'shop', join });
  await h.clock.advance(10_000);
  const wrong = await h.member({ clusterName: 'typo', join });
  await h.clock.advance(10_000);
  await good.leave();
  const again = await h.member({ clusterName: 'shop', join, transport: h.network.transport({ address: 'm0' }) });
  await h.clock.advance(11_000);
  expect(ready(again, wrong)).toEqual([true, false]);
  await h.clock.advance(320_000);
  expect(ready(again, wrong)).toEqual([true, false]);
});

test.each([
  [
    ['shop', 'typo'],
    [true, true],
  ],
  [
    ['shop', 'typo', 'shop'],
    [true, false, true],
  ],
])('members of %j that start together', async (names, expected) => {
  const h = new Harness();
  const all: Cluster[] = [];
  for (const clusterName of names) all.push(await h.member({ clusterName }));
  for (const one of all) one.join(join).catch(() => {});
  await h.clock.advance(20_000);
  expect(ready(...all)).toEqual(expected);
});

test("an application's reason is not taken for a wrong clock", async () => {
  const h = new Harness();
  const seed = await h.member({ acceptVersion: () => "the joiner's clock is too far ahead" });
  await h.member({ join: 'm0' });
  await h.clock.advance(30_000);
  expect(seed.stats().joinsRejected).toBe(1);
});

test('a late seed is no warning, and a missing one is', async () => {
  const h = new Harness();
  const logger = recorder();
  await h.member({ join, logger });
  await h.clock.advance(20_000);
  expect(problems(logger)).toEqual([]);
  await h.member({ join });
  await h.clock.advance(20_000);
  expect(problems(logger)).toEqual([expect.stringContaining('could not join through the seed m2')]);
});

test('a member names an address that another advertises too', async () => {
  const h = new Harness();
  const logger = recorder();
  await h.member({ logger });
  const twin = h.network.transport({ address: 'm1' });
  await h.member({
    transport: {
      ...twin,
      start: (host) => twin.start(host).then(() => 'm0'),
      send: (_address, frame, options) => twin.send('m0', frame, options),
    },
    join: 'balancer',
  });
  await h.clock.advance(10_000);
  expect(problems(logger)).toEqual([expect.stringMatching(/same address as this one, m0; set advertise/)]);
});

test('replicas that take turns at a round-robin balancer meet', async () => {
  /** Opening a connection takes longer than the pauses between quick retries, which keeps the replicas in step. */
  const DIAL_MS = 120;
  for (let seed = 0; seed < 50; seed++) {
    const h = new Harness();
    let connections = 0;
    const behindBalancer = (address: string): Transport => {
      const inner = h.network.transport({ address });
      let target: Promise<string> | undefined;
      return {
        ...inner,
        async send(to, frame, options) {
          if (to !== 'balancer') return inner.send(to, frame, options);
          target ??= new Promise((resolve) => {
            const chosen = `m${connections++ % 2}`;
            h.clock.schedule(DIAL_MS, () => resolve(chosen));
          });
          return inner.send(await target, frame, options);
        },
        disconnect(to) {
          if (to === 'balancer') target = undefined;
        },
      };
    };
    const all: Cluster[] = [];
    for (const i of [0, 1]) {
      const options = { transport: behindBalancer(`m${i}`), seed: 2 * seed + i + 1, timing: { seedRetryMs: 3000 } };
      all.push(await h.member({ ...options, join: 'balancer' }));
      await h.clock.advance(DIAL_MS / 2);
    }
    await h.until(() => all.every((one) => one.members().length === 2), 15_000);
    await Promise.all(all.map((one) => one.close()));
  }
});
