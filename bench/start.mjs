// The start of a member and of a server for browsers, each in a new process, beside moleculer, NATS and Socket.IO.
import { join, resolve } from 'node:path';
import { root } from './processes.mjs';
import { compare } from './ratios.mjs';
import { inScene, inTurns, notInstalled, programVersion } from './scene.mjs';

const PROGRAM = join(root, 'bench/peers/start.mjs');
const OWN = 'isogossip';

/** @returns rows as `compare` makes them. */
export function measureStart({ turns, runtime, beside, skipped }) {
  const hasNats = programVersion('nats-server');
  if (!hasNats) skipped.push(`start, NATS: ${notInstalled('nats-server')}`);
  const jobs = [
    { what: 'a member', kind: 'member', peers: ['moleculer', ...(hasNats ? ['NATS'] : [])] },
    { what: 'a server for browsers', kind: 'server', peers: ['Socket.IO'] },
  ];
  return inScene(async ({ run, broker }) => {
    if (hasNats) await broker('nats');
    const start = async ({ kind, dist = join(root, 'dist') }) => {
      const program = run(...runtime, PROGRAM, kind, dist);
      const times = await program.line('started');
      program.kill('SIGKILL');
      await program.gone.catch(() => {});
      return times;
    };
    const rows = [];
    for (const { what, kind, peers } of jobs) {
      const systems = [
        ...[OWN, OWN].map((name) => ({ name, kind })),
        ...peers.map((name) => ({ name, kind: name })),
        ...beside.map((dist) => ({ name: `${OWN}, ${dist}`, beside: OWN, kind, dist: resolve(dist) })),
      ];
      // The first start fills the caches of the kernel, and those that Bun and Deno keep on disk.
      await inTurns(systems, 1, start);
      const results = await inTurns(systems, turns, start);
      for (const [key, name] of Object.entries({ wallMs: 'time', cpuMs: 'CPU time' })) {
        const values = results.map((list) => list.map((times) => times[key]));
        rows.push(...compare({ what: `${name} until ${what} is ready`, unit: 'ms' }, systems, values, OWN, peers));
      }
    }
    return rows;
  });
}
