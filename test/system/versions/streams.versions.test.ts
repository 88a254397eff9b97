/** Direct messages and requests between today's members and released ones. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineRequest } from '../../../src/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { bothWays, describeReleases, type Version } from './versions.js';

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

await describeReleases('streams in both versions', (released) => {
  test.each(bothWays(released))('carry large and small messages in order from $name', async (ofSender, ofReceiver) => {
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
  });

  test.each(bothWays(released))('an overloaded $name member fails its caller at once', async (own, other) => {
    const busy = await start(own, { limits: { incomingRequestsMax: 1 } });
    const caller = await start(other, { join: [busy.address] });
    await together(caller, busy);
    busy.handle(echo, () => new Promise(() => {}));
    caller.request(busy.id, echo, 1).catch(() => {});
    await expect(caller.request(busy.id, echo, 2)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  });
});
