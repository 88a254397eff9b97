/** A call of `onPublish` that is abandoned after 30 s. */
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { chat, clientWorld, record } from '../client/world.js';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc');

async function hang(onPublish: (message: { data: unknown }) => Promise<unknown>) {
  const w = await clientWorld(2, { onPublish });
  const seen = record(await w.wait(w.client('ben', 1).subscribe('room')));
  const room = await w.wait(w.client('ada').subscribe('room'));
  room.publish(chat, ['note']).catch(() => {});
  await w.h.clock.advance(31_000);
  return { ...w, seen };
}

test('a hung save is freed, and delays no shutdown', async () => {
  const calls: WeakRef<object>[] = [];
  const w = await hang(({ data }) => {
    calls.push(new WeakRef(data as object));
    return new Promise(() => {});
  });
  await setImmediate();
  collect();
  expect(calls.map((call) => call.deref())).toEqual([undefined]);
  await w.wait(w.stop(w.servers[0]), 3000);
  await w.h.clock.advance(1000);
  expect(w.seen).toEqual(['GAP']);
});

test.each([
  [false, ['note']],
  [true, 'GAP'],
])('an abandoned save that returns is not lost (ban: %s)', async (isBanned, expected) => {
  let finish = (_: unknown) => {};
  const w = await hang(
    () =>
      new Promise((resolve) => {
        finish = resolve;
      }),
  );
  if (isBanned) await w.wait(w.servers[0].channels.revoke('ada', 'room'));
  finish(undefined);
  await w.h.clock.advance(1000);
  expect(w.seen).toEqual([expected]);
});
