/** A crash makes every browser reload a snapshot that takes the gateway's CPU time. */
import { expect } from 'vitest';
import { seeded } from '../../support/sim/seeded.js';
import { type Application, type Browser, type Server, sleep, type Workload } from './application.js';
import { crash } from './conditions.js';
import { simulate } from './simulate.js';

const each = seeded();
const BROWSERS = 30;
const CHANNELS = 8;
const WORK_MS = 15;

for (const [when, waitMs] of Object.entries({ 'at once': 0, 'after a query': 5 })) {
  each(`snapshots that work ${when} leave the gateway responsive`, 3, async (seed) => {
    let [loaded, inTurn, inTurnMax] = [0, 0, 0];
    let app: Application;
    const work = () => {
      inTurnMax = Math.max(inTurnMax, ++inTurn);
      setImmediate(() => {
        inTurn = 0;
      });
      app.world.time.current?.work(WORK_MS);
      return 'board';
    };
    class Pages implements Workload {
      async client({ client }: Browser) {
        for (let n = 0; n < CHANNELS; n++) (await client.subscribe(`board:${n}`)).on('snapshot', () => loaded++);
      }
    }
    const faults = async () => {
      const [, ...others] = app.servers as [Server, Server, Server];
      // All browsers are at the first server.
      for (const server of others) server.gateway = undefined;
      for (let n = 0; n < BROWSERS; n++) app.addClient();
      while (loaded < BROWSERS * CHANNELS) await app.sleep(250);
      await app.sleep(4000);
      inTurnMax = 0;
      await crash(app, others[0]);
      while (loaded < 2 * BROWSERS * CHANNELS) await app.sleep(250);
      expect(inTurnMax * WORK_MS).toBeLessThan(waitMs ? 600 : 100);
    };
    const prepare = (given: Application) => {
      app = given;
    };
    const gateway = { snapshot: () => (waitMs ? sleep(waitMs).then(work) : work()) };
    await simulate(seed, faults, { clients: 0, leaves: 0, workloads: [Pages], gateway, prepare });
  });
}
