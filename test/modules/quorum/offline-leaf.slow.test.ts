/** What a leaf says about the voters while it cannot reach them. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { recorder } from '../../support/cluster-harness.js';
import { deployment } from './deployment.js';

const url = 'ws://gateway/';
const expose = [{ locks: 'locks' }];

/** A leaf with locks, and all that it says. */
async function tab({ harness, common }: ReturnType<typeof deployment>, gateways: Map<string, Gateway>, voters: object) {
  const logger = recorder();
  const leaf = await harness.leaf(gateways, { logger });
  const locks = await createLocks(leaf, { voters: voters as string[], ...common });
  const said = () => [...logger.lines.filter((line) => /^(warn|error)/.test(line)), ...leaf.health().reasons];
  return { leaf, locks, ofVoters: () => said().filter((line) => /voter|quorum|recover/.test(line)) };
}

test('an offline leaf does not blame the voters', async () => {
  const world = deployment();
  const { harness, start, voters } = world;
  const { cluster } = await start();
  const gateway = await createGateway(cluster, { authorize: () => true, url, expose });
  const gateways = new Map([[url, gateway]]);
  const { leaf, locks, ofVoters } = await tab(world, gateways, voters);
  await harness.within(leaf.join(), 5000);
  await harness.within(locks.acquire('a'), 5000);
  gateways.clear();
  await harness.within(gateway.close(), 30_000);
  await harness.clock.advance(30_000);
  expect(ofVoters()).toEqual([]);
  await expect(harness.within(locks.acquire('b', { timeoutMs: 2000 }), 20_000)).rejects.toThrow(
    /this leaf is not connected$/,
  );

  gateways.set(url, await createGateway(cluster, { authorize: () => true, url, expose }));
  await harness.until(() => leaf.status === 'connected', 60_000);
  await harness.within(locks.acquire('b'), 10_000);
  expect(ofVoters()).toEqual([]);
});

test.each([[{ tag: 'api', expect: 1 }], [['pod0']]])('a leaf that starts offline is quiet about %j', async (voters) => {
  const world = deployment();
  const gateways = new Map([[url, undefined as unknown as Gateway]]);
  const { leaf, ofVoters } = await tab(world, gateways, voters);
  leaf.join().catch(() => {});
  await world.harness.clock.advance(30_000);
  expect(ofVoters()).toEqual([]);
});

test('a connected leaf reports silent voters without advising recovery', async () => {
  const world = deployment();
  const { harness, start, member, voters } = world;
  const [voter, edge] = [await start(), await member({ tags: [] }, false)];
  const gateways = new Map([[url, await createGateway(edge.cluster, { authorize: () => true, url, expose })]]);
  const { leaf, locks, ofVoters } = await tab(world, gateways, voters);
  await harness.within(leaf.join(), 5000);
  await harness.within(locks.acquire('a'), 5000);
  await voter.stop('close');
  await harness.clock.advance(30_000);
  expect(ofVoters()).toEqual([expect.stringMatching(/no majority of the voters has responded to this leaf[^.]*$/)]);
});
