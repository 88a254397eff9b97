/** Streams during faults. The workload checks each chunk, and `simulate` the recovery. */
import { expect } from 'vitest';
import { seeded } from '../../support/sim/seeded.js';
import type { Application, Browser, Server } from './application.js';
import { crash, jitter, join, leave } from './conditions.js';
import { randomPlan } from './plans.js';
import { simulate } from './simulate.js';
import { Broadcasts } from './workloads/broadcasts.js';
import { ChannelTraffic } from './workloads/channels.js';
import { Messages } from './workloads/messages.js';
import { Stores } from './workloads/stores.js';
import { Streams } from './workloads/streams.js';

/** Without a timeout, because `SEEDS=n` may take any time. */
const each = (name: string, run: (seed: number) => Promise<void>) => seeded()(name, 1, run, 0);

/** @returns the readers that got an error. */
async function scenario(
  seed: number,
  faults: (app: Application, streams: Streams) => Promise<unknown>,
  ticketMs?: number,
) {
  const prepare = (app: Application) => Object.assign(app.workload(Streams), { ticketMs });
  const app = await simulate(seed, (app) => faults(app, app.workload(Streams)), { workloads: [Streams], prepare });
  return app.workload(Streams).cutShort;
}

each('streams recover from random faults', async (seed) => {
  const prepare = (app: Application) => Object.assign(app.workload(Streams), { ticketMs: 60_000 });
  const faults = (app: Application) => randomPlan(app).then(() => app.workload(Streams).ended());
  await simulate(seed, faults, { workloads: [Messages, Broadcasts, ChannelTraffic, Stores, Streams], prepare });
});

each('renewals and rolling updates spare streams that run elsewhere', async (seed) => {
  const update = async (app: Application, { cutShort }: Streams) => {
    await app.sleep(15_000);
    for (const old of [...app.servers]) {
      await join(app);
      await leave(app, old);
      await app.sleep(1000);
      // A leaf cannot go on reading a stream without an id at another gateway.
      const others = cutShort
        .splice(0)
        .filter(({ reader, run }) => run?.server.isActive && !app.leaves.includes(reader as Server));
      expect(others.map(({ reader, run }) => `${reader.name} ${run?.key}`)).toEqual([]);
    }
  };
  await scenario(seed, update, 20_000);
});

each('kept streams survive the crash of a gateway', async (seed) => {
  const faults = async (app: Application) => {
    await app.sleep(10_000 + app.random.below(10_000));
    crash(app, app.pick(app.servers), seed % 2 ? 'kill' : 'powerOff');
    await join(app, 300);
    await app.workload(Streams).ended();
  };
  await scenario(seed, faults, 20_000);
});

each('a change of user ends the readers of a page', async (seed) => {
  const faults = async (app: Application, streams: Streams) => {
    for (let step = 0; step < 10; step++) {
      await streams.changeUser(app.pick(app.browsers), `user${step}`);
      await app.sleep(app.random.below(2) ? 5 : 3000);
    }
  };
  expect(new Set((await scenario(seed, faults)).map(({ code }) => code))).toEqual(new Set(['ERR_REFUSED']));
});

each('downloads are complete despite jitter and renewals', async (seed) => {
  const faults = async (app: Application, streams: Streams) => {
    const readers = [app.servers[0] as Server, app.browsers[0] as Browser];
    const untilMs = app.nowMs + 20_000;
    const download = (reader: Server | Browser) =>
      reader.run(async () => {
        while (reader.nowMs < untilMs)
          await streams.read(reader, { count: 40, bytes: reader === readers[0] ? 50_000 : 15_000 }, false);
      });
    await Promise.all(readers.flatMap((reader) => [jitter(app, reader, 25_000), download(reader)]));
  };
  await scenario(seed, faults, 15_000);
});
