// @ts-check
// Browsers that follow a table through `load`, beside a Socket.IO server that queries and emits all rows.
import { setTimeout as sleep } from 'node:timers/promises';
import { number } from './page-format.mjs';
import { comparePair } from './ratios.mjs';
import { cpuMeter, inScenes, inTurns } from './scene.mjs';

/** Lets a turn's work end, and is longer than the pause between two loads. */
const SETTLE_MS = 700;

/** @typedef {{ call(name: string): Promise<number> }} Program */

/**
 * @param {{ sizes: number[], tabs: number, turns: number, onProgress(text: string): void }} options
 * @returns rows as `compare` makes them. A tab with the wrong rows fails the run.
 */
export async function measureOwnTables({ sizes, tabs, turns, onProgress }) {
  const results = [];
  for (const rows of sizes) {
    onProgress(`own tables: ${rows} rows`);
    /** @param {string} kind @param {{ start(file: string, options: object): Promise<Program> }} scene */
    const setUp = async (kind, { start }) => {
      const server = await start('own-tables.mjs', { kind, rows, isServer: true });
      const browsers = await start('own-tables.mjs', { kind, rows, tabs });
      await sleep(SETTLE_MS);
      return () => takeTurn(server, browsers);
    };
    /** @type {Awaited<ReturnType<typeof takeTurn>>[][]} */
    const costs = await inScenes(['isogossip', 'socket.io'], setUp, (/** @type {unknown[]} */ systems) =>
      inTurns(systems, 1 + turns, (/** @type {() => unknown} */ run) => run()),
    );
    for (const [at, { what }] of (costs[0]?.[0] ?? []).entries()) {
      // The first turn is the warm-up.
      const values = costs.map((all) => all.slice(1).map((turn) => Number(turn[at]?.ms)));
      results.push(...comparePair({ what: `${what}, ${number(rows)} rows`, unit: 'ms' }, 'Socket.IO', values));
    }
  }
  return results;
}

/** @param {Program} server @param {Program} browsers */
async function takeTurn(server, browsers) {
  /** @param {string} command */
  const measure = async (command) => {
    const usedUs = cpuMeter([server]);
    const result = await browsers.call(command);
    await sleep(SETTLE_MS);
    return { result, cpuMs: usedUs() / 1000 };
  };
  const write = await measure('write');
  const reconnect = await measure('reconnect');
  return [
    { what: 'an edit until all tabs have it', ms: write.result },
    { what: "an edit, the server's CPU", ms: write.cpuMs },
    { what: "a tab's reconnect, the server's CPU", ms: reconnect.cpuMs / reconnect.result },
  ];
}
