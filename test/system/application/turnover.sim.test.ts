/** Nothing fails here: servers, leaves and clients only come, work and go, with default options. */
import { onTestFinished } from 'vitest';
import { seeded } from '../../support/sim/seeded.js';
import { Application, Browser, type Member, type Process, Server, sleep } from './application.js';
import { run } from './simulate.js';
import { DELIVERY_MS, Lossless } from './workloads/lossless.js';

/** How often each process is replaced, at least. */
const GENERATIONS = 3;
/** The longest `leave()`. A gateway first moves its browsers. */
const PROMPT_MS = 3000;
/** The quietest servers have broadcast twice within this time, so one broadcast has taken one hop. */
const ONE_HOP_MS = 200_000;
/** `SEEDS=n` may take any time. */
const NO_TIMEOUT = 0;

/** One replica or one visitor, whose process is replaced again and again. */
interface Slot {
  readonly add: () => Process;
  process: Process;
  replaced: number;
}

/** A member without modules or a gateway. It has nothing to wait for, so it leaves sooner than a server. */
function addWorker(app: Application): Server {
  const worker = new Server(app, 'worker');
  app.servers.push(worker);
  worker.spawn(async () => worker.started(await app.createMember(worker, { logger: worker.logger })));
  return worker;
}

const isServer = (member: Member): member is Server => member instanceof Server;

async function turnOver(app: Application): Promise<void> {
  const traffic = app.workload(Lossless);
  const oneOf = <T>(...choices: T[]) => app.random.sample(choices, 1, () => true)[0] as T;
  // Frequent broadcasts repair the tree and reveal missing ones, so quiet clusters fail in other ways than busy ones.
  const everyMs = oneOf(1000, 5000, 20_000);
  const calls = new Map<Process, Promise<void>>();

  async function start(process: Process): Promise<void> {
    while (!traffic.isReady(process)) await app.sleep(5);
    process.spawn(async () => {
      while (!traffic.retiring.has(process) && !app.isStopping) {
        calls.set(process, traffic.work(process));
        await calls.get(process);
        await sleep(2 * everyMs * Math.random());
      }
    });
  }

  async function stop(process: Process): Promise<void> {
    traffic.retiring.add(process);
    await app.sleep(oneOf(1000, 1000, 1001, 1050));
    await process.run(async () => {
      await calls.get(process);
      for (let left = oneOf(0, 1, 1, 3); left > 0; left--) await traffic.work(process);
      // A quiet run may have no request between two servers.
      const isUnused = app.shortPath.sent === 0 || app.shortPath.received === 0;
      const to = process instanceof Server && isUnused && traffic.peersOf(process).find(isServer);
      if (to) await traffic.ask(process as Server, to);
      app.log(`${process.name} leaves`);
      process.isStopping = true;
      const startMs = process.nowMs;
      await (process instanceof Browser ? process.client.close() : (process as Member).cluster.leave());
      const tookMs = Math.round(process.nowMs - startMs);
      app.log(`${process.name} has left after ${tookMs} ms`);
      if (tookMs > PROMPT_MS) app.fail(`${process.name} took ${tookMs} ms to leave`);
      const warning = process.warnings.find((line) => /may be lost/.test(line));
      if (warning) app.fail(`${process.name} warned: ${warning}`);
    });
    process.kill();
  }

  const slots: Slot[] = [];
  async function fill(length: number, add: () => Process): Promise<void> {
    const added = Array.from({ length }, () => ({ add, process: add(), replaced: 0 }));
    slots.push(...added);
    await Promise.all(added.map(({ process }) => start(process)));
  }
  await fill(oneOf(2, 2, 3, 4), () => app.addServer());
  const servers = [...slots];
  await fill(oneOf(0, 1, 2, 4), () => addWorker(app));
  // Between two servers, the tree is one hop.
  const needsOneHop = slots.length > 2;
  await fill(oneOf(0, 1, 2, 3), () => app.addLeaf());
  await fill(oneOf(0, 1, 2), () => app.addClient());

  while (slots.some(({ replaced }) => replaced < GENERATIONS)) {
    await app.sleep(oneOf(0, 300, 3000, 8000));
    const stays = oneOf(...servers);
    const batch = app.random.sample(slots, oneOf(1, 2, 3, 6), (one) => one !== stays && one.replaced <= GENERATIONS);
    const old = batch.map(({ process }) => process);
    const go = () => Promise.all(old.map(stop));
    const come = () => {
      for (const slot of batch) Object.assign(slot, { process: slot.add(), replaced: slot.replaced + 1 });
      return Promise.all(batch.map(({ process }) => start(process)));
    };
    const [first, second] = oneOf([come, go] as const, [go, come] as const);
    await first();
    await app.sleep(oneOf(0, 300, 4000));
    await second();
  }
  const inOneHop = () => app.servers.reduce((sum, { cluster }) => sum + (cluster.stats().broadcastsInOneHop ?? 0), 0);
  for (let ms = 0; needsOneHop && inOneHop() === 0; ms += 1000) {
    if (ms === ONE_HOP_MS) return app.fail('no broadcast took one hop');
    await app.sleep(1000);
  }
  app.isStopping = true;
  await app.sleep(2 * DELIVERY_MS);
  traffic.verify();
}

seeded(2)(
  'replacing every process several times loses nothing',
  50,
  (seed) => {
    const app = new Application(seed, { workloads: [Lossless] });
    return run(app, () => turnOver(app), onTestFinished);
  },
  NO_TIMEOUT,
);
