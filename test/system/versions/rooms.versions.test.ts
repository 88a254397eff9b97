/** Pages of the previous release in a room that may sleep. */
import { expect, test } from 'vitest';
import { chat, roomWorld, SLEEP_MS } from '../../cloudflare/world.js';
import { describeReleases } from './versions.js';

await describeReleases('a room on Cloudflare', (released) => {
  test('stays awake for a released client, and serves it', async () => {
    const w = roomWorld(undefined, released['./client'].connect);
    const old = await w.tab('ada');
    await w.clock.advance(4 * SLEEP_MS);
    expect([w.object.isAsleep, w.seen.wakes]).toEqual([false, 1]);
    await w.use(({ channels, store }) =>
      Promise.all([channels.publish('room', chat, 1), store.map('state').set('a', 2)]),
    );
    await w.clock.advance(500);
    expect([old.got, old.state.get('a'), old.events, old.route.connections]).toEqual([[1], 2, [], 1]);
    await w.wait(old.client.close());
    await w.sleep();
  });
});
