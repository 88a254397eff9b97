// Streamed responses: their throughput beside that of send(), and the latency of many token streams at one gateway.
import { buildLink, transfer } from './long-link.mjs';
import { cpuMeter, inScene } from './scene.mjs';
import { median } from './statistics.mjs';

const LINKS = {
  'no delay': ['-delay=0s', '-rate=100e9'],
  '100 ms, 100 Mbit/s': ['-rate=100e6'],
  '100 ms, 1 Gbit/s': ['-rate=1e9'],
};
const PER_SECOND = 30;

/** @returns rows of `{ what, unit, ours, theirs, peer }`. A lost or reordered chunk fails the run. */
export async function measureStreams({ windowMs, turns, readers, scratch, skipped, onProgress }) {
  const rows = [];
  const link = buildLink(scratch, (reason) => skipped.push(`streams: ${reason}`));
  for (const [what, flags] of link ? Object.entries(LINKS) : []) {
    const rates = { stream: [], send: [] };
    onProgress(`streams: ${what}`);
    for (let turn = 0; turn < turns; turn++)
      for (const [call, list] of Object.entries(rates)) list.push(await transfer([link, ...flags], call, windowMs));
    rows.push({ what, unit: 'kB/s', ours: median(rates.stream), theirs: median(rates.send), peer: 'send()' });
  }
  onProgress('streams: tokens');
  return inScene(async ({ onCore }) => {
    const server = await onCore(0).start('tokens.mjs', { perSecond: PER_SECOND });
    const clients = await onCore(1).start('tokens.mjs', { readers }, [process.execPath, '--max-semi-space-size=64']);
    await clients.call('measure', windowMs);
    const meters = [server, clients].map((program) => cpuMeter([program]));
    const p99Ms = await clients.call('measure', 2 * windowMs);
    const what = `p99 of ${readers.toLocaleString('en-US')} streams of ${PER_SECOND} tokens a second`;
    return [...rows, { what, unit: 'ms', ours: p99Ms, cores: meters.map((cpuUs) => cpuUs() / (2000 * windowMs)) }];
  });
}
