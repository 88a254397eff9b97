// CPU time of messages between servers, beside Redis and NATS. Ours use AES-GCM, and the brokers TLS.
import { installNpm } from './processes.mjs';
import { brokerVersion, cpuUs, createCertificate, inScene, missingBroker } from './scene.mjs';
import { median } from './statistics.mjs';

const JOBS = [
  { what: 'request, one at a time', peer: 'nats', count: 2, call: 'request', times: 3000, atOnce: 1 },
  { what: 'request, 64 at once', peer: 'nats', count: 2, call: 'request', times: 12_800, atOnce: 64 },
  { what: 'send(), 500 per second', peer: 'redis', count: 2, call: 'send', times: 1000, perSecond: 500 },
  { what: 'send(), 100 at once', peer: 'redis', count: 2, call: 'send', times: 30_000, atOnce: 100 },
  {
    what: 'publish to one of 8 members, 500 per second',
    peer: 'redis',
    count: 8,
    call: 'publish',
    times: 1000,
    perSecond: 500,
  },
];
const TURNS_PER_ROUND = 5;
const PEERS = { redis: 'Redis', nats: 'NATS' };

/** @returns rows of `{ what, unit, ours, theirs, peer }` with medians. A lost or reordered message fails the run. */
export async function measureServers({ rounds, scratch, skipped, onProgress }) {
  const { reason } = installNpm();
  if (reason) skipped.push(`servers: ${reason}`);
  const tls = createCertificate(scratch);
  const rows = [];
  for (const job of reason ? [] : JOBS) {
    const { what, peer } = job;
    const version = brokerVersion(peer);
    onProgress(`servers: ${what}`);
    if (!version) {
      skipped.push(`${what}: ${missingBroker(peer)}`);
      continue;
    }
    const { ours, theirs } = await compare(job, rounds * TURNS_PER_ROUND, tls);
    rows.push({ what, unit: 'µs', ours, theirs, peer: `${PEERS[peer]} ${version}` });
  }
  return rows;
}

/** Both systems run at once and take turns, so that a change in the host's speed affects both. */
function compare(job, turns, tls) {
  return withSystem('isogossip', job, tls, (measureOurs) =>
    withSystem(job.peer, job, tls, async (measureTheirs) => {
      const [ours, theirs] = [[], []];
      for (let i = 0; i < turns; i++) {
        ours.push(await measureOurs());
        theirs.push(await measureTheirs());
      }
      return { ours: median(ours), theirs: median(theirs) };
    }),
  );
}

/** Starts one system, and passes `use` a function that runs the job once and returns its µs per message. */
function withSystem(kind, job, tls, use) {
  const { count, call, times } = job;
  return inScene(async ({ start, broker }) => {
    const brokers = kind === 'isogossip' ? [] : [await broker(kind, tls)];
    const starting = Array.from({ length: count }, (_, index) => start('servers.mjs', { kind, index, count, tls }));
    const members = await Promise.all(starting);
    if (call === 'publish') await Promise.all(members.map((member) => member.call('subscribe')));
    const all = [...members, ...brokers];
    const round = async (run) => {
      const beforeUs = cpuUs(all);
      const sent = await members[0].call('run', run);
      if (call !== 'request') await members[1].call('received', sent);
      return (cpuUs(all) - beforeUs) / times;
    };
    // Warms up the JIT compiler, one at a time so that code that runs once per packet gets hot too.
    await round({ call, times: 30_000, atOnce: 1 });
    await round(job);
    return use(() => round(job));
  });
}
