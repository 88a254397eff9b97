/** Channels over real sockets, in a cluster that includes a member of each release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { describeReleases, today, type Version } from './versions.js';

async function start(version: Version): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('channels', (released) => {
  test('a released member gets nothing and delays nothing', async () => {
    const [old, a, b] = [await start(released), await start(today), await start(today)];
    const members = [old, a, b];
    await Promise.all([a.join(old.address), b.join(old.address)]);
    await untilEvent(members, 'all see all', () => members.every((one) => one.members().length === 3));
    const calls = [vi.spyOn(a, 'send'), vi.spyOn(a, 'request')];
    const [sender, receiver] = [createChannels(a), createChannels(b)];
    const count = defineMessage<number>('count');
    const room = await receiver.subscribe('room');
    const seen: unknown[] = [];
    room.on(count, ({ data }) => seen.push(data));
    room.on('gap', () => seen.push('gap'));
    const numbers = Array.from({ length: 2000 }, (_, i) => i);
    for (const i of numbers) await sender.publish('room', count, i);
    await sender.revoke('ada', 'room');
    await a.leave();
    await untilEvent([b], 'the sender has left', () => b.member(a.id)?.state === 'leaving');
    await vi.waitFor(() => expect(seen).toEqual(numbers));
    expect(new Set(calls.flatMap(({ mock }) => mock.calls.map(([to]) => to)))).toEqual(new Set([b.id]));
  });
});
