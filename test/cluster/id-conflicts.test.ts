/** Two live processes with one id, and cases that only look like that. */
import { expect, test } from 'vitest';
import type { Cluster, ClusterOptions } from '../../src/index.js';
import { code, Harness, recorder } from '../support/cluster-harness.js';

const id = '01a20a19-107e-769e-9b73-297ccd590adf';

/** Two members, and a way to start others by address. */
async function cast() {
  const harness = new Harness();
  const start = async (address: string, options: Partial<ClusterOptions> = {}) => {
    const logger = recorder();
    const cluster = await harness.member({ transport: harness.network.transport({ address }), logger, ...options });
    const conflicts: string[] = [];
    cluster.on('conflict', (event) => conflicts.push(`${event.member.address} and ${event.address}`));
    return { cluster, conflicts, warnings: () => logger.lines.filter((line) => line.includes('two processes')) };
  };
  const joins = ({ cluster }: { cluster: Cluster }, address: string) => harness.within(cluster.join(address), 10_000);
  const [a, b] = [await start('a'), await start('b')];
  await joins(b, 'a');
  return { harness, start, joins, a, b };
}

test('rejects a duplicate id, and both processes report it', async () => {
  const { harness, start, joins, a } = await cast();
  const first = await start('first', { id });
  await joins(first, 'a');
  await harness.clock.advance(1000);
  const second = await start('second', { id });
  await expect(joins(second, 'b')).rejects.toEqual(
    code('ERR_JOIN_REJECTED', `the id ${id} is already in use by a live member at first`),
  );
  await harness.clock.advance(60_000);
  expect(first.warnings()).toEqual([
    `warn: isogossip: two processes have the id ${id}: this one at first, another at second`,
  ]);
  expect(second.warnings()).toEqual([
    `warn: isogossip: two processes have the id ${id}: this one at second, another at first`,
  ]);
  expect([first.conflicts, second.conflicts]).toEqual([['first and second'], ['second and first']]);
  expect(a.cluster.member(id)).toMatchObject({ address: 'first', state: 'alive' });
  expect(first.cluster.members().every(({ state }) => state === 'alive')).toBe(true);
});

test('a peer of a vanished copy finds the original member', async () => {
  const harness = new Harness();
  const [first, other] = [await harness.member({ id }), await harness.member()];
  await harness.clock.advance(1000);
  const copy = await harness.member({ id });
  await harness.within(copy.join(other.address), 5000);
  await copy.close();
  await harness.until(() => other.member(id)?.state === 'dead', 20_000);
  await harness.within(other.join(first.address), 5000);
  await harness.until(() => other.member(id)?.state === 'alive' && first.members().length === 2, 5000);
  expect(other.member(id)?.address).toBe(first.address);
});
