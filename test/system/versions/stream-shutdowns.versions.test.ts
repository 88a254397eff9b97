/** Streamed responses during a shutdown, beside members and clients of the release, in virtual time. */
import { expect, onTestFinished, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { collect, numbers, streamWorld } from '../../client/streams-world.js';
import { range } from '../../client/world.js';
import { describeReleases, today } from './versions.js';

const tokens = (count: number) => ({ count, everyMs: 100 });
const whole = (count: number) => [...range(count), 'END'];

await describeReleases('streams during a shutdown', (released) => {
  /** Server 0 is today's, and server 1 is released. */
  async function mixedWorld({ './client': { clientStreams, connect } }: typeof today) {
    const w = await streamWorld(1);
    const transport = w.h.network.transport({ address: 'old' });
    const cluster: Cluster = await released['.'].createCluster({
      transport,
      preset: 'local',
      clock: w.h.clock,
      seed: 9,
    });
    onTestFinished(() => cluster.close());
    await w.wait(cluster.join('m0'));
    const channels = released['./channels'].createChannels(cluster);
    const options = { url: 'wss://balancer/', channels, expose: [numbers], authorize: () => ({ user: 'ada' }) };
    const gateway = await released['./gateway'].createGateway(cluster, options);
    w.servers.push({ ...w.servers[0], cluster, channels, gateway });
    const old = released['./streams'].createStreams(cluster);
    old.handle(numbers, w.countUp);
    await w.h.clock.advance(1000);
    return { ...w, old, browser: () => clientStreams(w.client('ada', 0, {}, connect)) };
  }

  test.each([released, today])('$name clients finish when both versions stop', async (version) => {
    const w = await mixedWorld(version);
    await w.wait(w.old.open(numbers, tokens(70), { id: 'old', user: 'ada' }));
    const readers = [{}, { id: 'new' }, { id: 'old' }].map((how) =>
      collect(w.browser().open(numbers, tokens(70), how)),
    );
    await w.h.clock.advance(500);
    await w.wait(Promise.all(w.servers.map(w.stop)), 10_000);
    expect(readers.map(({ seen }) => seen)).toEqual(Array(3).fill(whole(70)));
  });

  test.each([released, today])('each question of a $name client survives a rollback', async (version) => {
    const w = await mixedWorld(version);
    const streams = w.browser();
    const readers = [];
    for (const at of range(60)) {
      readers.push(collect(streams.open(numbers, tokens(3), { id: `id${at}` })).done);
      if (at === 10) void w.stop(w.servers[0]);
      await w.h.clock.advance(Math.floor(Math.random() * 150));
    }
    expect(await w.wait(Promise.all(readers))).toEqual(Array(60).fill(whole(3)));
    expect([w.runs.length, w.servers[0].cluster.status]).toEqual([60, 'closed']);
  });
});
