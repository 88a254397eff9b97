/** A marked leave fails the calls that cross it, so a member marks it only if a caller may miss a response. */
import { expect, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { isMarked } from '../../../src/protocol/delivery/leave-mark.js';
import { Harness, recorder } from '../../support/cluster-harness.js';

const work = defineRequest<number, void>('work');

/** The worker's frames do not reach `deaf`. */
async function world() {
  const h = new Harness();
  let isCut = false;
  const [deaf, other, worker] = (await h.members(3, (index) => {
    const transport = h.network.transport({ address: `m${index}` });
    const { send } = transport;
    transport.send = async (to, ...rest) => (isCut && index === 2 && to === 'm0' ? undefined : send(to, ...rest));
    return { transport, logger: recorder() };
  })) as [Cluster, Cluster, Cluster];
  isCut = true;
  worker.handle(work, ({ data }) => new Promise((resolve) => h.clock.schedule(data, resolve)));
  const call = (caller: Cluster, ms: number) => {
    caller.request(worker.id, work, ms).catch(() => {});
    return h.clock.advance(10);
  };
  const leavesMarked = async () => {
    await h.within(worker.leave({ timeoutMs: 500 }), 5000);
    return isMarked(worker.shell.core.self.incarnation);
  };
  return { h, deaf, other, worker, call, leavesMarked };
}

test.each([
  ['close', 10_000, true],
  ['close', 61_000, false],
  ['leave', 1000, false],
] as const)('after the %s() of a waiting caller and %d ms, the mark is %s', async (end, ms, expected) => {
  const { h, deaf, call, leavesMarked } = await world();
  await call(deaf, 1);
  void (end === 'close' ? deaf.close() : deaf.leave({ timeoutMs: 0 }));
  await h.clock.advance(ms);
  expect(await leavesMarked()).toBe(expected);
});

test('a lost refusal does not mark a leave', async () => {
  const { deaf, other, worker, call, leavesMarked } = await world();
  await call(other, 100);
  const marked = leavesMarked();
  deaf.request(worker.id, work, 1).catch(() => {});
  expect(await marked).toBe(false);
});
