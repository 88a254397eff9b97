/** Channels over real sockets, in a cluster that includes a member of the release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import type { ChannelMessage, Position } from '../../../src/subscriptions/port.js';
import { untilEvent } from '../../support/contract/until.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

async function start(version: Version): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('channels in both versions', (released) => {
  async function pair(first: Version, second: Version) {
    const [a, b] = [await start(first), await start(second)];
    await b.join(a.address);
    await untilEvent([a, b], 'both see both', () => a.members().length === 2 && b.members().length === 2);
    return [first['./channels'].createChannels(a), second['./channels'].createChannels(b), a] as const;
  }

  test.each(bothWays(released))('deliver in order from a $name server that leaves', async (ofSender, ofReceiver) => {
    const [sender, receiver, cluster] = await pair(ofSender, ofReceiver);
    const room = await receiver.subscribe('room');
    const seen: unknown[] = [];
    room.on(ofReceiver['.'].defineMessage<string>('text'), ({ data }) => seen.push(data.length));
    room.on('gap', () => seen.push('gap'));
    const text = ofSender['.'].defineMessage<string>('text');
    const lengths = Array.from({ length: 500 }, (_, i) => (i % 100 ? i : 300_000));
    for (const length of lengths) await sender.publish('room', text, 'x'.repeat(length));
    await cluster.leave();
    await vi.waitFor(() => expect(seen).toEqual(lengths), 10_000);
  });

  test('a released server resumes from the position of a join', async () => {
    const [here, there] = await pair(today, released);
    const seen: unknown[] = [];
    const ignore = () => {};
    const subscriber = {
      ...{ channel: 'room', sender: 'ada', user: 'ada', reads: true, watches: false },
      ...{ presence: ignore, ended: ignore, gap: () => seen.push('gap') },
      message: ({ type }: ChannelMessage) => seen.push(type),
    };
    await here.subscribe('room');
    await here.publish('room', today['.'].defineMessage<number>('before'), 1);
    const position = await new Promise<Position>((ready) =>
      here.port?.attach({ ...subscriber, message: ignore, ready }),
    );
    await there.publish('room', released['.'].defineMessage<number>('after'), 2);
    await new Promise((ready) => there.port?.attach({ ...subscriber, ready }, { position }));
    expect(seen).toEqual(['after']);
  });

  test.each(bothWays(released))('a $name server sees presence and revokes a user', async (first, second) => {
    const [here, there] = await pair(first, second);
    const room = await here.subscribe('room');
    const ada = await there.subscribe('room', { user: 'ada', presence: 'idle' });
    const users = () => [...room.users()];
    await expect.poll(users, { timeout: 5000 }).toEqual([['ada', ['idle']]]);
    ada.setPresence('typing');
    await expect.poll(users, { timeout: 5000 }).toEqual([['ada', ['typing']]]);
    const closed = new Promise((resolve) => ada.on('closed', resolve));
    await here.revoke('ada', 'room');
    await closed;
    await expect.poll(users, { timeout: 5000 }).toEqual([]);
  });
});
