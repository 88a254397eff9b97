/** What must not miss the short path's journal: `leave()`, limits, counters, and a clock that jumps. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import { recorder } from '../../support/cluster-harness.js';
import { Application, Server, sleep } from './application.js';
import { run } from './simulate.js';

const note = defineMessage<string>('note');
const wait = defineRequest<number, number>('wait');

interface Scene {
  readonly from: Server;
  readonly to: Server;
  readonly cluster: Cluster;
  /** The messages that `to` has received. */
  readonly got: string[];
}

/**
 * Runs a program in one of two members, whose streams are established. They have no modules, whose inputs would end a
 * loan. @returns its result, and how many items it has sent on the short path.
 */
async function play<T>(program: (scene: Scene) => Promise<T>, options?: Partial<ClusterOptions>) {
  const app = new Application(1, { workloads: [] });
  const [from, to] = [0, 1].map(() => new Server(app, 'server')) as [Server, Server];
  const got: string[] = [];
  let outcome: { result: T; short: number } | undefined;
  const scenario = async () => {
    for (const server of [from, to]) {
      app.servers.push(server);
      await server.run(async () => server.started(await app.createMember(server, { logger: recorder(), ...options })));
    }
    await to.run(() => {
      to.cluster.on(note, ({ data }) => void got.push(data));
      to.cluster.handle(wait, ({ data }) => sleep(data).then(() => data));
    });
    await app.sleep(5000);
    await from.run(async () => {
      const { cluster } = from;
      await cluster.request(to.cluster.id, wait, 1);
      await sleep(300);
      const sent = () => cluster.shell.server?.shortPath?.sent ?? 0;
      const before = sent();
      const result = await program({ from, to, cluster, got });
      outcome = { result, short: sent() - before };
    });
  };
  await run(app, scenario, onTestFinished);
  return outcome;
}

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code }) => code,
  );

test('leave() waits for a message sent while it runs', async () => {
  const outcome = await play(async ({ to, cluster, got }) => {
    cluster.closed.addEventListener('abort', () => void cluster.send(to.cluster.id, note, 'bye'));
    await cluster.leave();
    return [[...got], cluster.stats().messagesPossiblyLost];
  });
  expect(outcome).toEqual({ result: [['bye'], 0], short: 1 });
});

test('requests of a loan count against pendingRequestsMax', async () => {
  const outcome = await play(
    async ({ to, cluster }) => {
      const calls: Promise<string>[] = [];
      for (let n = 0; n < 3; n++, await sleep(3)) calls.push(codeOf(cluster.request(to.cluster.id, wait, 50)));
      return [...(await Promise.all(calls)), await codeOf(cluster.request(to.cluster.id, wait, 1))];
    },
    { limits: { pendingRequestsMax: 2 } },
  );
  expect(outcome).toEqual({ result: ['ok', 'ok', 'ERR_OVERLOADED', 'ok'], short: 3 });
});

test('a loan accepts no more than the credit', async () => {
  const outcome = await play(
    async ({ to, cluster }) => {
      to.work(500);
      let accepted = 0;
      for (let n = 0; n < 30; n++, await sleep(3))
        void cluster.send(to.cluster.id, note, 'x'.repeat(100)).then(() => accepted++);
      return accepted;
    },
    { limits: { sendQueueBytesMax: 16_384 } },
  );
  // A quarter of the queue holds 11 of them, and the general path lets the last item exceed it.
  expect(outcome).toEqual({ result: 12, short: 11 });
});

test('stats() counts the items of a loan', async () => {
  const outcome = await play(async ({ to, cluster }) => {
    const response = cluster.request(to.cluster.id, wait, 50);
    const { requestsSent, requestsPending } = cluster.stats();
    return [requestsSent, requestsPending, await response];
  });
  expect(outcome).toEqual({ result: [2, 1, 50], short: 1 });
});

test.each([3_600_000, -3_600_000])('setting the wall clock by %i ms moves no deadline', async (skewMs) => {
  const outcome = await play(async ({ from, to, cluster }) => {
    const startMs = from.nowMs;
    const late = codeOf(cluster.request(to.cluster.id, wait, 5000, { timeoutMs: 2000 })).then((code) => {
      return [code, Math.round((from.nowMs - startMs) / 10)];
    });
    from.skewMs = skewMs;
    const codes = new Set<string>();
    for (let n = 0; n < 20; n++) codes.add(await codeOf(cluster.request(to.cluster.id, wait, 100)));
    return [await late, [...codes]];
  });
  // The short path stays in use while the member's time follows the wall clock.
  expect(outcome).toEqual({ result: [['ERR_TIMEOUT', 200], ['ok']], short: 19 });
});

test('a request of a loan times out after a sleep', async () => {
  const outcome = await play(async ({ from, to, cluster }) => {
    const late = codeOf(cluster.request(to.cluster.id, wait, 60_000, { timeoutMs: 2000 }));
    from.work(3000);
    // Timers are due, so this one takes the general path.
    const next = codeOf(cluster.request(to.cluster.id, wait, 1));
    return [await late, await next, cluster.stats().requestsPending];
  });
  expect(outcome).toEqual({ result: ['ERR_TIMEOUT', 'ok', 0], short: 1 });
});
