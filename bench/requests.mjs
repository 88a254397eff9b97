// Requests of one process to another, one after another and many at a time: ours beside plain `net` with msgpack, moleculer, NATS and Node's own
// `fetch`. All processes are there from the beginning, and the libraries take turns, so that what else the machine does falls on all.
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { goBuild, missingForGo } from '../tools/go.mjs';
import { openNamespace, root, startProgram } from './processes.mjs';
import { median } from './statistics.mjs';

const PROGRAM = join(root, 'bench/peers/requests.mjs');
const PORT_FIRST = 21_000;
/** What the others are compared with. */
const PLAIN = 'net';
const AT_ONCE = [1, 64];
const SERVER_MS = 1000;
/** Requests of the first turn, which is the compiler's and not counted. */
const WARM = 2000;

/**
 * @param kinds - as `findKinds` has them: moleculer takes part when it is there.
 * @param beside - the folders of other builds of ours, which take part under their names.
 * @returns a row per kind and number at once: `{ kind, atOnce, perSecond, ratio, p50Ms, p99Ms, cpuUs }`, medians over the turns.
 *   `ratio`: to plain `net` in the same turn. `cpuUs`: processor time of a request, of both processes together.
 */
export async function measureRequests(kinds, { turns, roundMs, scratch, beside, skipped, versions, onProgress }) {
  const dist = join(root, 'dist');
  const sides = [PLAIN, 'isogossip', 'isogossip aes-gcm', 'fetch'].map((kind) => ({ kind, name: kind, dist }));
  for (const other of beside) {
    for (const kind of ['isogossip', 'isogossip aes-gcm'])
      sides.push({ kind, name: `${kind}, ${other}`, dist: resolve(other), isBeside: true });
  }
  if (kinds.some(({ name }) => name === 'moleculer')) {
    sides.push({ kind: 'moleculer', name: 'moleculer', dist });
    const folder = join(root, 'bench/peers/nats');
    const reason = missingForGo(folder);
    if (reason) skipped.push(`nats: ${reason}`);
    else sides.push({ kind: 'nats', name: 'nats', dist, server: natsServer(folder, scratch, onProgress) });
  } else skipped.push('nats: the npm peers are missing');
  const namespace = await openNamespace();
  const programs = [];
  const start = (...command) => {
    const program = startProgram([...namespace.enter, ...command.map(String)]);
    programs.push(program);
    return program;
  };
  const pairs = [];
  try {
    for (const [i, { kind, name, dist, server }] of sides.entries()) {
      const port = PORT_FIRST + 2 * i;
      if (server) {
        start(server, '-a', '127.0.0.1', '-p', port);
        await sleep(SERVER_MS);
      }
      const answering = start(process.execPath, PROGRAM, kind, port, dist);
      await answering.line('started');
      const asking = start(process.execPath, PROGRAM, kind, port + 1, dist, port);
      await asking.line('started');
      pairs.push({ name, answering, asking, rounds: AT_ONCE.map(() => []) });
    }
    for (let turn = 0; turn <= turns; turn++) {
      onProgress(`requests: turn ${turn} of ${turns}`);
      for (const [i, atOnce] of AT_ONCE.entries()) {
        for (const { answering, asking, rounds } of pairs) {
          const cpuMs = async () => {
            const both = await Promise.all([answering, asking].map((side) => side.ask({ cmd: 'cpu' }, 'cpu')));
            return both[0].ms + both[1].ms;
          };
          const beforeMs = await cpuMs();
          const { requests, ms, p50Ms, p99Ms } = await asking.ask(
            { cmd: 'ask', atOnce, ms: roundMs, least: turn > 0 ? 0 : WARM },
            'asked',
          );
          const cpuUs = (1000 * ((await cpuMs()) - beforeMs)) / requests;
          if (turn > 0) rounds[i].push({ perSecond: (1000 * requests) / ms, p50Ms, p99Ms, cpuUs });
        }
      }
    }
  } finally {
    for (const program of programs) program.kill('SIGKILL');
    namespace.close();
  }
  const [plain] = pairs;
  if (sides.some(({ kind }) => kind === 'nats')) versions.nats = natsVersion();
  return AT_ONCE.flatMap((atOnce, i) =>
    pairs.map(({ name, rounds }) => {
      const of = (what) => median(rounds[i].map(what));
      return {
        kind: name,
        isBeside: sides.find((side) => side.name === name).isBeside,
        atOnce,
        perSecond: of(({ perSecond }) => perSecond),
        ratio: of(({ perSecond }, turn) => perSecond / plain.rounds[i][turn].perSecond),
        p50Ms: of(({ p50Ms }) => p50Ms),
        p99Ms: of(({ p99Ms }) => p99Ms),
        cpuUs: of(({ cpuUs }) => cpuUs),
      };
    }),
  );
}

/** @returns the program of NATS's server, as Go builds it from its own module. */
function natsServer(folder, scratch, onProgress) {
  const program = join(scratch, 'nats-server');
  if (!existsSync(program)) {
    onProgress('building the server of NATS');
    goBuild(program, ['github.com/nats-io/nats-server/v2'], folder);
  }
  return program;
}

/** As the packages say. */
function natsVersion() {
  const { version } = JSON.parse(
    readFileSync(join(root, 'bench/peers/node_modules/@nats-io/transport-node/package.json'), 'utf8'),
  );
  const [, server] = readFileSync(join(root, 'bench/peers/nats/go.mod'), 'utf8').match(/nats-server\/v2 v(\S+)/);
  return `${version} with server ${server}`;
}
