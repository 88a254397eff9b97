// What one core serves to clients in rooms: chat, presence, live cursors and one large room.
import { inScenes, inTurns } from '../scene.mjs';
import { compare, cpuPerMessage, highestRate, medianLatency, P50_MAX_MS } from './results.mjs';
import { findSystems, onBothCores, startSystem } from './systems.mjs';

const OWN = 'isogossip';
const PEERS = ['Socket.IO', 'NATS', 'Centrifuge'];
const RUNTIMES = ['Bun', 'Deno'];
/** Compiled programs need only a warm-up of their buffers and heaps. */
const COMPILED_WARM_SHARE = 0.1;

export const CHAT = { servers: 2, roomSize: 10, bytes: 100, confirm: true, overloadMs: 500, warmRate: 2000 };
const CURSORS = { servers: 2, roomSize: 20, bytes: 30, hz: 30, isDense: true, overloadMs: 500, warmRate: 2400 };
const LARGE = { servers: 2, senders: 10, bytes: 100, confirm: true, isDense: true, overloadMs: 10_000, warmRate: 100 };

const count = (number) => number.toLocaleString('en-US');
const cpu = (what, rate) => ({ what: `${what}, ${count(rate)}/s: CPU per message`, unit: 'µs' });
const highest = (what) => ({
  what: `${what}: highest rate with p50 below ${P50_MAX_MS} ms`,
  unit: 'messages/s',
  isHigherBetter: true,
});

/** Every JavaScript system gets the same number of messages, however long it takes for them. */
async function warmUp(system, { warmRate, warmMessages }) {
  let left = Math.ceil(warmMessages * (system.isCompiled ? COMPILED_WARM_SHARE : 1));
  while (left > 0) left -= (await system.send(warmRate, Math.min(1, left / warmRate))).sent;
}

/** Starts and warms up the systems that can run here, and calls `use` while all of them run. */
async function withSystems(names, base, options, use) {
  const { part, clients, warmMessages, turns, seconds, onProgress } = options;
  const scenario = { roomSize: clients, ...base, clients, warmMessages };
  const setUp = async (found, scene) => {
    onProgress(`${part}: starting and warming up ${found.name}`);
    const system = await startSystem(found, scene, scenario);
    // A second core shortens the warm-up, but Go would adapt its scheduler to it.
    await onBothCores(system.isCompiled ? [] : system.programs, () => warmUp(system, scenario));
    return system;
  };
  return inScenes(await findSystems(names, options), setUp, (systems) => {
    /** @returns a figure by the name of each system. */
    const measure = async (rate, summarize, only = names) => {
      onProgress(`${part}: ${rate} messages per second`);
      const some = systems.filter(({ name }) => only.includes(name));
      const turn = (system) => system.send(rate, seconds);
      // Another rate takes other paths through the code, so its first turn is not counted.
      if (rate !== scenario.warmRate) await inTurns(some, 1, turn);
      const results = await inTurns(some, turns, turn);
      return Object.fromEntries(some.map(({ name }, i) => [name, summarize(results[i])]));
    };
    /** @returns the highest rate by the name of each system. @param range - as for `highestRate`. */
    const findRates = async (range, only = names) => {
      const rates = {};
      for (const { name, send } of systems.filter(({ name }) => only.includes(name))) {
        onProgress(`${part}: the highest rate of ${name}`);
        rates[name] = await highestRate((tried) => send(tried, seconds), range);
      }
      return rates;
    };
    return use(measure, findRates);
  });
}

export function measureChat(options) {
  return withSystems([OWN, ...PEERS, 'adapter', ...RUNTIMES], CHAT, options, async (measure, findRates) => {
    const [busy, quiet] = [1000, 200];
    const figures = await measure(busy, cpuPerMessage);
    const onRuntime = (name) => ({ ...cpu(`chat on ${name}`, busy), isBaseline: true });
    const quietFigures = await measure(quiet, cpuPerMessage, [OWN, ...PEERS]);
    const rates = await findRates({ from: busy, step: 50, max: 16 * busy }, [OWN, ...PEERS, 'adapter']);
    return [
      ...compare(highest('chat'), rates, OWN, PEERS),
      ...compare(cpu('chat', busy), figures, OWN, PEERS),
      ...compare(cpu('chat', quiet), quietFigures, OWN, PEERS),
      ...compare(highest('Socket.IO adapter'), rates, 'adapter', ['Socket.IO']),
      ...compare(cpu('Socket.IO adapter', busy), figures, 'adapter', ['Socket.IO']),
      ...RUNTIMES.flatMap((name) => compare(onRuntime(name), { ...figures, Node: figures[OWN] }, name, ['Node'])),
    ];
  });
}

export function measureChatOnEight(options) {
  const scenario = { ...CHAT, servers: 8, warmRate: 1000 };
  return withSystems([OWN, 'Socket.IO', 'adapter'], scenario, options, async (measure) => {
    const rate = 200;
    const figures = await measure(rate, cpuPerMessage);
    return [
      ...compare(cpu('chat, 8 servers', rate), figures, OWN, PEERS),
      ...compare(cpu('Socket.IO adapter, 8 servers', rate), figures, 'adapter', PEERS),
    ];
  });
}

export function measurePresence(options) {
  const rate = 200;
  return withSystems(
    [OWN, 'Socket.IO'],
    { ...CHAT, bytes: 30, presence: true, warmRate: 1500 },
    options,
    async (measure) => compare(cpu('presence', rate), await measure(rate, cpuPerMessage), OWN, PEERS),
  );
}

export function measureCursors(options) {
  return withSystems([OWN, ...PEERS], CURSORS, options, async (measure, findRates) => {
    const rate = 1200;
    const costs = await measure(rate, cpuPerMessage);
    const rates = await findRates({ from: 2400, step: 150, max: options.clients * CURSORS.hz });
    return [
      ...compare(highest('live cursors'), rates, OWN, PEERS),
      ...compare(cpu('live cursors', rate), costs, OWN, PEERS),
    ];
  });
}

/** Socket.IO is left out, because its backlog would take most of a minute to drain. */
export function measureLargeRoom(options) {
  const rate = 100;
  const measurement = { what: `room of ${count(options.clients)}, ${rate}/s: p50`, unit: 'ms' };
  return withSystems([OWN, 'NATS', 'Centrifuge'], LARGE, options, async (measure) =>
    compare(measurement, await measure(rate, medianLatency), OWN, PEERS),
  );
}
