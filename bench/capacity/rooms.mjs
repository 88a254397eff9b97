// The CPU time of a message in a room. The systems work at the same time on one core, so all meet the same speed of the host.
import { compare } from '../ratios.mjs';
import { inScenes } from '../scene.mjs';
import { findSystems, pin, startSystem } from './systems.mjs';

const OWN = 'isogossip';
export const CHAT = { servers: 2, roomSize: 10, bytes: 100, confirm: true };
const CURSORS = { servers: 2, roomSize: 20, bytes: 30, isDense: true };
const SINGLE = { atOnce: 1, count: 15 };
const burst = (count) => ({ atOnce: count, count });
/** Compiled programs need only a warm-up of their buffers and heaps. */
const COMPILED_WARM_SHARE = 0.1;

async function warmUp({ send, isCompiled }, messages) {
  for (let sent = 0; sent < messages * (isCompiled ? COMPILED_WARM_SHARE : 1); sent += 200) {
    await send({ atOnce: 20, count: 160 });
    await send({ atOnce: 1, count: 40 });
  }
}

/**
 * @param comparisons - `{ what, own, peers, mustAgree? }`. Two instances of each `own` run. Comparisons with the same
 *   peers work at the same time, so that a peer gets no more warm-up than they do.
 * @returns a function that takes one run, and returns rows as `compare` makes them.
 */
const rooms = (scenario, loads, comparisons) => async (options) => {
  const { clients, warmMessages, rounds, runtime } = options;
  const names = [
    ...comparisons.flatMap(({ own }) => [own, own]),
    ...new Set(comparisons.flatMap(({ peers }) => peers)),
  ];
  const setUp = (system, scene) => startSystem(system, scene, { ...scenario, clients, runtime });
  return inScenes(await findSystems(names, options), setUp, async (running) => {
    await Promise.all(running.map((system) => warmUp(system, warmMessages)));
    pin(running.flatMap(({ servers, load }) => [...servers, load]));
    const rows = [];
    for (const shared of new Set(comparisons.map(({ peers }) => peers.join()))) {
      const group = comparisons.filter(({ peers }) => peers.join() === shared);
      const working = group.flatMap(({ own, peers }) => [own, ...peers]);
      const systems = running.filter(({ name, beside }) => working.includes(beside ?? name));
      for (const load of loads) {
        const round = () => Promise.all(systems.map(({ send }) => send(load)));
        // Another batch size takes other paths through the code, so its first round is not counted.
        await round();
        const results = [];
        while (results.length < rounds) results.push(await round());
        const values = systems.map((_, i) => results.map((result) => result[i]));
        const size = load.atOnce === 1 ? 'one at a time' : `${load.atOnce} at once`;
        for (const { what, own, peers, mustAgree } of group)
          rows.push(...compare({ what: `${what}, ${size}`, unit: 'µs', mustAgree }, systems, values, own, peers));
      }
    }
    return rows;
  });
};

const CHAT_LOADS = [SINGLE, burst(250)];
const PEERS = ['sharded Socket.IO', 'NATS', 'Centrifuge'];

export const measureChat = rooms(CHAT, CHAT_LOADS, [{ what: 'chat', own: OWN, peers: PEERS }]);

export const measureCursors = rooms(CURSORS, [SINGLE, burst(100)], [{ what: 'cursors', own: OWN, peers: PEERS }]);

export const measurePresence = rooms(
  { ...CHAT, bytes: 30, presence: true },
  [SINGLE],
  [{ what: 'presence', own: OWN, peers: ['Socket.IO'], mustAgree: true }],
);

export const measureRelay = rooms(
  CHAT,
  [SINGLE],
  [
    { what: 'chat through Redis', own: 'Redis relay', peers: ['Socket.IO'] },
    { what: 'chat through Postgres', own: 'Postgres relay', peers: ['Socket.IO on Postgres'] },
  ],
);

export const measureAdapter = rooms(
  CHAT,
  [SINGLE],
  [{ what: 'Socket.IO on our adapter', own: 'adapter', peers: ['Socket.IO'], mustAgree: true }],
);

export const measureRuntimes = rooms(
  CHAT,
  CHAT_LOADS,
  ['Bun', 'Deno'].map((own) => ({ what: `chat on ${own}`, own, peers: [OWN], mustAgree: true })),
);
