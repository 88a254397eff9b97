// What one core serves to clients in rooms: chat, presence, live cursors and one large room.
import {
  compare,
  compareTurns,
  confirmation,
  cpuPerMessage,
  databasePerMessage,
  medianLatency,
  P50_MAX_MS,
} from './results.mjs';
import { withSystems } from './turns.mjs';

const OWN = 'isogossip';
const PEERS = ['Socket.IO', 'NATS', 'Centrifuge'];
/** Socket.IO's adapter for the database of each relay. */
const RELAY_PEERS = { Redis: 'Socket.IO', Postgres: 'Socket.IO on Postgres' };

export const CHAT = { servers: 2, roomSize: 10, bytes: 100, confirm: true, overloadMs: 500, warmRate: 2000 };
/** Low enough that no system needs 0.6 cores for two servers. */
const CHAT_RATE = 200;
const CHAT_RATES = { from: 1000, step: 50, max: 16_000 };
/** At this rate, every message finds the servers idle. */
const QUIET_RATE = 20;
const CURSORS = { servers: 2, roomSize: 20, bytes: 30, hz: 30, isDense: true, overloadMs: 500, warmRate: 2400 };
const LARGE = { servers: 2, senders: 10, bytes: 100, confirm: true, isDense: true, overloadMs: 10_000, warmRate: 100 };

const count = (number) => number.toLocaleString('en-US');
const cpu = (load, rate) => ({ what: `${load}, ${count(rate)}/s: CPU per message`, unit: 'µs' });
const highest = (load) => ({
  what: `${load}: highest rate with p50 below ${P50_MAX_MS} ms`,
  unit: 'messages/s',
  isHigherBetter: true,
});

/** Compares a system with its other builds, which `--beside` names. */
function compareBuilds(load, rate, results, own, systems) {
  const builds = systems.filter(({ beside }) => beside === own).map(({ name }) => name);
  const time = (what) => ({ what: `${load}, ${count(rate)}/s: ${what}`, unit: 'ms' });
  const measures = [
    [cpu(load, rate), cpuPerMessage],
    [time('p50'), medianLatency],
    ...(results[own]?.[0].confirmMs ? [[time('confirmation'), confirmation]] : []),
  ];
  return measures.flatMap(([row, of]) => compareTurns({ ...row, isBeside: true }, results, of, own, builds));
}

/** Compares the CPU time of a system with that of its peers and of its other builds. */
const compareCpu = (load, rate, results, own, peers, systems) => [
  ...compareTurns(cpu(load, rate), results, cpuPerMessage, own, peers),
  ...compareBuilds(load, rate, results, own, systems),
];

function compareRelay(database, results, rates) {
  const [load, own, peers] = [`chat through ${database}`, `${database} relay`, [RELAY_PEERS[database]]];
  const row = (what, unit) => ({ what: `${load}, ${CHAT_RATE}/s: ${what}`, unit });
  return [
    ...compare(highest(load), rates, own, peers),
    ...compareTurns(cpu(load, CHAT_RATE), results, cpuPerMessage, own, peers),
    ...compareTurns(row("the database's part of that", 'µs'), results, databasePerMessage, own, peers),
    ...compareTurns(row('p50', 'ms'), results, medianLatency, own, peers),
  ].map((one) => ({ ...one, isRelay: true }));
}

export function measureChat(options) {
  const names = [OWN, ...PEERS, 'adapter', 'Redis relay', 'Postgres relay', RELAY_PEERS.Postgres];
  return withSystems(names, CHAT, options, async ({ systems, measure, findRates }) => {
    const results = await measure(CHAT_RATE);
    const rates = await findRates(CHAT_RATES);
    return [
      ...compareCpu('chat', CHAT_RATE, results, OWN, PEERS, systems),
      ...compareCpu('Socket.IO adapter', CHAT_RATE, results, 'adapter', ['Socket.IO'], systems),
      ...compare(highest('chat'), rates, OWN, PEERS),
      ...compare(highest('Socket.IO adapter'), rates, 'adapter', ['Socket.IO']),
      ...Object.keys(RELAY_PEERS).flatMap((database) => [
        ...compareRelay(database, results, rates),
        ...compareBuilds(`chat through ${database}`, CHAT_RATE, results, `${database} relay`, systems),
      ]),
    ];
  });
}

export function measureRuntimes(options) {
  const runtimes = ['Bun', 'Deno'];
  return withSystems([OWN, ...runtimes], CHAT, options, async ({ systems, measure }) => {
    const results = await measure(CHAT_RATE);
    const quiet = options.beside.length > 0 ? await measure(QUIET_RATE, [OWN]) : {};
    const withNode = { ...results, Node: results[OWN] };
    return [
      ...runtimes.flatMap((name) => [
        ...compareTurns({ ...cpu(`chat on ${name}`, CHAT_RATE), isBaseline: true }, withNode, cpuPerMessage, name, [
          'Node',
        ]),
        ...compareBuilds(`chat on ${name}`, CHAT_RATE, results, name, systems),
      ]),
      ...compareBuilds('chat on Node', CHAT_RATE, results, OWN, systems),
      ...compareBuilds('chat on Node', QUIET_RATE, quiet, OWN, systems),
    ];
  });
}

export function measurePresence(options) {
  const scenario = { ...CHAT, bytes: 30, presence: true, warmRate: 1500 };
  return withSystems([OWN, 'Socket.IO'], scenario, options, async ({ systems, measure }) =>
    compareCpu('presence', CHAT_RATE, await measure(CHAT_RATE), OWN, PEERS, systems),
  );
}

export function measureCursors(options) {
  const rate = 1200;
  return withSystems([OWN, ...PEERS], CURSORS, options, async ({ systems, measure, findRates }) => {
    const results = await measure(rate);
    const rates = await findRates({ from: 2400, step: 150, max: options.clients * CURSORS.hz });
    return [
      ...compareCpu('live cursors', rate, results, OWN, PEERS, systems),
      ...compare(highest('live cursors'), rates, OWN, PEERS),
    ];
  });
}

/** Socket.IO is left out, because its backlog would take most of a minute to drain. */
export function measureLargeRoom(options) {
  const rate = 100;
  const measurement = { what: `room of ${count(options.clients)}, ${rate}/s: p50`, unit: 'ms' };
  return withSystems([OWN, 'NATS', 'Centrifuge'], LARGE, { ...options, beside: [] }, async ({ measure }) =>
    compareTurns(measurement, await measure(rate), medianLatency, OWN, PEERS),
  );
}
