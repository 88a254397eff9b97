// Streamed responses: their throughput beside that of send().
import { buildLink, transfer } from './long-link.mjs';
import { median } from './statistics.mjs';

const LINKS = {
  'no delay': ['-delay=0s', '-rate=100e9'],
  '100 ms, 100 Mbit/s': ['-rate=100e6'],
  '100 ms, 1 Gbit/s': ['-rate=1e9'],
};

/** @returns rows of `{ what, unit, ours, theirs, peer }`. A lost or reordered chunk fails the run. */
export async function measureStreams({ windowMs, turns, scratch, skipped, onProgress }) {
  const rows = [];
  const link = buildLink(scratch, (reason) => skipped.push(`streams: ${reason}`));
  for (const [what, flags] of link ? Object.entries(LINKS) : []) {
    const rates = { stream: [], send: [] };
    onProgress(`streams: ${what}`);
    for (let turn = 0; turn < turns; turn++)
      for (const [call, list] of Object.entries(rates)) list.push(await transfer([link, ...flags], call, windowMs));
    rows.push({ what, unit: 'kB/s', ours: median(rates.stream), theirs: median(rates.send), peer: 'send()' });
  }
  return rows;
}
