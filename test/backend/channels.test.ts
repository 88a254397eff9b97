import { expect, test, vi } from 'vitest';
import { defineMessage } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const count = defineMessage<number>('count');

test('short channel messages skip the stream over the relay', async () => {
  const [a, b] = await Promise.all([world.start(), world.start()]);
  const [sender, receiver] = [createChannels(a), createChannels(b)];
  const subscribed = receiver.subscribe('room');
  await pass(3000);
  const seen: unknown[] = [];
  (await subscribed).on(count, ({ data }) => seen.push(data));
  const send = vi.spyOn(a.shell.framer, 'send');
  for (const number of [1, 2, 3]) {
    await sender.publish('room', count, number);
    // Too short for a repeat in the stream.
    await pass(100);
    expect(seen.at(-1)).toBe(number);
  }
  expect(send.mock.calls.filter(([, packet]) => packet.type === 'direct' && !packet.isBare)).toHaveLength(3);
});
