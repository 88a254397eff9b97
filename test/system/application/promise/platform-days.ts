/** Ordinary days on which an address falls silent, although no server was cut off. Each needs a certain platform. */
import { crash } from '../conditions.js';
import type { Fleet, Replica, Setup } from './fleet.js';
import type { Situation } from './situations.js';
import { STATUS } from './traffic.js';

/** In a smaller cluster, every member finds the address refusing before the restart. */
const WORKERS = 12;

/** Replicas come and go one by one, as under an autoscaler. */
async function scaleOutAndIn(fleet: Fleet): Promise<void> {
  const added: Replica[] = [];
  for (let n = 0; n < 4; n++) {
    added.push(fleet.start());
    await fleet.wait(15_000, 30_000);
  }
  for (const replica of added.reverse()) {
    await fleet.wait(15_000, 30_000);
    await fleet.end(replica, 'leave');
  }
}

/** As a StatefulSet, which deletes a pod before it starts the next. */
async function replaceInTurn(fleet: Fleet): Promise<void> {
  for (const old of fleet.running) {
    await fleet.end(old, 'leave');
    await fleet.wait(2000, 15_000);
    await fleet.whenReady(fleet.start());
    await fleet.wait(30_000, 45_000);
  }
}

export const PLATFORM_DAYS: Record<string, { setup: Partial<Setup>; situation: Situation }> = {
  'the rollback of a crashing pod': {
    setup: { seed: 'dns' },
    async situation(fleet) {
      const pod = fleet.addCrashingPod();
      await fleet.wait(5000, 150_000);
      fleet.deletePod(pod);
    },
  },

  'a scale-in with dual-stack DNS': {
    setup: { seed: 'dns', replicas: 2, addresses: 'dual', caches: 2, address: 'vanishes' },
    situation: scaleOutAndIn,
  },

  'a rolling update behind two DNS caches': {
    setup: { seed: 'dns', replicas: 3, addresses: 'name', caches: 2, address: 'vanishes' },
    situation: (fleet) => replaceInTurn(fleet).then(() => replaceInTurn(fleet)),
  },

  'the quick restart of a worker': {
    setup: { seed: 'dns' },
    async situation(fleet) {
      const workers = await Promise.all(Array.from({ length: WORKERS }, () => fleet.startWorker()));
      for (const worker of workers) {
        await fleet.wait(2000, 5000);
        crash(fleet.app, worker);
        await fleet.wait(0, 500);
        await fleet.startWorker(worker.ip);
      }
    },
  },

  'a script on the relay that exits': {
    setup: { seed: 'relay' },
    async situation(fleet) {
      const script = await fleet.startWorker(undefined, async (cluster) => {
        const servers = cluster.members().filter(({ id, via }) => id !== cluster.id && !via);
        await cluster.request(fleet.oneOf(...servers).id, STATUS, null);
      });
      script.kill();
      fleet.vanishedWorkers++;
    },
  },

  'a worker that vanishes': {
    setup: { seed: 'dns' },
    async situation(fleet) {
      const worker = await fleet.startWorker();
      await fleet.wait(1000, 10_000);
      crash(fleet.app, worker, 'powerOff');
      fleet.vanishedWorkers++;
      await fleet.wait(10_000, 60_000);
      // Its end becomes known when its address is used again.
      await fleet.startWorker(worker.ip);
    },
  },
};
