// CPU time of messages between servers, beside Redis and NATS. Ours use AES-GCM, and the brokers TLS.
import { comparePair } from './ratios.mjs';
import { cpuMeter, createCertificate, inScenes, inTurns, notInstalled, programVersion } from './scene.mjs';

const JOBS = [
  { what: 'request, one at a time', peer: 'nats', count: 2, call: 'request', times: 300, atOnce: 1 },
  { what: 'request, 64 at once', peer: 'nats', count: 2, call: 'request', times: 2560, atOnce: 64 },
  { what: 'send(), 500 per second', peer: 'redis', count: 2, call: 'send', times: 250, perSecond: 500 },
  { what: 'send(), 100 at once', peer: 'redis', count: 2, call: 'send', times: 6000, atOnce: 100 },
  {
    what: 'publish to one of 8 members, 500 per second',
    peer: 'redis',
    count: 8,
    call: 'publish',
    times: 250,
    perSecond: 500,
  },
];
const PEERS = { redis: 'Redis', nats: 'NATS' };

/** @returns rows as `compare` makes them. A lost or reordered message fails the run. */
export async function measureServers({ turns, warmMessages, runtime, scratch, skipped, onProgress }) {
  const tls = createCertificate(scratch);
  const rows = [];
  for (const job of JOBS) {
    const { what, peer } = job;
    onProgress(`servers: ${what}`);
    if (!programVersion(`${peer}-server`)) {
      skipped.push(`${what}: ${notInstalled(`${peer}-server`)}`);
      continue;
    }
    const setUp = (kind, scene) => startSystem(kind, scene, { job, tls, runtime });
    const results = await inScenes(['isogossip', peer], setUp, async (systems) => {
      // Warms up the JIT compiler, one at a time so that code that runs once per packet gets hot too.
      for (const load of [{ call: job.call, times: warmMessages, atOnce: 1 }, job, job])
        await Promise.all(systems.map((run) => run(load)));
      return inTurns(systems, turns, (run) => run(job));
    });
    rows.push(...comparePair({ what, unit: 'µs' }, PEERS[peer], results));
  }
  return rows;
}

/** @returns a function that runs a job once and returns its µs per message. */
async function startSystem(kind, { start, broker }, { job, tls, runtime }) {
  const { count, call } = job;
  const brokers = kind === 'isogossip' ? [] : [await broker(kind, tls)];
  const starting = Array.from({ length: count }, (_, index) =>
    start('servers.mjs', { kind, index, count, tls }, runtime),
  );
  const members = await Promise.all(starting);
  if (call === 'publish') await Promise.all(members.map((member) => member.call('subscribe')));
  return async (run) => {
    const usedUs = cpuMeter([...members, ...brokers]);
    const sent = await members[0].call('run', run);
    if (call !== 'request') await members[1].call('received', sent);
    return usedUs() / run.times;
  };
}
