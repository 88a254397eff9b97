// Streamed responses: their throughput beside that of send().
import { buildLink, transfer } from './long-link.mjs';
import { comparePair } from './ratios.mjs';
import { inTurns } from './scene.mjs';

const LINKS = {
  '100 ms, 100 Mbit/s': ['-rate=100e6'],
  '100 ms, 1 Gbit/s': ['-rate=1e9'],
};

/** @returns rows as `compare` makes them. A lost or reordered chunk fails the run. */
export async function measureStreams({ windowMs, scratch, skipped, onProgress }) {
  const rows = [];
  const link = buildLink(scratch, (reason) => skipped.push(`streams: ${reason}`));
  for (const [what, flags] of link ? Object.entries(LINKS) : []) {
    onProgress(`streams: ${what}`);
    const times = await inTurns(['stream', 'send'], 1, (call) => transfer([link, ...flags], call, windowMs));
    rows.push(...comparePair({ what: `stream, ${what}`, unit: 'ms/MB' }, 'send()', times));
  }
  return rows;
}
