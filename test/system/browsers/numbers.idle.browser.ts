/**
 * Numbered messages to and from pages in three browsers, under CPU load, while their gateways are killed, silenced or
 * slowed. Each message must arrive once, be rejected at its sender, or fall in a gap that `resumed` reported.
 * `NUMBERS=10000` makes a longer run.
 */
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { createCluster, defineMessage } from '../../../src/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { endAll, Program } from '../../support/io/program.js';
import { openWay } from './life.js';
import type { Shown } from './numbers-page.js';
import { openPageSite } from './site.js';
import { type Visitor, visits } from './visitors.js';

/** Messages in each direction between each page and the member. */
const COUNT = Number(process.env.NUMBERS ?? 1000);
/** The send interval, which leaves time for one fault of each kind. */
const EVERY_MS = Math.max(10, 24_000 / COUNT);
/** The fault interval. A page has caught up after 6 s at a gateway, so the next gap is a separate one. */
const CUT_EVERY_MS = 8000;
/** How long a gateway is silent or slow. */
const CUT_MS = 2500;
/** The one-way delay of a slow gateway. */
const SLOW_MS = 500;
/** On an overloaded machine, a message that is lost in flight may have been sent this long before its gap. */
const ON_ITS_WAY_MS = 3000;
/** A generous timeout, for a busy machine. */
const SEE_MS = 60_000;

/** The gateway faults, applied in turn. */
const CUTS = ['killed', 'silent', 'slow'] as const;

const NUMBER = defineMessage<number>(129);
const PROGRAM = fileURLToPath(new URL('numbers-gateway.mjs', import.meta.url));
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const cleanups: (() => unknown)[] = [endAll];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** A restartable gateway, behind a proxy that the pages use. */
async function openGateway(seed: string) {
  let running: Program;
  let id = '';
  const start = async () => {
    running = new Program(process.execPath, [PROGRAM, seed]);
    const at = await running.prints(/^gateway .*$/m);
    id = at.split(' ')[1] as string;
    return at.split(' ')[3] as string;
  };
  const way = await openWay(await start());
  cleanups.push(way.close);
  /** Each injects a fault and then ends it. */
  const cuts: Record<(typeof CUTS)[number], () => Promise<void>> = {
    async killed() {
      running.kill();
      await running.ended;
      way.lead(await start());
    },
    async silent() {
      way.silence(true);
      await pause(CUT_MS);
      way.cut();
      way.silence(false);
    },
    async slow() {
      way.slow(SLOW_MS);
      await pause(CUT_MS);
      way.slow(0);
    },
  };
  return { way, cuts, id: () => id };
}

interface Page {
  name: string;
  visitor: Visitor;
  id: string;
  /** How often the member has received each of its numbers. */
  heard: number[];
  /** The numbers that the member failed to send to it. */
  refused: Set<number>;
}

test('each message arrives once, is rejected, or is in a gap', {
  timeout: 120_000 + COUNT * EVERY_MS * 5,
}, async () => {
  const member = await createCluster({ transport: socketTransport({ bind: '127.0.0.1:0' }) });
  cleanups.push(() => member.close());
  const gateways = await Promise.all([0, 1, 2].map(() => openGateway(member.address)));
  const site = await openPageSite(new URL('numbers-page.ts', import.meta.url), '<button id="begin">Begin</button>');
  cleanups.push(site.close);

  const pages: Page[] = [];
  member.on(NUMBER, ({ data, from }) => {
    const heard = pages.find(({ id }) => id === from.id)?.heard;
    if (heard) heard[data] = (heard[data] ?? 0) + 1;
  });
  const query = new URLSearchParams({ count: `${COUNT}`, everyMs: `${EVERY_MS}`, to: member.id });
  for (const { way } of gateways) query.append('gateway', way.url);
  const read = async ({ visitor }: { visitor: Visitor }): Promise<Shown> => JSON.parse(await visitor.read('status'));
  await Promise.all(
    Object.entries(visits).map(async ([name, visit]) => {
      const visitor = await visit(`${site.url}?${query}`);
      cleanups.push(() => visitor.close());
      await expect.poll(() => visitor.read('status'), { timeout: SEE_MS }).toMatch(/^{/);
      const { id } = await read({ visitor });
      pages.push({ name, visitor, id, heard: [], refused: new Set() });
    }),
  );
  await expect.poll(() => pages.every(({ id }) => member.member(id)), { timeout: SEE_MS }).toBe(true);
  for (const { visitor } of pages) await visitor.press('Begin');

  new Program(process.execPath, ['-e', 'for (;;);']);
  const startedMs = performance.now();
  let said = 0;
  const cutting = (async () => {
    for (let i = 0; said < COUNT; i++) {
      const at = gateways.map(({ id }) => pages.filter((page) => member.member(page.id)?.via === id()).length);
      const gateway = gateways[at.indexOf(Math.max(...at))] as (typeof gateways)[number];
      await Promise.all([gateway.cuts[CUTS[i % CUTS.length] as (typeof CUTS)[number]](), pause(CUT_EVERY_MS)]);
    }
  })();
  const saidAtMs: number[] = [];
  for (; said < COUNT; said++) {
    await pause(startedMs + said * EVERY_MS - performance.now());
    saidAtMs.push(Date.now());
    const number = said;
    const toAll = number % 2 === 0 ? member.broadcast(NUMBER, number) : undefined;
    for (const { id, refused } of pages) {
      (toAll ?? member.send(id, NUMBER, number)).catch(() => refused.add(number));
    }
  }
  await cutting;

  for (const page of pages) {
    const { name } = page;
    await expect.poll(async () => (await read(page)).open, { timeout: SEE_MS, message: name }).toBe(0);
    /** The messages that break the rule, in both directions. */
    const wrong = async () => {
      const { refused, gaps, twice, unheard } = await read(page);
      const ownRefused = new Set(Object.values(refused).flat());
      const own = Array.from({ length: COUNT }, (_, number) => number).filter(
        (number) => page.heard[number] !== 1 && !(page.heard[number] === undefined && ownRefused.has(number)),
      );
      const isTold = (ms: number) => gaps.some(([fromMs, toMs]) => ms >= fromMs - ON_ITS_WAY_MS && ms <= toMs);
      const lost = unheard
        .map((number) => ({ number, ms: saidAtMs[number] as number }))
        .filter(({ number, ms }) => !page.refused.has(number) && !isTold(ms))
        .map(({ number, ms }) => `${number}, so many ms after gaps ended: ${gaps.map(([, toMs]) => ms - toMs)}`);
      return { own, twice, lost };
    };
    await expect.poll(wrong, { timeout: SEE_MS, message: name }).toEqual({ own: [], twice: [], lost: [] });
    const { refused, unheard, times } = await read(page);
    const own = Object.entries(refused).map(([code, numbers]) => `${numbers.length} with ${code}`);
    const inGaps = unheard.filter((number) => !page.refused.has(number)).length;
    console.log(
      `${name}: away ${times} times; of what it said refused ${own.join(', ') || 'none'}; of what was said to it`,
      `refused ${unheard.length - inGaps}, in gaps ${inGaps}`,
    );
  }
  console.log(`${COUNT} each way in ${((performance.now() - startedMs) / 1000).toFixed(0)} s`);
});
