/** A client's messages, with callbacks that are synchronous, asynchronous, or both. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { defineMessage, RequestError } from '../../src/client/index.js';
import { Publishes } from '../../src/gateway/clients/publishes.js';
import type { ClientSubscriber, Publish, PublishHooks } from '../../src/gateway/clients/subscriber.js';
import { Hub } from '../../src/modules/channel/hub/hub.js';
import { chat, clientWorld, range, record } from '../client/world.js';

const checked = (validate: (value: unknown) => unknown) =>
  defineMessage('chat', {
    '~standard': { version: 1, vendor: 'test', validate: validate as () => { value: unknown } },
  });

test('synchronous callbacks run within the read of the socket', async () => {
  const steps: string[] = [];
  const publish = vi.spyOn(Hub.prototype, 'publish');
  onTestFinished(() => publish.mockRestore());
  const validate = (value: unknown) => {
    queueMicrotask(() => steps.push(`published ${published()}`));
    return { value };
  };
  const w = await clientWorld(1, { expose: [checked(validate)], onPublish: () => void steps.push('onPublish') });
  const published = () => publish.mock.calls.length;
  const room = await w.wait(w.client('ada').subscribe('room'));
  await w.wait(room.publish(chat, 1));
  expect(steps).toEqual(['onPublish', 'published 1']);
});

test('a mix of quick, slow and failing callbacks keeps the order', async () => {
  const later = <T>(isSlow: boolean, run: () => T) =>
    isSlow ? new Promise<void>((done) => w.h.clock.schedule(30, done)).then(run) : run();
  const validate = (value: unknown) =>
    later(Number(value) % 2 === 0, () => (value === 3 || value === 4 ? { issues: [{ message: 'no' }] } : { value }));
  const onPublish = ({ data }: { data: unknown }) =>
    later(Number(data) % 3 === 0, () => {
      if (data === 6 || data === 7) throw new RequestError('NO', 'no');
    });
  const w = await clientWorld(2, { expose: [checked(validate)], onPublish });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const seen = record(await w.wait(w.client('ben', 1).subscribe('room')));
  const results: unknown[] = [];
  const publish = (n: number) =>
    room.publish(chat, n).then(
      () => results.push(n),
      ({ code }) => results.push(code),
    );
  await w.wait(Promise.all(range(10).map(publish)));
  await w.h.clock.advance(100);
  expect(results).toEqual([0, 1, 2, 'ERR_INVALID_DATA', 'ERR_INVALID_DATA', 5, 'NO', 'NO', 8, 9]);
  expect(seen).toEqual([0, 1, 2, 5, 8, 9]);
});

test('a long line behind one slow check is released in order', () => {
  const [results, released]: [number[], number[]] = [[], []];
  const publishes = new Publishes(
    () => false,
    ({ seq }) => void results.push(seq),
  );
  const hooks: PublishHooks[] = [];
  const publish = (_: Publish, one: PublishHooks) => hooks.push(one) > 1 && one.passed();
  const subscriber = { publish } as unknown as ClientSubscriber;
  for (const seq of range(20_000)) publishes.add({ seq } as Publish, subscriber, () => released.push(seq));
  hooks[0]?.passed();
  for (const one of hooks.slice(1).reverse()) one.confirmed();
  expect([hooks.length, results.length, released.length]).toEqual([20_000, 0, 0]);
  hooks[0]?.confirmed();
  expect([results.join(), released.join()]).toEqual([range(20_000).join(), range(20_000).join()]);
});
