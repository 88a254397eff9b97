import { expect, test } from 'vitest';
import { defineMessage } from '../../../src/index.js';
import { pair, recorder } from '../../support/cluster-harness.js';

const chat = defineMessage<string>(129);

test('a member and its leaf emit gap between the broadcasts around it', async () => {
  const logger = recorder();
  const [h, a, b] = await pair(
    { limits: { broadcastCacheBytesMax: 1, broadcastQueueBytesMax: 1_000_000 } },
    { logger },
  );
  const leaf = await h.leafAt(b);
  const seen = [b, leaf].map((member) => {
    const events: string[] = [];
    member.on(chat, ({ data }) => void events.push(data));
    member.on('gap', ({ member: sender }) => void events.push(`gap ${sender?.id}`));
    return events;
  });
  const say = async (text: string, forMs: number) => {
    await a.broadcast(chat, text);
    await h.clock.advance(forMs);
  };
  await say('before', 6000);
  // Connections discard their frames for longer than the sender keeps its queue.
  const { transport } = a.shell.framer;
  const { send } = transport;
  transport.send = async (to, frame, options) => (options.reliable ? undefined : send(to, frame, options));
  await say('lost', 45_000);
  transport.send = send;
  await h.clock.advance(5000);
  await say('after', 10_000);
  expect(seen).toEqual(Array(2).fill(['before', `gap ${a.id}`, 'after']));
  expect([b, leaf].map((member) => member.stats().broadcastGaps)).toEqual([1, 1]);
  expect(logger.lines.join()).toContain('broadcastGaps');
});
