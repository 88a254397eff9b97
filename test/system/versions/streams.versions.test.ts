/** Direct messages and requests between today's members and released ones, with and without streams. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { BEFORE_0_2, bothWays, describeReleases, SINCE_0_2, today, type Version } from './versions.js';

const note = defineMessage<string>(129);
const echo = defineRequest<number, number>(130);

async function start(version: Version, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

function together(...all: Cluster[]): Promise<void> {
  const knows = (one: Cluster) => all.every(({ id }) => one.member(id)?.state === 'alive');
  return untilEvent(all, 'all know all', () => all.every(knows));
}

await describeReleases(
  'streams',
  (released) => {
    test('are not opened to a released member', async () => {
      const old = await start(released);
      const current = await start(today, { join: [old.address] });
      await together(old, current);
      const received = new Promise((resolve) => old.on(note, ({ data }) => resolve(data)));
      old.handle(echo, ({ data }) => data);
      await current.send(old.id, note, 'hello');
      expect([await received, await current.request(old.id, echo, 1)]).toEqual(['hello', 1]);
      expect(current.stats().streams).toBe(0);
      expect(old.stats().packetsMalformed ?? 0).toBe(0);
    });

    test('connect members that met through a released one', async () => {
      const old = await start(released);
      const a = await start(today, { join: [old.address], tags: ['api'] });
      const b = await start(today, { join: [old.address] });
      await together(old, a, b);
      a.handle(echo, ({ data }) => data);
      expect(await b.request(a.id, echo, 1)).toBe(1);
      expect(b.stats().streams).toBe(1);
      expect(b.member(a.id)?.tags).toEqual(['api']);
    });

    test('fail a released caller at once when overloaded', async () => {
      const current = await start(today, { limits: { incomingRequestsMax: 1 } });
      const old = await start(released);
      await old.join([current.address]);
      await together(old, current);
      current.handle(echo, () => new Promise(() => {}));
      old.request(current.id, echo, 1).catch(() => {});
      await expect(old.request(current.id, echo, 2)).rejects.toMatchObject({ code: 'ERR_HANDLER' });
    });
  },
  BEFORE_0_2,
);

await describeReleases(
  'streams in both versions',
  (released) => {
    test.each(bothWays(released))(
      'carry large and small messages in order from $name',
      async (ofSender, ofReceiver) => {
        const sender = await start(ofSender);
        const receiver = await start(ofReceiver, { join: [sender.address] });
        await together(sender, receiver);
        const lengths: number[] = [];
        receiver.on(ofReceiver['.'].defineMessage<string>('note'), ({ data }) => void lengths.push(data.length));
        receiver.handle(ofReceiver['.'].defineRequest('find'), () => {
          throw new ofReceiver['.'].RequestError('NOT_FOUND');
        });
        const sent = Array.from({ length: 300 }, (_, i) => (i % 20 ? i : 300_000 + i));
        const named = ofSender['.'].defineMessage<string>('note');
        for (const length of sent) await sender.send(receiver.id, named, 'x'.repeat(length));
        await expect.poll(() => lengths, { timeout: 10_000 }).toEqual(sent);
        const request = sender.request(receiver.id, ofSender['.'].defineRequest('find'), null);
        await expect(request).rejects.toMatchObject({ code: 'NOT_FOUND' });
        expect([sender, receiver].map((one) => one.stats().streams)).toEqual([1, 1]);
      },
    );
  },
  SINCE_0_2,
);
