import { expect, test } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { Pressure } from '../../../src/cluster/messaging/pressure.js';
import { settled } from '../../support/cluster-harness.js';

async function isDone(promise: Promise<unknown> | undefined): Promise<boolean> {
  return Promise.race([promise?.then(() => true) ?? true, settled().then(() => false)]);
}

const queues = (isFull: boolean, backlogBytes = 0) => ({ isFull, backlogBytes, queuedBytes: backlogBytes });

test('callers wait until the full queues have capacity', async () => {
  const pressure = new Pressure(queues(true), 1000);
  const room = pressure.room();
  expect(await isDone(room)).toBe(false);
  pressure.free();
  expect(await isDone(room)).toBe(true);
});

test('closing rejects the callers that wait', async () => {
  const pressure = new Pressure(queues(true), 1000);
  const room = pressure.room();
  pressure.free(new GossipError('ERR_CLOSED', 'closed'));
  await expect(room).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

test('a broadcast above the limit is refused', async () => {
  const pressure = new Pressure(queues(true, 900), 1000);
  // This caller has not been asked to wait yet.
  expect(pressure.refuse(500, () => {})).toBeUndefined();
  expect(pressure.refuse(100, () => {})).toBeUndefined();
  await expect(pressure.refuse(101, () => {})).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
});
