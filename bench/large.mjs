// The time of large requests and of a long stream, beside `fetch` and NATS. The systems take short turns.
import { resolve } from 'node:path';
import { compare } from './ratios.mjs';
import { inScenes, inTurns, notInstalled, programVersion } from './scene.mjs';

const OWN = 'isogossip';
const ENCRYPTED = 'isogossip with a key';
const FLAGGED = 'isogossip with the flag';
export const UNFLAGGED = 'without the flag';
/** Gives V8 room for buffers, so that it starts fewer full garbage collections. */
export const FLAG = '--initial-old-space-size=256';
export const LIVE_MB = 100;
const HEAPS = { 'small heap': 0, 'large heap': LIVE_MB };

/** `times` is the number of calls in a turn. A turn spans several garbage collections, or a median would miss them. */
const JOBS = [
  { what: '64 kB of bytes', call: 'bytes', size: 64_000, times: 150 },
  { what: '1 MB of bytes', call: 'bytes', size: 1_000_000, times: 20 },
  { what: '1 MB of records', call: 'records', size: 1_000_000, times: 3 },
  { what: 'a stream of 50 MB', call: 'stream', size: 50_000_000, times: 1 },
];

/** @returns a function that runs a turn of a job, and returns the milliseconds of one call. */
async function startSystem({ kind = OWN, flags = [], hasKey, dist }, { start, broker }, liveMb) {
  if (kind === 'nats') await broker(kind);
  const runtime = [process.execPath, '--expose-gc', ...flags];
  const starting = [0, 1].map((index) => start('large.mjs', { kind, index, hasKey, liveMb, dist }, runtime));
  const [asker] = await Promise.all(starting);
  return (job) => asker.call('run', job);
}

/**
 * @param share - of each job's calls, and of the stream's length.
 * @returns rows as `compare` makes them, with their `job` and `heap`, and the `version` of NATS.
 */
export async function measureLarge({ warmTurns, turns, share, beside, skipped, onProgress }) {
  const version = programVersion('nats-server');
  if (!version) skipped.push(`large, NATS: ${notInstalled('nats-server')}`);
  const peers = ['fetch', ...(version ? ['NATS'] : [])];
  const own = (name) => ({ name, hasKey: name === ENCRYPTED, flags: name === FLAGGED ? [FLAG] : [] });
  const systems = [
    ...[OWN, OWN, ENCRYPTED, FLAGGED].map(own),
    ...peers.map((name) => ({ name, kind: name.toLowerCase() })),
    ...beside.flatMap((dist) =>
      [OWN, ENCRYPTED].map((name) => ({ ...own(name), name: dist, beside: name, dist: resolve(dist) })),
    ),
  ];
  const rows = [];
  for (const [heap, liveMb] of Object.entries(HEAPS)) {
    onProgress(`large: ${heap}`);
    const setUp = (system, scene) => startSystem(system, scene, liveMb);
    await inScenes(systems, setUp, async (runs) => {
      for (const { what, call, size, times } of JOBS) {
        const load = { call, size: call === 'stream' ? size * share : size, times: Math.ceil(times * share) };
        for (let turn = 0; turn < warmTurns; turn++) await Promise.all(runs.map((run) => run(load)));
        const values = await inTurns(runs, turns, (run) => run(load));
        const measurement = (job) => ({ what: `${job}, ${heap}`, job, heap, unit: 'ms' });
        rows.push(
          ...compare(measurement(what), systems, values, OWN, peers),
          ...compare(measurement(`${what}, with a key`), systems, values, ENCRYPTED, peers),
          ...compare(measurement(what), systems.with(0, { name: UNFLAGGED }), values, FLAGGED, [UNFLAGGED]),
        );
      }
    });
  }
  return rows.map((row) => (row.peer === 'NATS' ? { ...row, version } : row));
}
